//! One round of delivery: submits records, and takes the step that [`decide`] gives for each.
//!
//! Records enter in the order of their nonces. The steps are collected as [`Changes`], which are signed where necessary
//! and then stored. The resulting [`Round`] tells the delivery task whether to continue or to pause. The
//! [parent module](super) defines the terms.

use std::time::Duration;

use bizra_ledger::retry::{Response, Situation, Step, decide};
use bizra_ledger::{RECEIPT_BLOCKS, RejectionReason};
use bizra_transaction::{KeyList, TransactionId};
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use tokio::sync::OnceCell;

use super::chain::ChainView;
use super::exclusive::{self, SenderRecord};
use super::issuer::keys;
use super::reason::Reason;
use super::record::Record;
use super::{Blocker, Request, SIGNING_MAX, Shared, StoreError, UnknownNonces};
use crate::client::Client;
use crate::delivery::{Agreement, Outcome, RESEND_INTERVAL, response};
use crate::error::ClientError;
use crate::signer::SignerError;

const NONCE_LOST: &str = "another program with the same key has used the nonce";

/// A failure that says nothing about a payment's outcome.
#[derive(Debug, thiserror::Error)]
pub(super) enum Fault {
    #[error(transparent)]
    Node(#[from] ClientError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Signer(#[from] SignerError),
    #[error(transparent)]
    UnknownNonces(#[from] UnknownNonces),
}

impl Fault {
    pub(super) fn is_transient(&self) -> bool {
        match self {
            Self::Node(error) => error.is_transient(),
            Self::Store(error) => matches!(error, StoreError::Unavailable(_)),
            Self::Signer(_) | Self::UnknownNonces(_) => false,
        }
    }
}

/// What a round has found.
#[derive(Default)]
pub(super) struct Round {
    /// True if a payment has ended, or if a replay has added a version. The next round then begins without a pause.
    pub(super) has_progress: bool,
    /// Why the open payment with the lowest nonce has not ended.
    pub(super) blocker: Option<Blocker>,
    /// True if a payment cannot continue until a person removes the cause.
    pub(super) needs_user: bool,
    /// True if the node has no transaction for a nonce before the first payment's.
    pub(super) has_gap: bool,
}

/// The records that a round must store, grouped by the work that they need first.
#[derive(Default)]
struct Changes {
    /// Closed, and ready to be stored.
    ended: Vec<Record>,
    /// Another transaction has used their nonces.
    superseded: Vec<Record>,
    to_sign: Vec<NewVersion>,
}

/// A record that needs another version.
struct NewVersion {
    record: Record,
    /// The reason, if the version is a cancellation.
    cancel_reason: Option<String>,
}

/// A record, and the node's responses to its newest versions.
struct Attempt {
    record: Record,
    outcomes: Vec<Option<Outcome>>,
}

impl Attempt {
    fn unsent_versions(&self) -> usize {
        self.record.body.versions.len() - self.outcomes.len()
    }

    fn decide(&self, situation: Situation) -> Step {
        let mut responses = vec![Response::Unsent; self.unsent_versions()];
        responses.extend(self.outcomes.iter().map(Option::as_ref).map(response));
        decide(&responses, situation)
    }

    /// True before the first submission, and if the node must be asked about the older versions.
    fn needs_submission(&self) -> bool {
        self.outcomes.is_empty() || self.decide(Situation::default()) == Step::AskAll
    }

    fn newest_outcome(&self) -> Option<&Outcome> {
        self.outcomes.last()?.as_ref()
    }

    fn newest_response(&self) -> Response {
        response(self.newest_outcome())
    }

    /// A finished record keeps its outcome when it is replayed, so a different result can only be logged.
    fn log_failed_replay(&self, step: Step) {
        let has_failed = self.newest_response() == Response::Failed || step == Step::Superseded;
        if has_failed && self.record.applied().is_some() {
            tracing::error!(id = self.record.id, "an applied payment is not applied on the restored chain");
        }
    }

    fn blocker(&self) -> Blocker {
        let (reason, detail) = match self.newest_outcome() {
            Some(Outcome::Rejected(admission)) => (&*admission.rejection, &*admission.message),
            _ => (Reason::Pending.name(), "the transaction is admitted but not known to be final"),
        };
        Blocker {
            nonce: self.record.nonce,
            id: Some(self.record.id.clone()),
            reason: reason.into(),
            detail: detail.into(),
        }
    }
}

/// Delivers stored records, which are in nonce order, and stores the changes.
pub(super) async fn deliver(shared: &Shared, records: Vec<Record>) -> Result<Round, Fault> {
    let steps = Steps { shared, view: OnceCell::new(), keys: OnceCell::new() };
    let mut round = Round::default();
    let mut changes = Changes::default();
    let mut is_next_nonce = true;

    for attempt in submit(shared, records).await? {
        let step = steps.decide(&attempt, is_next_nonce).await?;

        if ends_payment(step) {
            round.has_progress = true;
        } else if is_next_nonce {
            // Every later payment waits for this one, so callers are told its reason.
            round.blocker = Some(attempt.blocker());
        }

        if !attempt.newest_response().is_past() {
            is_next_nonce = false;
        }

        steps.take(step, attempt, &mut round, &mut changes).await?;
    }

    steps.store(changes).await?;
    Ok(round)
}

fn ends_payment(step: Step) -> bool {
    matches!(step, Step::Finalized(_) | Step::Superseded | Step::Unknown)
}

/// Submits the newest versions, and then all versions of the records that need it.
async fn submit(shared: &Shared, records: Vec<Record>) -> Result<Vec<Attempt>, ClientError> {
    const NEWEST_VERSION: usize = 1;
    const ALL_VERSIONS: usize = usize::MAX;

    let mut attempts: Vec<_> = records.into_iter().map(|record| Attempt { record, outcomes: Vec::new() }).collect();
    for versions_max in [NEWEST_VERSION, ALL_VERSIONS] {
        let due: Vec<_> = attempts.iter_mut().filter(|attempt| attempt.needs_submission()).collect();

        let mut transactions = Vec::new();
        for attempt in &due {
            let versions = attempt.record.transactions();
            let skipped = versions.len().saturating_sub(versions_max);
            transactions.extend_from_slice(&versions[skipped..]);
        }
        if transactions.is_empty() {
            break;
        }

        let mut outcomes = execute(&shared.chain.client, &transactions).await?.into_iter();
        for attempt in due {
            let sent = attempt.record.body.versions.len().min(versions_max);
            attempt.outcomes = outcomes.by_ref().take(sent).collect();
        }
    }
    Ok(attempts)
}

/// Returns the outcome of each transaction. If the node is unavailable, the next request goes to the next address.
async fn execute(client: &Client, transactions: &[Bytes]) -> Result<Vec<Option<Outcome>>, ClientError> {
    let generation = client.route.generation();
    let outcomes = client.execute_all(transactions, RESEND_INTERVAL).await?;

    if let Some(Some(Outcome::Rejected(first))) = outcomes.first()
        && first.rejection == RejectionReason::Unavailable.name()
    {
        client.route.fail_over(generation);
    }
    Ok(outcomes)
}

/// The steps that need the chain's state, which is read at most once in a round.
struct Steps<'a> {
    shared: &'a Shared,
    view: OnceCell<ChainView>,
    keys: OnceCell<KeyList>,
}

impl Steps<'_> {
    async fn view(&self) -> Result<&ChainView, ClientError> {
        self.view.get_or_try_init(|| self.shared.chain.refresh(Duration::ZERO)).await
    }

    async fn sender_keys(&self) -> Result<&KeyList, ClientError> {
        let Shared { chain, issuer, .. } = self.shared;
        let read = || async { chain.client.keys(issuer.sender, None).await.map(|keys| keys.value) };
        self.keys.get_or_try_init(read).await
    }

    async fn decide(&self, attempt: &Attempt, is_next_nonce: bool) -> Result<Step, ClientError> {
        let record = &attempt.record;
        let caller_request = self.shared.waiters.caller_request(record);
        let situation = Situation {
            is_first: is_next_nonce,
            is_cancellation: record.cancel_reason().is_some(),
            has_fixed_fee: caller_request.as_ref().map_or(record.body.fixed_fee, |request| request.fee.is_some()),
            can_sign: true,
        };

        // The keys matter only for a renewal, and checking them can take a request.
        let step = attempt.decide(situation);
        if step != Step::Renew {
            return Ok(step);
        }

        let can_sign = self.can_sign(attempt, caller_request.as_deref()).await?;
        Ok(attempt.decide(Situation { can_sign, ..situation }))
    }

    /// True if the wallet has the keys for another version of the record.
    async fn can_sign(&self, attempt: &Attempt, caller_request: Option<&Request>) -> Result<bool, ClientError> {
        let Shared { issuer, chain, .. } = self.shared;
        let record = &attempt.record;

        let held_keys = if record.cancel_reason().is_some() {
            keys(&issuer.sender_signers)
        } else if let Some(authority) = issuer.authority(record, caller_request, &chain.view().rules) {
            keys(&authority.signers)
        } else {
            return Ok(false);
        };
        if attempt.newest_response() != Response::Unauthorized {
            return Ok(true);
        }

        // The node has rejected the last keys, so only other keys that the account accepts can help.
        let are_new = record.newest().is_some_and(|newest| newest.signers() != held_keys);
        Ok(are_new && self.sender_keys().await?.accepts(&held_keys))
    }

    /// Notes what the step means for the round, and which change the record needs.
    async fn take(&self, step: Step, attempt: Attempt, round: &mut Round, changes: &mut Changes) -> Result<(), Fault> {
        let is_replay = !attempt.record.is_open;
        if is_replay && ends_payment(step) {
            attempt.log_failed_replay(step);
            return Ok(());
        }

        match step {
            // The next round submits the record again.
            Step::Resend | Step::AskAll => {}
            Step::Renew => {
                if self.would_renewal_help(&attempt).await? {
                    let cancel_reason = attempt.record.cancel_reason();
                    changes.to_sign.push(NewVersion { record: attempt.record, cancel_reason });
                }
            }
            Step::Cancel => {
                if is_replay || self.shared.policy.keeps_refused {
                    round.needs_user = true;
                } else {
                    let cancel_reason = Some(attempt.blocker().reason);
                    changes.to_sign.push(NewVersion { record: attempt.record, cancel_reason });
                }
            }
            Step::Blocked => round.needs_user = true,
            Step::FillGap => {
                round.blocker = Some(self.gap_blocker(&attempt).await?);
                round.has_gap = true;
            }
            // The record is parked until a call asks for its ID again.
            Step::Unknown => changes.ended.push(Record { is_open: false, ..attempt.record }),
            Step::Superseded => changes.superseded.push(attempt.record),
            Step::Finalized(version) => changes.ended.extend(self.finalize(attempt, version)),
        }
        Ok(())
    }

    /// True if new terms would differ in what the node has rejected. A node that lags must not cause endless versions.
    async fn would_renewal_help(&self, attempt: &Attempt) -> Result<bool, ClientError> {
        let ChainView { rules, account, .. } = self.view().await?;
        let Some(newest) = attempt.record.newest() else { return Ok(false) };

        Ok(match attempt.newest_response() {
            Response::Expired => newest.terms.expiry_height <= account.height,
            Response::ExpiryTooFar => newest.terms.expiry_height > account.height.saturating_add(RECEIPT_BLOCKS),
            Response::FeeTooLow => newest.terms.fee < rules.signing.minimum_fee,
            _ => true,
        })
    }

    /// Names the missing nonce for which the attempt waits.
    async fn gap_blocker(&self, attempt: &Attempt) -> Result<Blocker, Fault> {
        let Shared { store, issuer, .. } = self.shared;
        let nonce = self.view().await?.next_nonce();

        let stored = store.records_from(issuer.sender, nonce, 1).await?.pop();
        let is_earlier = |record: &Record| record.nonce == Some(nonce) && record.nonce < attempt.record.nonce;
        if let Some(earlier) = stored.filter(|record| record.is_open && is_earlier(record)) {
            let detail = "an earlier payment is open; repeat it or cancel it".to_owned();
            return Ok(Blocker { nonce: Some(nonce), id: Some(earlier.id), detail, ..attempt.blocker() });
        }

        let detail =
            format!("no transaction has this nonce; if that lasts, use it with `bizra-node tx send --nonce {nonce}`");
        Ok(Blocker { nonce: Some(nonce), id: None, detail, ..attempt.blocker() })
    }

    /// Returns the record, ended with the receipt of this version.
    fn finalize(&self, attempt: Attempt, version: usize) -> Option<Record> {
        let outcome = &attempt.outcomes[version - attempt.unsent_versions()];
        let Some(Outcome::Finalized(receipt)) = outcome else { return None };

        self.shared.chain.note_height(receipt.height);
        let mut record = attempt.record;
        record.finalize(version, receipt);
        Some(record)
    }

    async fn store(&self, changes: Changes) -> Result<(), Fault> {
        let store = &self.shared.store;

        // Outcomes are stored first, so that they do not depend on the signer.
        store.update(&changes.ended).await?;

        // Each of these may take the next free nonce, so it is stored before the next one looks for a nonce.
        for record in changes.superseded {
            let record = self.supersede(record).await?;
            store.update(&[record]).await?;
        }

        let signing: Vec<_> = changes.to_sign.into_iter().map(|new| self.add_version(new)).collect();
        let signed: Vec<_> = stream::iter(signing).buffered(SIGNING_MAX).try_collect().await?;
        store.update(&signed).await?;
        Ok(())
    }

    async fn add_version(&self, new: NewVersion) -> Result<Record, Fault> {
        let Shared { issuer, waiters, .. } = self.shared;
        let NewVersion { mut record, cancel_reason } = new;
        tracing::debug!(
            id = record.id,
            nonce = record.nonce,
            cancels = cancel_reason,
            "signing another version of a payment"
        );

        let view = self.view().await?;
        let caller_request = waiters.caller_request(&record);
        let version = match cancel_reason {
            Some(reason) => issuer.cancel(&record, &reason, view).await?,
            None => issuer.renew(&record, record.nonce.unwrap_or(0), caller_request.as_deref(), view).await?,
        };

        record.add(version);
        Ok(record)
    }

    /// Ends a payment whose nonce another transaction has used or, if that is trusted, gives it the next nonce.
    async fn supersede(&self, mut record: Record) -> Result<Record, Fault> {
        if let Some(sender) = SenderRecord::read(self.shared).await? {
            return self.supersede_exclusive(record, &sender).await;
        }

        let Shared { chain, policy, .. } = self.shared;
        let versions = record.transactions();
        let agreement = if policy.trusts_agreement { chain.client.agreement_on(&versions).await } else { None };

        if let Some(Agreement::Applied(receipt)) = &agreement {
            if let Some(version) = versions.iter().position(|bytes| TransactionId::of(bytes) == receipt.id) {
                record.finalize(version, receipt);
            }
            return Ok(record);
        }

        let is_trusted = policy.trusts_node || agreement.is_some();
        if is_trusted && self.can_repeat(&record) {
            return self.move_to_next_nonce(record).await;
        }

        let has_several_nodes = chain.client.route.urls.len() > 1;
        let nodes_disagree = policy.trusts_agreement && has_several_nodes && agreement.is_none();
        if nodes_disagree {
            // The outcome is unknown, so the record is parked.
            record.park();
        } else {
            record.refuse(RejectionReason::NonceTooLow.name(), NONCE_LOST);
        }
        Ok(record)
    }

    /// The winner may be a version of this very payment that the store has lost. The outcome is therefore unknown until
    /// a person accepts the nonce, and the payment never gets another one.
    async fn supersede_exclusive(&self, mut record: Record, sender: &SenderRecord) -> Result<Record, Fault> {
        let nonce = record.nonce.unwrap_or(0);
        if sender.has_accepted(nonce) {
            record.refuse(RejectionReason::NonceTooLow.name(), NONCE_LOST);
            return Ok(record);
        }

        // If the record has changed, a replica may have added the winning version, and parking it has no effect.
        let stored = self.shared.store.get(record.account, std::slice::from_ref(&record.id)).await?;
        if stored.get(&record.id).is_none_or(|stored| stored.revision == record.revision) {
            exclusive::note_conflict(self.shared, nonce).await?;
        }

        record.park();
        Ok(record)
    }

    /// True if the payment is still wanted, and the wallet may sign its request again.
    fn can_repeat(&self, record: &Record) -> bool {
        let Shared { chain, issuer, waiters, .. } = self.shared;
        if record.cancel_reason().is_some() {
            return false;
        }

        let caller_request = waiters.caller_request(record);
        issuer.authority(record, caller_request.as_deref(), &chain.view().rules).is_some()
    }

    /// Replaces the record's versions with one that has the sender's next free nonce.
    async fn move_to_next_nonce(&self, mut record: Record) -> Result<Record, Fault> {
        let Shared { issuer, store, waiters, .. } = self.shared;
        let view = self.view().await?;
        let caller_request = waiters.caller_request(&record);

        let nonce = store.position(issuer.sender, view.next_nonce()).await?.next_nonce;
        let version = issuer.renew(&record, nonce, caller_request.as_deref(), view).await?;

        record.body.versions = vec![version];
        record.nonce = Some(nonce);
        Ok(record)
    }
}
