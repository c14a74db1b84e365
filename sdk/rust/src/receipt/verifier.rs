//! Proves outcomes through a node that is not trusted.

use std::time::{Duration, Instant};

use bizra_ledger::ProofError;
use bizra_proto::text::LEDGER_FILE_MAX_BYTES;
use bizra_proto::v1;
use bizra_simplex::types::{Digest, Epoch};
use bizra_transaction::{AnyTransaction, TransactionId};
use tokio::sync::Mutex;
use tonic::Code;

use super::outcomes::Claim;
use super::{ReceiptError, Validators};
use crate::client::{Client, Receipt, retry};
use crate::error::ClientError;

/// The pause before a node is asked again for a proof that it lacks. The node waits too.
const PROOF_PAUSE: Duration = Duration::from_millis(50);

/// Why an outcome is not proven. The transaction may have any outcome.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Unproven {
    /// The node gave no proof.
    #[error("the node gave no proof: {0}")]
    Missing(#[from] ClientError),
    /// The node's proof is false, or needs other validators.
    #[error("the node's proof is invalid, so try another node: {0}")]
    Invalid(#[from] ReceiptError),
}

/// Checks a node's outcomes against the signatures of the chain's validators, and follows their changes.
///
/// ```no_run
/// # use bizra_client::{Client, TransactionId, Validators, Verifier};
/// # async fn deliver(client: Client, payment: TransactionId) -> Result<(), Box<dyn std::error::Error>> {
/// let verifier = Verifier::new(client, Validators::from_genesis(&std::fs::read("genesis.json")?)?);
/// let receipt = verifier.confirm(payment, std::time::Duration::from_secs(60)).await?;
/// assert_eq!(receipt.failure, None);
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Verifier {
    client: Client,
    /// The trusted list, and each later one that links have led to.
    lists: Mutex<Vec<Validators>>,
}

impl Verifier {
    /// Trusts these validators and their successors. It proves no outcome from before their epoch.
    pub fn new(client: Client, trusted: Validators) -> Self {
        Self { client, lists: Mutex::new(vec![trusted]) }
    }

    /// Trusts the validators of the genesis with this hash, which it downloads from the node.
    pub async fn from_genesis_hash(client: Client, genesis_hash: Digest) -> Result<Self, Unproven> {
        let trusted = Validators::from_genesis(&client.genesis_file().await?)?;
        if trusted.genesis_hash != genesis_hash {
            return Err(ReceiptError::WrongChain.into());
        }
        Ok(Self::new(client, trusted))
    }

    /// Waits for a transaction, and returns it with its proven outcome. **That outcome can be a failure.**
    pub async fn confirm(&self, id: TransactionId, timeout: Duration) -> Result<Receipt, Unproven> {
        let start = Instant::now();
        let Receipt { height, index, transaction, .. } = self.client.receipt(id, timeout).await?;
        let proven = self.prove(height, &[index], timeout.saturating_sub(start.elapsed())).await?.pop();

        let is_transaction = TransactionId::of(&transaction) == id;
        let receipt = proven.filter(|receipt| receipt.id == id && is_transaction);
        let receipt = receipt.ok_or(ReceiptError::InvalidProof(ProofError::Malformed("transactionId")))?;

        // In format 2, the ID does not cover the signatures.
        let decoded = AnyTransaction::decode_any(&transaction);
        if !decoded.is_ok_and(|decoded| decoded.has_valid_signatures()) {
            return Err(ReceiptError::InvalidSignature.into());
        }
        Ok(Receipt { transaction, ..receipt })
    }

    /// Returns the proven receipts at up to 1,024 positions of one block, without their transactions.
    pub async fn prove(&self, height: u64, indices: &[u32], timeout: Duration) -> Result<Vec<Receipt>, Unproven> {
        let request = v1::GetOutcomesRequest { indices: indices.to_vec(), height };
        let response = self.wait_for_proof(&request, timeout).await?;
        self.check(&request, response).await
    }

    /// Checks a response that the caller has fetched.
    pub async fn check(
        &self,
        request: &v1::GetOutcomesRequest,
        response: v1::GetOutcomesResponse,
    ) -> Result<Vec<Receipt>, Unproven> {
        let claim = Claim::of(request, response)?;
        let mut lists = self.lists.lock().await;

        // The validators seldom change, so links are read only if the known ones have not signed.
        if let Ok(receipts) = claim.verify(list_of(claim.epoch(), &lists)?) {
            return Ok(receipts);
        }

        let mut latest = list_of(Epoch(u64::MAX), &lists)?.clone();
        for link in self.client.validator_changes(latest.epoch()).await? {
            latest = latest.advance([link.as_str()])?;
            lists.push(latest.clone());
        }
        Ok(claim.verify(list_of(claim.epoch(), &lists)?)?)
    }

    async fn wait_for_proof(
        &self,
        request: &v1::GetOutcomesRequest,
        timeout: Duration,
    ) -> Result<v1::GetOutcomesResponse, ClientError> {
        let start = Instant::now();
        loop {
            match self.client.call(self.client.ledger().get_outcomes(request.clone())).await {
                Err(error) if may_succeed_later(&error) && start.elapsed() < timeout => {
                    tokio::time::sleep(PROOF_PAUSE).await;
                }
                response => return response,
            }
        }
    }
}

fn may_succeed_later(error: &ClientError) -> bool {
    error.is_transient() || error.code() == Some(Code::NotFound)
}

/// The latest known list that had begun in an epoch.
fn list_of(epoch: Epoch, lists: &[Validators]) -> Result<&Validators, ReceiptError> {
    lists.iter().rfind(|list| list.epoch() <= epoch.0).ok_or(ReceiptError::NoQuorum)
}

impl Client {
    /// Downloads the exact bytes of the genesis file. Compare their hash with one that you trust.
    pub async fn genesis_file(&self) -> Result<Vec<u8>, ClientError> {
        let mut file = Vec::new();
        loop {
            let request = v1::GetGenesisRequest { offset: file.len() as u64 };
            let page = retry(|| async { self.call(self.ledger().get_genesis(request)).await }).await?;
            if page.content.is_empty() || page.size > LEDGER_FILE_MAX_BYTES {
                return Err(ClientError::InvalidResponse(format!("an invalid genesis of {} bytes", page.size)));
            }

            file.extend(page.content);
            if file.len() as u64 >= page.size {
                return Ok(file);
            }
        }
    }
}
