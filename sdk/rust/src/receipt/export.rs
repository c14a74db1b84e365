//! Fetches proofs, receipts and epoch links from a node. None of them is verified here.

use std::time::{Duration, Instant};

use bizra_chain::light::Headers;
use bizra_proto::v1;
use bizra_proto::v1::get_headers_request::Wanted;
use bizra_transaction::TransactionId;

use super::{InclusionProof, OfflineReceipt, VERSION};
use crate::client::{Client, RETRY_PAUSE, retry};
use crate::error::ClientError;

/// On an idle chain, which produces one block per second, a proof needs up to 17 more blocks.
const PROOF_TIMEOUT: Duration = Duration::from_mins(1);

impl Client {
    /// Returns the proof of a finalized transaction and the encoded headers that commit to it, once both exist.
    pub async fn proof(&self, id: TransactionId) -> Result<(InclusionProof, Vec<u8>), ClientError> {
        let start = Instant::now();
        let height = retry(|| self.receipt(id, Duration::ZERO)).await?.height;
        loop {
            let found = self.try_proof(id).await;
            if found.is_ok() || start.elapsed() > PROOF_TIMEOUT {
                return found;
            }

            let is_pruned = retry(|| self.chain()).await?.oldest_height > height;
            if is_pruned {
                return found;
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    async fn try_proof(&self, id: TransactionId) -> Result<(InclusionProof, Vec<u8>), ClientError> {
        let proof = self.call(self.ledger().get_proof(v1::GetProofRequest { transaction_id: id.0.to_vec() })).await?;
        let wanted = Some(Wanted::Checkpoint(proof.checkpoint));
        let headers = self.call(self.ledger().get_headers(v1::GetHeadersRequest { wanted })).await?.headers;
        Ok((proof.try_into().map_err(|_| invalid("a malformed proof"))?, headers))
    }

    /// Returns the offline receipt of a finalized transaction, waiting until it is provable.
    pub async fn export_receipt(&self, id: TransactionId) -> Result<OfflineReceipt, ClientError> {
        let (proof, headers) = self.proof(id).await?;
        let transaction = retry(|| self.receipt(id, Duration::ZERO)).await?.transaction;
        if transaction.is_empty() {
            return Err(invalid("a receipt without its transaction; use an archive node"));
        }

        let certificate =
            Headers::decode(headers.clone().into()).map_err(|_| invalid("malformed headers"))?.finalization;
        let request = v1::GetValidatorSetRequest { epoch: Some(certificate.vote.epoch.0) };
        let members = retry(|| async { self.call(self.ledger().get_validator_set(request)).await }).await?.members;
        let signers = certificate.signatures.iter().map(|(index, _)| members.get(usize::from(index.0)));
        let signers = signers.map(|member| Some(hex::encode(&member?.consensus_key))).collect::<Option<_>>();

        Ok(OfflineReceipt {
            version: VERSION,
            genesis_hash: retry(|| self.chain()).await?.genesis_hash,
            transaction: hex::encode(transaction),
            proof,
            headers: hex::encode(headers),
            signers: signers.ok_or_else(|| invalid("a certificate with an unknown signer"))?,
        })
    }

    /// Returns the hex-encoded links of up to 32 consecutive epochs, or none if the epoch `from` has not ended.
    pub async fn epoch_links(&self, from: u64) -> Result<Vec<String>, ClientError> {
        let request = v1::GetEpochLinksRequest { from, limit: 0, changes_only: false };
        let links = retry(|| async { self.call(self.ledger().get_epoch_links(request)).await }).await?.links;
        Ok(links.into_iter().map(hex::encode).collect())
    }

    /// Returns the hex-encoded links at which the validators change, from the epoch `from` to the current epoch or the
    /// next chain restart. An older node returns the links of all epochs.
    pub async fn validator_changes(&self, mut from: u64) -> Result<Vec<String>, ClientError> {
        let mut links = Vec::new();
        loop {
            let request = v1::GetEpochLinksRequest { from, limit: 0, changes_only: true };
            let page = retry(|| async { self.call(self.ledger().get_epoch_links(request)).await }).await?;
            let next = page.next.unwrap_or(from.saturating_add(page.links.len() as u64));
            if next <= from {
                return Ok(links);
            }
            links.extend(page.links.into_iter().map(hex::encode));
            from = next;
        }
    }
}

fn invalid(what: &str) -> ClientError {
    ClientError::InvalidResponse(what.to_owned())
}
