//! Transactions that were admitted here and are not finalised yet, and whoever waits for a receipt.

use std::collections::BTreeMap;
use std::collections::hash_map::Entry;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use ahash::HashMap;
use bizra_transaction::{Address, TraceId, TransactionId};
use bytes::Bytes;
use smallvec::SmallVec;
use tokio::sync::oneshot;

use super::admission::{Rejection, Sound};
use super::backlog::Backlog;
use super::events::{EventSink, Naming};
use super::senders::Senders;
use crate::state::{Receipt, Skip, Skipped};

/// Most requests waiting for a receipt at a time. Bounds memory against clients that only wait.
const WAITERS_MAX: usize = 65_536;

/// How long an admitted transaction is remembered without being finalised.
const PENDING_TIME_MAX: Duration = Duration::from_mins(2);

struct Pending {
    sender: Address,
    nonce: u64,
    expiry_height: u64,
    since: Instant,
    /// Streams that submitted it.
    sinks: SmallVec<[EventSink; 1]>,
}

/// See the module.
pub(super) struct PendingSet {
    entries: HashMap<TransactionId, Pending>,
    /// Those that a block has skipped because their turn had not come, by sender and nonce.
    early: BTreeMap<(Address, u64), (TraceId, Bytes)>,
    backlog: Backlog,
    senders: Senders,
    waiters: HashMap<TransactionId, Vec<(u64, oneshot::Sender<Receipt>)>>,
    waiting: usize,
    next_waiter: u64,
}

/// Events grouped by stream, to be sent when the lock is free.
pub(super) type Notices = HashMap<u64, (EventSink, Vec<(u64, Receipt)>)>;

/// Locks the set. A panic of another holder leaves it usable: every change is complete in itself.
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
    /// Whether as many wait as will be final in a moment.
    pub(super) fn is_full(&mut self, now: Instant) -> bool {
        self.entries.len() >= self.backlog.limit(now)
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn contains(&self, id: &TransactionId) -> bool {
        self.entries.contains_key(id)
    }

    /// What is under way of each sender.
    pub(super) fn senders(&self) -> &Senders {
        &self.senders
    }

    /// Adds a transaction whose turn it is.
    pub(super) fn insert(&mut self, sound: &Sound, sink: Option<&EventSink>) {
        let Sound { id, sender, nonce, fee, expiry_height, .. } = *sound;
        let sinks = sink.cloned().into_iter().collect();
        self.entries.insert(id, Pending { sender, nonce, expiry_height, since: Instant::now(), sinks });
        self.senders.insert(sender, nonce, fee);
    }

    /// Somebody has submitted a pending transaction: a stream hears of its end, once.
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

    /// Takes note of what a block has skipped. What comes too early keeps its place and leaves again; of what cannot be paid its
    /// streams hear; what has expired [`Self::release`] gives up, and what is known has a receipt.
    pub(super) fn skip(&mut self, skipped: &Skipped) {
        let Some(pending) = self.entries.get(&skipped.id) else { return };
        match skipped.reason {
            Skip::Early | Skip::Used => {
                self.early.insert((pending.sender, pending.nonce), (skipped.trace, skipped.bytes.clone()));
            }
            Skip::Unpaid | Skip::Stranger => {
                self.give_up(&skipped.id, &Rejection::InsufficientBalance { balance: 0 });
            }
            Skip::Known | Skip::Expired => {}
        }
    }

    /// True if anything waits that was skipped.
    pub(super) fn has_early(&self) -> bool {
        !self.early.is_empty()
    }

    /// The senders of what was skipped.
    pub(super) fn early_senders(&self) -> Vec<Address> {
        let mut senders: Vec<_> = self.early.keys().map(|(sender, _)| *sender).collect();
        senders.dedup();
        senders
    }

    /// Takes what was skipped of a sender and has its turn now, in the order of the nonces, and gives up whose nonce was used.
    pub(super) fn take_due(&mut self, sender: &Address, account_nonce: u64) -> Vec<(TraceId, Bytes)> {
        let used: Vec<_> = self
            .early
            .range((*sender, 0)..(*sender, account_nonce))
            .map(|(_, (_, bytes))| TransactionId::of(bytes))
            .collect();
        for id in used {
            self.give_up(&id, &Rejection::NonceTooLow { expected: account_nonce });
        }
        (account_nonce..).map_while(|nonce| self.early.remove(&(*sender, nonce))).collect()
    }

    /// Takes note of a final receipt: wakes who waits, and adds it to the notices of its stream. Returns how long it took since the
    /// transaction was admitted here.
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
            self.backlog.finalised(now);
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
                // Who stopped waiting needs no answer.
                let _ = waiter.send(*receipt);
            }
        }
        took
    }

    /// Gives up what can no longer be applied, or was not finalised in time. Returns how many, and tells their streams.
    pub(super) fn release(&mut self, finalized_height: u64, now: Instant) -> u64 {
        let give_up = |pending: &Pending| {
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
            .filter_map(|(id, pending)| give_up(pending).map(|rejection| (*id, rejection)))
            .collect();
        self.senders.tidy();
        lost.into_iter().filter(|(id, rejection)| self.give_up(id, rejection)).count() as u64
    }

    /// Forgets a pending transaction and tells its streams why; false if it is none.
    pub(super) fn give_up(&mut self, id: &TransactionId, rejection: &Rejection) -> bool {
        let Some(pending) = self.remove(id, false) else { return false };
        for sink in pending.sinks {
            sink.give_up(*id, rejection.clone());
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

/// Waits for the receipt of one transaction, wherever it was submitted. Leaves nothing behind when dropped.
pub struct FinalityWaiter {
    set: Arc<Mutex<PendingSet>>,
    id: TransactionId,
    number: u64,
    receiver: oneshot::Receiver<Receipt>,
}

impl FinalityWaiter {
    /// Registers; `None` if too many wait already.
    pub(super) fn register(set: &Arc<Mutex<PendingSet>>, id: TransactionId) -> Option<Self> {
        let (number, receiver) = lock(set).add_waiter(id)?;
        Some(Self { set: set.clone(), id, number, receiver })
    }

    /// The receipt, when the transaction is finalised; `None` if the node stops first.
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
    fn what_can_no_longer_be_applied_is_given_up() {
        let mut set = PendingSet::default();
        let sender = Address([1; 32]);
        let sound = |number: u8, expiry_height| Sound {
            id: id(number),
            sender,
            nonce: number.into(),
            fee: 0,
            cost: Some(0),
            expiry_height,
        };
        set.insert(&sound(1, 10), None);
        set.insert(&sound(2, 20), None);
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
