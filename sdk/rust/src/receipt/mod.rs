//! Offline receipts: files that prove a transaction's outcome to anyone who trusts a list of validators.
//! `docs/wire-format.md` specifies the formats and the order of the checks, which all SDKs share.

mod export;
mod outcomes;
mod validators;
mod verifier;

use std::collections::BTreeSet;

use bizra_chain::light::Headers;
use bizra_proto::ceremony::decode_hex;
use bizra_simplex::{Block, Certificate, VoteKind};
use bizra_transaction::{AnyTransaction, TransactionId};
use serde::{Deserialize, Serialize};

pub use bizra_ledger::{InclusionProof, ProofError};
pub use validators::Validators;
pub use verifier::{Unproven, Verifier};

use crate::client::Receipt;

/// The version of receipts and validator lists.
const VERSION: u32 = 1;

/// Why a receipt proves nothing.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReceiptError {
    /// A file does not have the expected format.
    #[error("{0}")]
    Malformed(String),
    /// The receipt and the validators belong to different chains.
    #[error("the receipt is from another chain; use that chain's exact genesis file or its validator list")]
    WrongChain,
    /// The header does not commit to this transaction and outcome.
    #[error("the receipt does not prove this transaction and outcome: {0}")]
    InvalidProof(ProofError),
    /// The certificate is not for these headers.
    #[error("the receipt's certificate does not finalize its headers")]
    InvalidHeaders,
    /// A link does not lead from the validators of this epoch to the next.
    #[error(
        "the links do not continue from epoch {0}; download them from another node, or after a chain restart, use a \
         validator list from after it"
    )]
    InvalidLink(u64),
    /// A signature is forged, or from before or after a chain restart.
    #[error("a signature in the receipt is invalid; if the chain was restarted, use the validator list of its time")]
    InvalidSignature,
    /// Too few trusted validators have signed.
    #[error(
        "the trusted validators that signed the receipt have at most two thirds of the power; if the validators have \
         changed, use the chain's epoch links or the validator list of that epoch"
    )]
    NoQuorum,
}

impl ReceiptError {
    /// The stable name that all SDKs use.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Malformed(_) => "Malformed",
            Self::WrongChain => "WrongChain",
            Self::InvalidProof(_) => "InvalidProof",
            Self::InvalidHeaders => "InvalidHeaders",
            Self::InvalidLink(_) => "InvalidLink",
            Self::InvalidSignature => "InvalidSignature",
            Self::NoQuorum => "NoQuorum",
        }
    }
}

/// The content of a receipt file. Bytes are lowercase hex. Nothing in it is trusted before [`Self::verify`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct OfflineReceipt {
    /// Format version; 1.
    pub version: u32,
    /// Hash of the chain's genesis file.
    pub genesis_hash: String,
    /// The signed transaction.
    pub transaction: String,
    /// The Merkle paths from the transaction's outcome to the first header.
    pub proof: InclusionProof,
    /// Consecutive headers, and the certificate that finalizes the last.
    pub headers: String,
    /// The consensus key for each signature of the certificate.
    pub signers: Vec<String>,
}

/// What a valid receipt proves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedReceipt {
    /// The transaction and its outcome. **A valid receipt can prove a failure.**
    pub receipt: Receipt,
    /// The epoch whose validators signed.
    pub epoch: u64,
}

impl OfflineReceipt {
    /// Parses the text of a receipt file.
    pub fn parse(text: &str) -> Result<Self, ReceiptError> {
        serde_json::from_str(text).map_err(malformed)
    }

    /// Verifies the receipt without a node. `links` are hex-encoded epoch links, as in the lines of a link archive.
    /// They are needed only if the validators have changed since the trusted epoch.
    pub fn verify<'a>(
        &self,
        trusted: &Validators,
        links: impl IntoIterator<Item = &'a str>,
    ) -> Result<VerifiedReceipt, ReceiptError> {
        if self.version != VERSION {
            return Err(malformed(format_args!("it has version {}, and this program reads {VERSION}", self.version)));
        }

        let genesis_hash = decode_hex(&self.genesis_hash).ok_or_else(|| malformed("genesisHash is not a hash"))?;
        let transaction = lowercase_hex(&self.transaction).ok_or_else(|| malformed("transaction is not hex"))?;
        let decoded = AnyTransaction::decode_any(&transaction).map_err(malformed)?;
        let headers = lowercase_hex(&self.headers).ok_or_else(|| malformed("headers is not hex"))?;
        let Headers { blocks, finalization } = Headers::decode(headers.into()).map_err(malformed)?;
        let (first, last) = blocks.first().zip(blocks.last()).ok_or_else(|| malformed("it has no header"))?;
        let signers = self.signers(&finalization).ok_or_else(|| malformed("signers does not match the signatures"))?;

        if genesis_hash != trusted.genesis_hash.0 || !is_for_chain(&decoded, trusted) {
            return Err(ReceiptError::WrongChain);
        }

        let id = TransactionId::of(&transaction);
        let failure = self.verify_proof(id, first).map_err(ReceiptError::InvalidProof)?;

        // In format 2 the ID, and therefore the proof, does not cover the signatures.
        if decoded.envelope.is_some() && !decoded.has_valid_signatures() {
            return Err(ReceiptError::InvalidSignature);
        }

        let are_consecutive = blocks.windows(2).all(|pair| pair[1].parent == pair[0].digest());
        if !are_consecutive || !finalizes(&finalization, last) {
            return Err(ReceiptError::InvalidHeaders);
        }

        let validators = trusted.clone().follow(links, last.epoch)?;
        validators.check_signers(
            &finalization.vote.signed_bytes(validators.domain),
            &finalization.signatures,
            &signers,
        )?;

        let receipt = Receipt {
            id,
            height: self.proof.height,
            index: self.proof.index,
            failure,
            failed_action: None,
            transaction: transaction.into(),
        };
        Ok(VerifiedReceipt { receipt, epoch: last.epoch.0 })
    }

    /// Checks that the header commits to the transaction's outcome. Returns the reason if the transaction failed.
    fn verify_proof(&self, id: TransactionId, header: &Block) -> Result<Option<String>, ProofError> {
        if self.proof.transaction_id != id.to_string() {
            return Err(ProofError::Malformed("transactionId"));
        }
        if self.proof.checkpoint != header.checkpoint.height.0 {
            return Err(ProofError::Malformed("checkpoint"));
        }

        let failure = self.proof.verify(header.checkpoint.receipts)?;
        Ok(failure.map(|failure| failure.reason().to_owned()))
    }

    /// Returns the signers if there is a distinct one for each signature.
    fn signers(&self, certificate: &Certificate) -> Option<Vec<[u8; 32]>> {
        let signers = self.signers.iter().map(|key| decode_hex(key)).collect::<Option<Vec<_>>>()?;
        let distinct = signers.iter().collect::<BTreeSet<_>>().len();
        (distinct == signers.len() && distinct == certificate.signatures.len()).then_some(signers)
    }
}

fn is_for_chain(transaction: &AnyTransaction<'_>, trusted: &Validators) -> bool {
    transaction.terms.chain == trusted.chain
        && transaction.envelope.as_ref().is_none_or(|envelope| envelope.genesis_hash == trusted.genesis_hash)
}

fn malformed(what: impl std::fmt::Display) -> ReceiptError {
    ReceiptError::Malformed(format!("the file is not a valid receipt: {what}"))
}

fn lowercase_hex(text: &str) -> Option<Vec<u8>> {
    if text.bytes().any(|byte| byte.is_ascii_uppercase()) {
        return None;
    }
    hex::decode(text).ok()
}

/// True if the certificate's vote finalizes this block. Signatures are not checked.
fn finalizes(Certificate { vote, .. }: &Certificate, block: &Block) -> bool {
    vote.kind == VoteKind::Finalize && vote.epoch == block.epoch && vote.digest == block.digest()
}
