//! The retry rule for one signed transaction: resend the same bytes, and believe that they were not applied only if
//! several nodes agree.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use bizra_ledger::retry::{Claim, NextStep, Payment};
use bizra_proto::v1;
use bizra_transaction::TransactionId;
use bytes::Bytes;
use futures::future::join_all;
use tonic::Code;

use crate::client::{Client, Receipt};
use crate::error::ClientError;

/// Interval at which an admitted transaction is resent, in case the node dropped it.
pub(crate) const RESEND_INTERVAL: Duration = Duration::from_secs(2);
/// How long nodes that are behind get to agree, and how long each gets to respond.
const AGREEMENT_TIMEOUT: Duration = Duration::from_secs(2);
const AGREEMENT_POLL: Duration = Duration::from_millis(50);

/// What one node states about a transaction.
#[derive(Clone, Debug)]
pub enum Outcome {
    /// The transaction is finalized.
    Finalized(Receipt),
    /// The node did not admit the transaction, or dropped it.
    Rejected(v1::Admission),
}

/// What enough nodes agree on.
#[derive(Clone, Debug)]
pub enum Agreement {
    /// The transaction was applied.
    Applied(Receipt),
    /// The transaction was not applied and never will be.
    NotApplied,
}

impl Client {
    /// Submits one transaction. Returns its rejection, or `None` if it was admitted.
    pub async fn submit_one(&self, transaction: &Bytes) -> Result<Option<v1::Admission>, ClientError> {
        Ok(self.submit(vec![transaction.clone()]).await?.pop().filter(|admission| !admission.rejection.is_empty()))
    }

    /// Submits a transaction and waits for its [outcome](Self::outcome). To retry, pass the same bytes again.
    pub async fn execute(&self, transaction: &Bytes, timeout: Duration) -> Result<Outcome, ClientError> {
        match self.submit_one(transaction).await? {
            Some(rejection) => Ok(Outcome::Rejected(rejection)),
            None => self.outcome(transaction, timeout).await,
        }
    }

    /// Resends an admitted transaction until the node has a receipt, or claims that it will never have one. After an
    /// error, such as the timeout, the transaction may still be applied.
    pub async fn outcome(&self, transaction: &Bytes, timeout: Duration) -> Result<Outcome, ClientError> {
        let (id, start) = (TransactionId::of(transaction), Instant::now());
        loop {
            match self.receipt(id, timeout.saturating_sub(start.elapsed()).min(RESEND_INTERVAL)).await {
                Err(error) if error.code() == Some(Code::NotFound) && start.elapsed() < timeout => {}
                result => return result.map(Outcome::Finalized),
            }
            if let Ok(Some(admission)) = self.submit_one(transaction).await
                && Claim::of_rejection(&admission.rejection) != Claim::Undecided
            {
                return Ok(Outcome::Rejected(admission));
            }
        }
    }

    /// Resends a transaction to every listed node until more than a third of them, and at least two, agree on its
    /// outcome. Returns `None` if they do not agree within two seconds.
    pub async fn agreement(&self, transaction: &Bytes) -> Option<Agreement> {
        let urls: BTreeSet<_> = self.urls.iter().collect();
        let mut payment = Payment::new((urls.len() / 3).max(1));
        let start = Instant::now();
        while urls.len() > 1 && start.elapsed() < AGREEMENT_TIMEOUT {
            let asked = urls.iter().map(|url| tokio::time::timeout(AGREEMENT_TIMEOUT, self.claim_of(url, transaction)));
            for (node, answer) in join_all(asked).await.into_iter().enumerate() {
                let Ok(Ok((claim, receipt))) = answer else { continue };
                payment.record(0, node, claim);
                match payment.next() {
                    NextStep::Applied => return receipt.map(Agreement::Applied),
                    NextStep::NotApplied => return Some(Agreement::NotApplied),
                    NextStep::Resend | NextStep::Extend => {}
                }
            }
            tokio::time::sleep(AGREEMENT_POLL).await;
        }
        None
    }

    async fn claim_of(&self, url: &str, transaction: &Bytes) -> Result<(Claim, Option<Receipt>), ClientError> {
        let node = Self::connect_with(url, self.credentials.clone()).await?;
        if let Some(admission) = node.submit_one(transaction).await? {
            return Ok((Claim::of_rejection(&admission.rejection), None));
        }
        let receipt = node.receipt(TransactionId::of(transaction), Duration::ZERO).await?;
        Ok((if receipt.failure.is_none() { Claim::Applied } else { Claim::Void }, Some(receipt)))
    }
}

/// Shortens an expiry, in blocks, by a random amount of up to a quarter. Two identical payments at the same height, made
/// with copies of one key, must be different transactions. The expiry is the only field that can differ.
pub fn random_expiry(blocks: u64) -> Result<u64, getrandom::Error> {
    Ok(blocks - getrandom::u64()? % (blocks / 4 + 1))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_random_expiry_stays_within_bounds() {
        for blocks in [1, 3, 10_000, u64::MAX] {
            let chosen = random_expiry(blocks).unwrap();
            assert!((1..=blocks).contains(&chosen) && chosen >= blocks - blocks / 4, "{chosen} of {blocks}");
        }
    }
}
