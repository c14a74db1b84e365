//! Checks a node's proof of receipts in one block (H5), as `docs/wire-format.md` specifies.

use bizra_chain::light::Headers;
use bizra_chain::{BlockResult, Signatures};
use bizra_ledger::{BlockSummary, Failure, ProofError, checkpoint_of, merkle};
use bizra_proto::v1;
use bizra_proto::v1::get_outcomes_response::Proof;
use bizra_simplex::block::CHECKPOINT_INTERVAL;
use bizra_simplex::types::{Digest, Epoch, Height, Signature, ValidatorIndex};
use bizra_simplex::{Certificate, Vote};
use bizra_transaction::{TraceId, TransactionId};
use bytes::Bytes;

use super::{ReceiptError, Validators, finalizes};
use crate::client::Receipt;

/// What the validators have signed.
enum Statement {
    Result(BlockResult),
    Finalization(Vote),
}

/// Receipts whose Merkle paths lead to a signed statement. The signatures are not checked yet.
pub(super) struct Claim {
    receipts: Vec<Receipt>,
    statement: Statement,
    signatures: Signatures,
}

impl Claim {
    /// Follows the paths of a response.
    pub(super) fn of(
        request: &v1::GetOutcomesRequest,
        response: v1::GetOutcomesResponse,
    ) -> Result<Self, ReceiptError> {
        let height = request.height;
        if height == 0 || response.outcomes.len() != request.indices.len() {
            return Err(malformed("outcomes"));
        }

        let mut receipts = Vec::new();
        let mut roots = Vec::new();
        for (index, outcome) in request.indices.iter().zip(&response.outcomes) {
            let receipt = ledger_receipt(height, *index, outcome)?;
            let leaf = merkle::leaf(&receipt.encode());
            let root = merkle::climb(leaf, (*index).into(), response.transactions.into(), &digests(&outcome.path)?);
            roots.push(root.ok_or(malformed("path"))?);
            receipts.push(Receipt::of(receipt.id, receipt.into(), Bytes::new()));
        }

        roots.dedup();
        let [outcomes_root] = roots[..] else { return Err(malformed("path")) };
        let leaf = BlockSummary::leaf(height, digest(&response.transactions_root)?, outcomes_root);

        let (statement, signatures) = match response.proof.ok_or(malformed("proof"))? {
            Proof::Attestations(v1::Attestations { epoch, signatures }) => {
                let result = BlockResult { epoch: Epoch(epoch), height: Height(height), leaf };
                (Statement::Result(result), signatures.into_iter().map(attestation).collect::<Result<_, _>>()?)
            }
            Proof::Headers(headers) => {
                let Certificate { vote, signatures } = finalization(height, leaf, headers)?;
                (Statement::Finalization(vote), signatures)
            }
        };
        Ok(Self { receipts, statement, signatures })
    }

    /// The epoch whose validators must have signed.
    pub(super) fn epoch(&self) -> Epoch {
        match self.statement {
            Statement::Result(result) => result.epoch,
            Statement::Finalization(vote) => vote.epoch,
        }
    }

    /// Returns the receipts if a quorum of these validators has signed. They lack their transactions.
    pub(super) fn verify(&self, validators: &Validators) -> Result<Vec<Receipt>, ReceiptError> {
        let message = match &self.statement {
            Statement::Result(result) => result.signed_bytes(validators.domain),
            Statement::Finalization(vote) => vote.signed_bytes(validators.domain),
        };
        validators.check_quorum(&message, &self.signatures)?;
        Ok(self.receipts.clone())
    }
}

fn ledger_receipt(height: u64, index: u32, proven: &v1::ProvenOutcome) -> Result<bizra_ledger::Receipt, ReceiptError> {
    let failure = match proven.outcome {
        0 => None,
        code => Some(u8::try_from(code).ok().and_then(Failure::from_number).ok_or(malformed("outcome"))?),
    };
    let id = TransactionId(digest(&proven.transaction_id)?.0);
    Ok(bizra_ledger::Receipt { id, height, index, failure, failed_action: None, trace: TraceId::default() })
}

fn attestation(attestation: v1::Attestation) -> Result<(ValidatorIndex, Signature), ReceiptError> {
    let signer = attestation.signer.try_into().map_err(|_| malformed("signer"))?;
    let signature = attestation.signature.try_into().map_err(|_| malformed("signature"))?;
    Ok((ValidatorIndex(signer), Signature(signature)))
}

/// Returns the certificate of headers whose first commits to a block's leaf.
fn finalization(height: u64, leaf: Digest, proof: v1::CoveringHeaders) -> Result<Certificate, ReceiptError> {
    let Headers { blocks, finalization } = Headers::decode(proof.headers.into()).map_err(|_| malformed("headers"))?;
    let (first, last) = blocks.first().zip(blocks.last()).ok_or(malformed("headers"))?;

    let position = (height - 1) % CHECKPOINT_INTERVAL;
    let root = merkle::climb(leaf, position, CHECKPOINT_INTERVAL, &digests(&proof.block_path)?);
    if root != Some(first.checkpoint.receipts) || first.checkpoint.height.0 != checkpoint_of(height) {
        return Err(malformed("blockPath"));
    }

    let are_consecutive = blocks.array_windows().all(|[parent, child]| child.parent == parent.digest());
    if !are_consecutive || !finalizes(&finalization, last) {
        return Err(ReceiptError::InvalidHeaders);
    }
    Ok(finalization)
}

fn digest(bytes: &[u8]) -> Result<Digest, ReceiptError> {
    bytes.try_into().map(Digest).map_err(|_| malformed("a hash"))
}

fn digests(path: &[Vec<u8>]) -> Result<Vec<Digest>, ReceiptError> {
    path.iter().map(|bytes| digest(bytes)).collect()
}

fn malformed(field: &'static str) -> ReceiptError {
    ReceiptError::InvalidProof(ProofError::Malformed(field))
}
