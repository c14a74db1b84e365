//! Detects a store that has forgotten payments: the sender has used a nonce for which the store has no record.
//!
//! A sender is *exclusive* if the store has its *sender record*, whose ID is empty. Every wallet of that store then
//! refuses new IDs while a nonce is unknown. For other senders, a wallet only warns.
//!
//! A wallet stores a transaction before it sends it. A check therefore reads the node first and the store second, so
//! that another replica's payment is never taken for an unknown one.

use super::chain::ChainView;
use super::reason::Reason;
use super::record::{Exclusive, Nonce, Record};
use super::store::SENDER_RECORD_ID;
use super::{Shared, StoreError, UnknownNonces};

/// A check reads the nonces from [`Exclusive::checked`] on, which therefore advances after this many.
const CHECKPOINT_NONCES: u64 = 1_000;

/// The sender record, as it was read.
pub(super) struct SenderRecord {
    record: Record,
    state: Exclusive,
}

impl SenderRecord {
    /// Returns `None` unless the sender is exclusive. A wallet with that option first makes it so, also after the store
    /// was restored to a state without the record.
    pub(super) async fn read(shared: &Shared) -> Result<Option<Self>, StoreError> {
        if shared.policy.is_exclusive {
            return Self::change(shared, |_| {}).await.map(Some);
        }
        Ok(shared.store.sender_record(shared.issuer.sender).await?.map(Self::of))
    }

    fn of(record: Record) -> Self {
        Self { state: record.body.exclusive.unwrap_or_default(), record }
    }

    /// Creates the record if needed, and repeats an idempotent change until the store shows it.
    async fn change(shared: &Shared, change: impl Fn(&mut Exclusive)) -> Result<Self, StoreError> {
        let Shared { store, issuer, .. } = shared;
        loop {
            let Some(stored) = store.sender_record(issuer.sender).await?.map(Self::of) else {
                store.insert(&[new_record(shared)]).await?;
                continue;
            };

            let mut state = stored.state;
            change(&mut state);
            if state == stored.state {
                return Ok(stored);
            }
            stored.write(shared, state).await?;
        }
    }

    /// Has no effect if another wallet has changed the record.
    async fn write(&self, shared: &Shared, state: Exclusive) -> Result<(), StoreError> {
        let mut record = self.record.clone();
        record.body.exclusive = Some(state);
        shared.store.update(&[record]).await
    }

    pub(super) fn has_accepted(&self, nonce: u64) -> bool {
        nonce < self.state.accepted.0
    }

    /// Compares the store with an account that was read before this call.
    pub(super) async fn check(&self, shared: &Shared, view: &ChainView) -> Result<Option<UnknownNonces>, StoreError> {
        let Exclusive { checked, conflict, .. } = self.state;
        let first_missing = shared.store.first_unknown_nonce(shared.issuer.sender, checked.0).await?;

        let missing = (first_missing < view.next_nonce()).then_some(first_missing);
        if let Some(first) = missing.into_iter().chain(conflict.map(|nonce| nonce.0)).min() {
            let last = view.next_nonce().saturating_sub(1).max(first);
            return Ok(Some(UnknownNonces { store: shared.store.name(), first, last, is_exclusive: true }));
        }

        if first_missing.saturating_sub(checked.0) >= CHECKPOINT_NONCES {
            self.write(shared, Exclusive { checked: Nonce(first_missing), ..self.state }).await?;
        }
        Ok(None)
    }
}

/// To a program that does not know sender records, this is an ID that was canceled before its use.
fn new_record(shared: &Shared) -> Record {
    let sender = shared.issuer.sender;
    let mut record = Record::new(SENDER_RECORD_ID, sender, sender);
    record.refuse(Reason::Canceled.name(), "");
    record.body.exclusive = Some(Exclusive::default());
    record
}

/// The check for a sender that is not exclusive. Its older gaps are normal, so only the latest nonces count.
pub(super) async fn check_shared(shared: &Shared, view: &ChainView) -> Result<Option<UnknownNonces>, StoreError> {
    if !shared.store.is_database() {
        return Ok(None);
    }

    let first = shared.store.next_nonce(shared.issuer.sender).await?;
    let is_behind = first < view.next_nonce();
    let store = shared.store.name();
    Ok(is_behind.then(|| UnknownNonces { store, first, last: view.next_nonce() - 1, is_exclusive: false }))
}

/// Notes that a transaction from outside the store has won the nonce of a record. The record itself hides that.
pub(super) async fn note_conflict(shared: &Shared, nonce: u64) -> Result<(), StoreError> {
    let note = |state: &mut Exclusive| {
        if nonce >= state.accepted.0 {
            state.conflict = Some(state.conflict.map_or(Nonce(nonce), |earlier| earlier.min(Nonce(nonce))));
        }
    };
    SenderRecord::change(shared, note).await.map(drop)
}

/// Counts all nonces below `end` as known.
pub(super) async fn accept(shared: &Shared, end: u64) -> Result<(), StoreError> {
    let end = Nonce(end);
    let accept = |state: &mut Exclusive| {
        state.accepted = state.accepted.max(end);
        state.checked = state.checked.max(end);
        state.conflict = state.conflict.filter(|conflict| *conflict >= end);
    };
    SenderRecord::change(shared, accept).await.map(drop)
}
