//! Tracks locally admitted transactions until they are finalized, and the clients that wait for receipts.

use std::collections::BTreeMap;
use std::collections::hash_map::Entry;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use ahash::HashMap;
use bizra_transaction::{Address, TraceId, TransactionId};
use bytes::Bytes;
use smallvec::SmallVec;
use tokio::sync::oneshot;

use super::admission::{Rejection, Validated};
use super::backlog::Backlog;
use super::events::{EventSink, Naming};
use super::senders::Senders;
use crate::state::{Receipt, Skip, Skipped};

/// Maximum concurrent requests that wait for a receipt. Bounds the memory used by clients that only wait.
const WAITERS_MAX: usize = 65_536;

/// How long an admitted transaction is tracked without being finalized.
const PENDING_TIME_MAX: Duration = Duration::from_mins(2);

struct Pending {
    sender: Address,
    nonce: u64,
    expiry_height: u64,
    since: Instant,
    /// Streams that submitted it.
    sinks: SmallVec<[EventSink; 1]>,
}

/// The pending transactions and the receipt waiters.
pub(super) struct PendingSet {
    entries: HashMap<TransactionId, Pending>,
    /// Transactions that a block skipped as too early, by sender and nonce.
    early: BTreeMap<(Address, u64), (TraceId, Bytes)>,
    backlog: Backlog,
    senders: Senders,
    waiters: HashMap<TransactionId, Vec<(u64, oneshot::Sender<Receipt>)>>,
    waiting: usize,
    next_waiter: u64,
}

/// Events grouped by stream, to be sent after the lock is released.
pub(super) type Notices = HashMap<u64, (EventSink, Vec<(u64, Receipt)>)>;

/// Locks the set. It stays usable after another holder panics, because every change is self-contained.
pub(super) fn lock(set: &Mutex<PendingSet>) -> MutexGuard<'_, PendingSet> {
    set.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Default for PendingSet {
    fn default() -> Self {
        Self {
            entries: HashMap::default(),
            early: BTreeMap::new(),
            backlog: Backlog::new(Instant::now()),
            senders: Senders::default(),
            waiters: HashMap::default(),
            waiting: 0,
            next_waiter: 0,
        }
    }
}

impl PendingSet {
    /// True if the backlog has reached its limit.
    pub(super) fn is_full(&mut self, now: Instant) -> bool {
        self.entries.len() >= self.backlog.limit(now)
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn contains(&self, id: &TransactionId) -> bool {
        self.entries.contains_key(id)
    }

    /// The pending nonces of each sender.
    pub(super) fn senders(&self) -> &Senders {
        &self.senders
    }

    /// Adds a transaction whose nonce is next.
    pub(super) fn insert(&mut self, validated: &Validated, sink: Option<&EventSink>) {
        let Validated { id, sender, nonce, fee, expiry_height, .. } = *validated;
        let sinks = sink.cloned().into_iter().collect();
        self.entries.insert(id, Pending { sender, nonce, expiry_height, since: Instant::now(), sinks });
        self.senders.insert(sender, nonce, fee);
    }

    /// Handles the resubmission of a pending transaction. Each stream is notified of its outcome once.
    pub(super) fn join(&mut self, id: &TransactionId, sink: Option<&EventSink>) -> Result<(), Rejection> {
        let Some((pending, sink)) = self.entries.get_mut(id).zip(sink) else { return Ok(()) };
        match pending.sinks.iter().find(|known| known.stream == sink.stream) {
            None => pending.sinks.push(sink.clone()),
            Some(first) if sink.naming == Naming::ByNumber => return Err(Rejection::Repeated { number: first.number }),
            Some(_) => {}
        }
        Ok(())
    }

    fn remove(&mut self, id: &TransactionId, nonce_used: bool) -> Option<Pending> {
        let pending = self.entries.remove(id)?;
        self.senders.remove(&pending.sender, pending.nonce, nonce_used);
        if !self.early.is_empty() {
            self.early.remove(&(pending.sender, pending.nonce));
        }
        Some(pending)
    }

    /// Handles a transaction that a block skipped. One that was too early keeps its nonce and is resubmitted. One that
    /// cannot be paid is dropped and reported to its streams. [`Self::release`] drops expired ones, and known ones
    /// already have a receipt.
    pub(super) fn skip(&mut self, skipped: &Skipped) {
        let Some(pending) = self.entries.get(&skipped.id) else { return };
        match skipped.reason {
            Skip::Early | Skip::Used => {
                self.early.insert((pending.sender, pending.nonce), (skipped.trace, skipped.bytes.clone()));
            }
            Skip::Unpaid | Skip::UnknownSender | Skip::FeeTooLow | Skip::Busy => {
                self.reject(&skipped.id, &Rejection::InsufficientBalance { balance: 0 });
            }
            Skip::Known | Skip::Expired => {}
        }
    }

    /// True if any skipped transaction awaits resubmission.
    pub(super) fn has_early(&self) -> bool {
        !self.early.is_empty()
    }

    /// The senders of the skipped transactions.
    pub(super) fn early_senders(&self) -> Vec<Address> {
        let mut senders: Vec<_> = self.early.keys().map(|(sender, _)| *sender).collect();
        senders.dedup();
        senders
    }

    /// Takes a sender's skipped transactions that are now executable, in nonce order, and drops those whose nonce was
    /// consumed.
    pub(super) fn take_due(&mut self, sender: &Address, account_nonce: u64) -> Vec<(TraceId, Bytes)> {
        let used: Vec<_> = self
            .early
            .range((*sender, 0)..(*sender, account_nonce))
            .map(|(_, (_, bytes))| TransactionId::of(bytes))
            .collect();
        for id in used {
            self.reject(&id, &Rejection::NonceTooLow { expected: account_nonce });
        }
        (account_nonce..).map_while(|nonce| self.early.remove(&(*sender, nonce))).collect()
    }

    /// Handles a final receipt: wakes its waiters and adds it to the notices of its streams. Returns the time since
    /// this node admitted the transaction.
    pub(super) fn resolve(
        &mut self,
        receipt: &Receipt,
        nonce_used: bool,
        now: Instant,
        notices: &mut Notices,
    ) -> Option<Duration> {
        let pending = self.remove(&receipt.id, nonce_used);
        let took = pending.as_ref().map(|pending| now.saturating_duration_since(pending.since));
        if let Some(pending) = pending {
            self.backlog.record_finalized(now);
            for sink in pending.sinks {
                let numbered = (sink.number, *receipt);
                notices.entry(sink.stream).or_insert_with(|| (sink, Vec::new())).1.push(numbered);
            }
        }
        if !self.waiters.is_empty()
            && let Some(waiters) = self.waiters.remove(&receipt.id)
        {
            self.waiting -= waiters.len();
            for (_, waiter) in waiters {
                // The waiter may have been dropped.
                let _ = waiter.send(*receipt);
            }
        }
        took
    }

    /// Drops expired and timed-out transactions, notifies their streams, and returns their number.
    pub(super) fn release(&mut self, finalized_height: u64, now: Instant) -> u64 {
        let rejection_of = |pending: &Pending| {
            if pending.expiry_height <= finalized_height {
                Some(Rejection::Expired { expiry_height: pending.expiry_height })
            } else if now.saturating_duration_since(pending.since) > PENDING_TIME_MAX {
                Some(Rejection::TimedOut)
            } else {
                None
            }
        };
        let lost: Vec<_> = self
            .entries
            .iter()
            .filter_map(|(id, pending)| rejection_of(pending).map(|rejection| (*id, rejection)))
            .collect();
        self.senders.evict_idle();
        lost.into_iter().filter(|(id, rejection)| self.reject(id, rejection)).count() as u64
    }

    /// Drops a pending transaction and reports the reason to its streams. Returns false if it is not pending.
    pub(super) fn reject(&mut self, id: &TransactionId, rejection: &Rejection) -> bool {
        let Some(pending) = self.remove(id, false) else { return false };
        for sink in pending.sinks {
            sink.reject(*id, rejection.clone());
        }
        true
    }

    fn add_waiter(&mut self, id: TransactionId) -> Option<(u64, oneshot::Receiver<Receipt>)> {
        if self.waiting >= WAITERS_MAX {
            return None;
        }
        let number = self.next_waiter;
        self.next_waiter += 1;
        self.waiting += 1;
        let (sender, receiver) = oneshot::channel();
        self.waiters.entry(id).or_default().push((number, sender));
        Some((number, receiver))
    }

    fn remove_waiter(&mut self, id: TransactionId, number: u64) {
        let Entry::Occupied(mut waiters) = self.waiters.entry(id) else {
            return;
        };
        let before = waiters.get().len();
        waiters.get_mut().retain(|(other, _)| *other != number);
        self.waiting -= before - waiters.get().len();
        if waiters.get().is_empty() {
            waiters.remove();
        }
    }
}

/// Waits for the receipt of one transaction, wherever it was submitted. Unregisters itself when dropped.
pub struct FinalityWaiter {
    set: Arc<Mutex<PendingSet>>,
    id: TransactionId,
    number: u64,
    receiver: oneshot::Receiver<Receipt>,
}

impl FinalityWaiter {
    /// Registers a waiter. Returns `None` if there are too many.
    pub(super) fn register(set: &Arc<Mutex<PendingSet>>, id: TransactionId) -> Option<Self> {
        let (number, receiver) = lock(set).add_waiter(id)?;
        Some(Self { set: set.clone(), id, number, receiver })
    }

    /// The receipt, when the transaction is finalized; `None` if the node stops first.
    pub async fn receipt(&mut self) -> Option<Receipt> {
        (&mut self.receiver).await.ok()
    }
}

impl Drop for FinalityWaiter {
    fn drop(&mut self) {
        lock(&self.set).remove_waiter(self.id, self.number);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use bizra_transaction::TraceId;

    fn id(number: u8) -> TransactionId {
        TransactionId([number; 32])
    }

    #[test]
    fn expired_and_timed_out_transactions_are_dropped() {
        let mut set = PendingSet::default();
        let sender = Address([1; 32]);
        let validated = |number: u8, expiry_height| Validated {
            id: id(number),
            sender,
            nonce: number.into(),
            fee: 0,
            cost: Some(0),
            expiry_height,
        };
        set.insert(&validated(1, 10), None);
        set.insert(&validated(2, 20), None);
        let now = Instant::now();
        assert_eq!(set.release(9, now), 0);
        assert_eq!(set.release(10, now), 1);
        assert!(!set.contains(&id(1)) && set.contains(&id(2)) && set.senders().has_pending(&sender));
        assert_eq!(set.release(10, now + PENDING_TIME_MAX * 2), 1);
        assert!(!set.senders().has_pending(&sender));
    }

    #[tokio::test]
    async fn waiters_get_the_receipt_and_leave_nothing_behind() {
        let set = Arc::new(Mutex::new(PendingSet::default()));
        let mut waiter = FinalityWaiter::register(&set, id(1)).unwrap();
        drop(FinalityWaiter::register(&set, id(2)));
        let receipt = Receipt { id: id(1), height: 1, index: 0, failure: None, trace: TraceId::default() };
        lock(&set).resolve(&receipt, true, Instant::now(), &mut Notices::default());
        assert_eq!(waiter.receipt().await, Some(receipt));
        drop(waiter);
        assert!(lock(&set).waiters.is_empty() && lock(&set).waiting == 0);
    }
}
