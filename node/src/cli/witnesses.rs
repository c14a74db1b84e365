//! Asks all nodes of `--node` about a transaction that one node reports as not applied. One node may lie, so a command
//! signs again with another nonce only if several agree.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use bizra_ledger::retry::{Claim, NextStep, Payment};
use bizra_proto::v1;
use bizra_transaction::TransactionId;
use bytes::Bytes;
use futures::future::join_all;

use super::client::{self, NodeArgs};
use super::receipt::{Receipt, fetch};

/// How long nodes that are behind get to agree, and how long each gets to respond.
const AGREEMENT_TIMEOUT: Duration = Duration::from_secs(2);
const AGREEMENT_POLL: Duration = Duration::from_millis(50);

/// What enough nodes agree on.
pub(super) enum Agreement {
    Applied(Receipt),
    /// The transaction was not applied and never will be.
    NotApplied,
}

/// Resends the transaction to every node until more than a third of them, and at least two, agree on its outcome.
pub(super) async fn ask(nodes: &NodeArgs, transaction: &Bytes) -> Option<Agreement> {
    let urls: BTreeSet<_> = nodes.node.split(',').filter_map(|address| client::url(address).ok()).collect();
    let mut payment = Payment::new((urls.len() / 3).max(1));
    let start = Instant::now();
    while urls.len() > 1 && start.elapsed() < AGREEMENT_TIMEOUT {
        let asked = urls.iter().map(|url| tokio::time::timeout(AGREEMENT_TIMEOUT, claim_of(url, transaction)));
        for (node, answer) in join_all(asked).await.into_iter().enumerate() {
            let Ok(Some((claim, receipt))) = answer else { continue };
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

async fn claim_of(url: &str, transaction: &Bytes) -> Option<(Claim, Option<Receipt>)> {
    let mut client = client::connect(url, None).await.ok()?;
    let request = v1::SubmitRequest { transactions: vec![transaction.clone()] };
    let admission = client.submit(request).await.ok()?.into_inner().admissions.pop()?;
    if !admission.rejection.is_empty() {
        return Some((Claim::of_rejection(&admission.rejection), None));
    }
    let receipt = fetch(&mut client, TransactionId::of(transaction), Duration::ZERO).await.ok()?;
    Some((if receipt.failure.is_none() { Claim::Applied } else { Claim::Void }, Some(receipt)))
}
