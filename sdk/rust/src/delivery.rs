//! Submits signed transactions, and learns their outcomes from one node or from several that agree.

use std::collections::{BTreeSet, HashMap};
use std::time::{Duration, Instant};

use bizra_ledger::Failure;
use bizra_ledger::retry::{Response, Situation, Step, Witnesses, decide};
use bizra_proto::v1;
use bizra_proto::v1::submit_event::Event;
use bizra_transaction::TransactionId;
use bytes::Bytes;
use futures::future::join_all;
use tonic::Code;

use crate::client::{Client, Receipt};
use crate::error::ClientError;

/// Interval at which an admitted transaction is resent, in case the node dropped it.
pub(crate) const RESEND_INTERVAL: Duration = Duration::from_secs(2);
/// The transactions in one message of a stream.
const MESSAGE_TRANSACTIONS: usize = 256;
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

/// Classifies a result of [`Client::execute_all`].
pub(crate) fn response(outcome: Option<&Outcome>) -> Response {
    match outcome {
        None => Response::Pending,
        Some(Outcome::Rejected(admission)) => Response::of_rejection(&admission.rejection),
        Some(Outcome::Finalized(receipt)) => match &receipt.failure {
            None => Response::Applied,
            // Before protocol version 3, a transaction that loses its nonce gets a receipt.
            Some(failure) if failure == Failure::BadNonce.reason() => Response::NonceUsed,
            Some(_) => Response::Failed,
        },
    }
}

/// What enough nodes agree on.
#[derive(Clone, Debug)]
pub enum Agreement {
    /// The transaction was applied.
    Applied(Receipt),
    /// The transaction was not applied and never will be.
    NotApplied,
}

/// An outcome that one node states for a payment.
struct Claim {
    /// The index of the version that was applied, or 0 if none was.
    version: usize,
    outcome: Agreement,
}

impl Claim {
    const NOT_APPLIED: Self = Self { version: 0, outcome: Agreement::NotApplied };

    /// Reads a node's outcomes for all versions. Returns `None` if they do not decide the payment.
    fn of(outcomes: &[Option<Outcome>]) -> Option<Self> {
        let responses: Vec<_> = outcomes.iter().map(Option::as_ref).map(response).collect();
        match decide(&responses, Situation::default()) {
            Step::Finalized(version) => match &outcomes[version] {
                Some(Outcome::Finalized(receipt)) if receipt.failure.is_none() => {
                    Some(Self { version, outcome: Agreement::Applied(receipt.clone()) })
                }
                _ => Some(Self::NOT_APPLIED),
            },
            Step::Superseded => Some(Self::NOT_APPLIED),
            _ if responses == [Response::Expired] => Some(Self::NOT_APPLIED),
            _ => None,
        }
    }
}

/// What a node has sent on a stream of submissions.
struct StreamEvents {
    /// The latest event for each transaction ID.
    by_id: HashMap<Vec<u8>, Event>,
    missing_admissions: usize,
}

impl StreamEvents {
    fn new(transactions: usize) -> Self {
        Self { by_id: HashMap::new(), missing_admissions: transactions }
    }

    fn has_all_admissions(&self) -> bool {
        self.missing_admissions == 0
    }

    fn add(&mut self, event: Event) {
        let id = match &event {
            Event::Admission(admission) => {
                self.missing_admissions = self.missing_admissions.saturating_sub(1);
                &admission.transaction_id
            }
            Event::Receipt(receipt) => &receipt.transaction_id,
        };

        // A receipt can overtake its admission if another validator ordered a copy.
        let has_receipt = matches!(self.by_id.get(id), Some(Event::Receipt(_)));
        if !has_receipt {
            self.by_id.insert(id.clone(), event);
        }
    }

    fn outcome(&self, id: TransactionId, transaction: &Bytes) -> Option<Outcome> {
        // A node names no ID for bytes that it cannot decode.
        let nameless = self.by_id.get(&[][..]).filter(|_| self.has_all_admissions());

        match self.by_id.get(&id.0[..]).or(nameless)? {
            Event::Receipt(receipt) if receipt.transaction_id == id.0 => {
                Some(Outcome::Finalized(Receipt::of(id, receipt.clone(), transaction.clone())))
            }
            Event::Admission(admission) if !admission.rejection.is_empty() => {
                Some(Outcome::Rejected(admission.clone()))
            }
            Event::Receipt(_) | Event::Admission(_) => None,
        }
    }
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

    /// Submits transactions once, in nonce order, and collects their outcomes until none has arrived for `wait`. `None`
    /// stands for a transaction that is still pending. A gateway counts a batch as one request.
    pub async fn execute_all(
        &self,
        transactions: &[Bytes],
        wait: Duration,
    ) -> Result<Vec<Option<Outcome>>, ClientError> {
        // A node has far fewer streams than requests to share among its clients.
        if let [transaction] = transactions {
            return Ok(vec![self.execute_once(transaction, wait).await?]);
        }

        let ids: Vec<_> = transactions.iter().map(|bytes| TransactionId::of(bytes)).collect();
        let request = |part: &[Bytes]| v1::SubmitRequest { transactions: part.to_vec() };
        let requests: Vec<_> = transactions.chunks(MESSAGE_TRANSACTIONS).map(request).collect();
        let mut stream = self.call(self.ledger().submit_stream(futures::stream::iter(requests))).await?;

        let mut events = StreamEvents::new(ids.len());
        loop {
            // On a slow link, the transactions may take longer than `wait` to arrive.
            let timeout = if events.has_all_admissions() { wait } else { Duration::MAX };
            let Ok(message) = tokio::time::timeout(timeout, self.watch(stream.message())).await else { break };
            let Some(event) = message?.and_then(|message| message.event) else { break };
            events.add(event);
        }

        Ok(ids.into_iter().zip(transactions).map(|(id, transaction)| events.outcome(id, transaction)).collect())
    }

    async fn execute_once(&self, transaction: &Bytes, wait: Duration) -> Result<Option<Outcome>, ClientError> {
        if let Some(rejection) = self.submit_one(transaction).await? {
            return Ok(Some(Outcome::Rejected(rejection)));
        }
        match self.receipt(TransactionId::of(transaction), wait).await {
            Err(error) if error.code() == Some(Code::NotFound) => Ok(None),
            receipt => Ok(Some(Outcome::Finalized(receipt?))),
        }
    }

    /// Resends an admitted transaction until the node has a receipt, or until resending cannot help. After an
    /// error, such as the timeout, the transaction may still be applied.
    pub async fn outcome(&self, transaction: &Bytes, timeout: Duration) -> Result<Outcome, ClientError> {
        let id = TransactionId::of(transaction);
        let start = Instant::now();
        loop {
            let wait = timeout.saturating_sub(start.elapsed()).min(RESEND_INTERVAL);
            match self.receipt(id, wait).await {
                Err(error) if error.code() == Some(Code::NotFound) && start.elapsed() < timeout => {}
                result => return result.map(Outcome::Finalized),
            }

            if let Ok(Some(admission)) = self.submit_one(transaction).await
                && !can_resending_help(&admission)
            {
                return Ok(Outcome::Rejected(admission));
            }
        }
    }

    /// Resends a transaction to every listed node until more than a third of them, and at least two, agree on its
    /// outcome. Returns `None` if they do not agree within two seconds.
    pub async fn agreement(&self, transaction: &Bytes) -> Option<Agreement> {
        self.agreement_on(std::slice::from_ref(transaction)).await
    }

    /// Like [`Self::agreement`], for all versions of a payment.
    pub(crate) async fn agreement_on(&self, versions: &[Bytes]) -> Option<Agreement> {
        let urls: BTreeSet<_> = self.route.urls.iter().collect();
        let faulty_max = (urls.len() / 3).max(1);
        // Nodes must also agree on the version, because it may be a cancellation.
        let mut witnesses = vec![Witnesses::new(faulty_max); versions.len()];

        let start = Instant::now();
        while urls.len() > 1 && start.elapsed() < AGREEMENT_TIMEOUT {
            let asked = urls.iter().map(|url| tokio::time::timeout(AGREEMENT_TIMEOUT, self.ask(url, versions)));
            for (node, answer) in join_all(asked).await.into_iter().enumerate() {
                let Ok(Ok(outcomes)) = answer else { continue };
                let Some(claim) = Claim::of(&outcomes) else { continue };

                let is_applied = matches!(claim.outcome, Agreement::Applied(_));
                if witnesses[claim.version].confirm(node, is_applied) {
                    return Some(claim.outcome);
                }
            }
            tokio::time::sleep(AGREEMENT_POLL).await;
        }
        None
    }

    async fn ask(&self, url: &str, versions: &[Bytes]) -> Result<Vec<Option<Outcome>>, ClientError> {
        Self::connect_with(url, self.credentials.clone()).await?.execute_all(versions, AGREEMENT_POLL).await
    }
}

fn can_resending_help(rejected: &v1::Admission) -> bool {
    decide(&[Response::of_rejection(&rejected.rejection)], Situation::default()) == Step::Resend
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
