//! Tracks locally admitted transactions until they are finalized, and the clients that wait for receipts.
//!
//! A transaction enters the [`PendingSet`] when it is admitted, and leaves when it is finalized or rejected. A
//! [`FinalityWaiter`] waits for one receipt, whether or not the transaction was submitted to this node.

use std::collections::BTreeMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ahash::HashMap;
use bizra_transaction::{Address, TransactionId};
use parking_lot::Mutex;
use smallvec::SmallVec;
use tokio::sync::{oneshot, watch};

use super::admission::Validated;
use super::backlog::{Backlog, Occupancy, PerRoute};
use super::events::{EventSink, Naming};
use super::outflow::{Condition, Outflow};
use super::queue::FairQueue;
use super::rejection::Rejection;
use super::relaying::Outgoing;
use super::senders::Senders;
use crate::state::{Receipt, Skip, Skipped};
use crate::util::shutdown::unless_stopped;

/// Maximum concurrent requests that wait for a receipt. Bounds the memory used by clients that only wait.
const WAITERS_MAX: usize = 65_536;

/// How long an admitted transaction is tracked without being finalized.
const PENDING_TIME_MAX: Duration = Duration::from_mins(2);

/// Maximum parked transactions per sender. They also count against the sender's share.
const PARKED_PER_SENDER_MAX: usize = 4_096;

/// Senders with little recent load may fill the window up to this multiple of its size; see [`FairQueue::take`].
const LIGHT_WINDOW_FACTOR: usize = 2;

struct Pending {
    validated: Validated,
    since: Instant,
    /// True while consensus or a validator holds it. Otherwise, it is queued or parked.
    in_window: bool,
    /// True if its sender had no other pending transaction when it was admitted.
    is_first: bool,
    /// Streams that submitted it.
    sinks: SmallVec<EventSink, 1>,
}

impl Pending {
    /// True if it has expired, or has been pending for too long.
    fn is_over(&self, finalized_height: u64, now: Instant) -> bool {
        self.validated.expiry_height <= finalized_height || now.saturating_duration_since(self.since) > PENDING_TIME_MAX
    }
}

/// The reason to compare a pending transaction with the ledger. It applies if the transaction is still open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Doubt {
    /// An open transaction stays pending.
    Keep,
    /// An open transaction is dropped with this rejection.
    Drop(Rejection),
    /// A block skipped it, and this node does not propose it again.
    Skipped(Skip),
}

/// The pending transactions and the receipt waiters.
pub(super) struct PendingSet {
    entries: HashMap<TransactionId, Pending>,
    /// The weight of all entries.
    weight: usize,
    /// The weight of the entries in the window.
    in_window: usize,
    /// The weight of the entries that are [`Pending::is_first`].
    first_weight: PerRoute<usize>,
    /// The last transaction that entered an empty window, and the size of that window. Its time to finality measures
    /// the latency of an idle network.
    probe: Option<(TransactionId, usize)>,
    queue: FairQueue,
    pub(super) outflow: Outflow,
    /// Transactions that a block skipped as too early, by sender and nonce.
    parked: HashMap<Address, BTreeMap<u64, Outgoing>>,
    doubts: Vec<(TransactionId, Doubt)>,
    backlog: Backlog,
    senders: Senders,
    waiters: HashMap<TransactionId, Vec<(u64, oneshot::Sender<Receipt>)>>,
    waiting: usize,
    next_waiter: u64,
}

/// Events grouped by stream, to be sent after the lock is released.
pub(super) type Notices = HashMap<u64, (EventSink, Vec<(u64, Receipt)>)>;

impl Default for PendingSet {
    fn default() -> Self {
        Self {
            entries: HashMap::default(),
            weight: 0,
            in_window: 0,
            first_weight: PerRoute::default(),
            probe: None,
            queue: FairQueue::default(),
            outflow: Outflow::default(),
            parked: HashMap::default(),
            doubts: Vec::new(),
            backlog: Backlog::new(Instant::now()),
            senders: Senders::default(),
            waiters: HashMap::default(),
            waiting: 0,
            next_waiter: 0,
        }
    }
}

impl PendingSet {
    /// The occupancy for each route.
    pub(super) fn occupancy(&mut self, now: Instant) -> PerRoute<Occupancy> {
        let limit = self.backlog.limit(now);
        let first_weight_limit = self.backlog.first_weight_limit(now);
        let pending = self.weight;
        let senders = self.senders.active();
        let occupancy = |first_weight| Occupancy { pending, senders, limit, first_weight, first_weight_limit };
        PerRoute { direct: occupancy(self.first_weight.direct), relayed: occupancy(self.first_weight.relayed) }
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

    /// Adds a transaction whose nonce is next, and which the caller sends on.
    pub(super) fn insert(&mut self, validated: Validated, sink: Option<&EventSink>, now: Instant) {
        let Validated { id, sender, nonce, fee, weight, .. } = validated;
        let sinks = sink.cloned().into_iter().collect();
        let is_first = self.senders.weight_of(&sender) == 0;
        self.entries.insert(id, Pending { validated, since: now, in_window: true, is_first, sinks });
        self.senders.insert(sender, nonce, id, fee, weight);

        if self.in_window == 0 && self.queue.is_empty() {
            self.probe = Some((id, self.backlog.window(now)));
        }

        if is_first {
            self.first_weight[validated.route] += weight;
        }
        self.weight += weight;
        self.in_window += weight;
    }

    /// Adds a transaction whose nonce is next. Returns it if consensus may have it now, and queues it otherwise.
    pub(super) fn admit(
        &mut self,
        validated: Validated,
        outgoing: Outgoing,
        sink: Option<&EventSink>,
        now: Instant,
    ) -> Option<Outgoing> {
        self.insert(validated, sink, now);
        let is_unconditional = self.outflow.condition(&validated.sender) == Some(Condition::None);
        let must_wait = !is_unconditional || !self.queue.is_empty() || self.in_window > self.backlog.window(now);
        if must_wait {
            self.set_in_window(&validated.id, false);
            self.queue.push(outgoing);
            return None;
        }

        self.queue.charge(validated.sender, validated.weight);
        self.outflow.guard.note_sent(validated.sender);
        Some(outgoing)
    }

    /// Takes the queued transactions that fit into the window. Unless the node `relays`, they count as in flight, and
    /// the caller must [withdraw](Self::withdraw) those whose condition fails.
    pub(super) fn dequeue(&mut self, now: Instant, relays: bool) -> Vec<(Outgoing, Condition)> {
        let window = self.backlog.window(now);
        let room = window.saturating_sub(self.in_window);
        let light_room = (window * LIGHT_WINDOW_FACTOR).saturating_sub(self.in_window);

        let taken = self.queue.take(room, light_room, |sender| {
            if relays {
                return Some(Condition::None);
            }
            self.outflow.condition(&sender).inspect(|_| self.outflow.guard.note_sent(sender))
        });
        for (outgoing, _) in &taken {
            self.set_in_window(&outgoing.id, true);
        }
        taken
    }

    /// Handles a dequeued transaction that may not enter a batch. One that is too early is parked, and any other is
    /// compared with the ledger.
    pub(super) fn withdraw(&mut self, outgoing: Outgoing, rejection: Rejection) {
        self.outflow.guard.note_lost(outgoing.sender);
        match rejection {
            Rejection::NonceTooHigh { .. } => self.park(outgoing),
            rejection => self.doubt(outgoing.id, Doubt::Drop(rejection)),
        }
    }

    fn set_in_window(&mut self, id: &TransactionId, in_window: bool) {
        let Some(pending) = self.entries.get_mut(id) else { return };
        match (pending.in_window, in_window) {
            (false, true) => self.in_window += pending.validated.weight,
            (true, false) => self.in_window -= pending.validated.weight,
            (false, false) | (true, true) => {}
        }
        pending.in_window = in_window;
    }

    /// True if a new block gives the admission thread something to do.
    pub(super) fn awaits_block(&self) -> bool {
        !self.queue.is_empty() || !self.parked.is_empty() || !self.doubts.is_empty()
    }

    /// Handles the resubmission of a pending transaction. Each stream is notified of its outcome once.
    pub(super) fn join(&mut self, id: &TransactionId, sink: Option<&EventSink>) -> Result<(), Rejection> {
        let Some((pending, sink)) = self.entries.get_mut(id).zip(sink) else { return Ok(()) };
        // Each resent batch adds a sink, so they would accumulate while the chain stalls.
        pending.sinks.retain(|known| !known.is_closed());
        match pending.sinks.iter().find(|known| known.stream == sink.stream) {
            None => pending.sinks.push(sink.clone()),
            Some(first) if sink.naming == Naming::ByNumber => return Err(Rejection::Repeated { number: first.number }),
            Some(_) => {}
        }
        Ok(())
    }

    fn remove(&mut self, id: &TransactionId, nonce_used: bool) -> Option<Pending> {
        let pending = self.entries.remove(id)?;
        let Validated { sender, nonce, weight, .. } = pending.validated;
        self.weight -= weight;
        if pending.is_first {
            self.first_weight[pending.validated.route] -= weight;
        }
        self.senders.remove(&sender, nonce, nonce_used);

        if pending.in_window {
            self.in_window -= weight;
        } else {
            self.queue.remove(&sender, nonce);
            self.remove_parked(&sender, nonce);
        }
        Some(pending)
    }

    fn remove_parked(&mut self, sender: &Address, nonce: u64) {
        let Some(parked) = self.parked.get_mut(sender) else { return };
        if parked.remove(&nonce).is_some() && parked.is_empty() {
            self.parked.remove(sender);
        }
    }

    /// Handles a transaction that a block skipped. One that was too early is parked until its nonce is next. Any other
    /// is compared with the ledger.
    pub(super) fn skip(&mut self, &Skipped { id, reason, trace, ref bytes, .. }: &Skipped) {
        let Some(pending) = self.entries.get(&id) else { return };
        let Validated { sender, nonce, .. } = pending.validated;
        if reason != Skip::Early {
            self.doubt(id, Doubt::Skipped(reason));
            return;
        }
        if !pending.in_window {
            // Another validator ordered a copy.
            return;
        }

        self.park(Outgoing { id, sender, nonce, trace, bytes: bytes.clone() });
    }

    /// Keeps a transaction in the window aside until its nonce is next, unless it has a receipt by now.
    fn park(&mut self, outgoing: Outgoing) {
        if !self.contains(&outgoing.id) {
            return;
        }

        self.set_in_window(&outgoing.id, false);
        let parked = self.parked.entry(outgoing.sender).or_default();
        parked.insert(outgoing.nonce, outgoing);
        if parked.len() > PARKED_PER_SENDER_MAX
            && let Some((_, last)) = parked.pop_last()
        {
            self.doubt(last.id, Doubt::Drop(Rejection::Busy));
        }
    }

    /// The senders of the parked transactions.
    pub(super) fn parked_senders(&self) -> Vec<Address> {
        self.parked.keys().copied().collect()
    }

    /// Queues a sender's parked transactions that are now executable, and doubts those that cannot become so. A node
    /// that relays queues nothing, because the validator that admitted a transaction proposes it again.
    pub(super) fn unpark(&mut self, sender: &Address, account_nonce: u64, relays: bool) {
        let Some(mut parked) = self.parked.remove(sender) else { return };
        let expected = self.senders.next(sender, account_nonce);

        // This leaves in `parked` the transactions whose nonce is used.
        let behind_gap = parked.split_off(&expected);
        let mut open = parked.split_off(&account_nonce);
        for outgoing in parked.values().chain(behind_gap.values()) {
            self.doubt(outgoing.id, Doubt::Drop(Rejection::NonceTooHigh { expected }));
        }

        for outgoing in (account_nonce..).map_while(|nonce| open.remove(&nonce)) {
            if relays {
                self.set_in_window(&outgoing.id, true);
            } else {
                self.queue.push(outgoing);
            }
        }
        if !open.is_empty() {
            self.parked.insert(*sender, open);
        }
    }

    /// Marks a transaction for comparison with the ledger.
    pub(super) fn doubt(&mut self, id: TransactionId, doubt: Doubt) {
        self.doubts.push((id, doubt));
    }

    /// Takes the marked transactions that are still pending. Higher nonces come first, so that each transaction gets
    /// its own rejection: dropping a transaction also drops its sender's later ones.
    pub(super) fn take_doubts(&mut self) -> Vec<(Validated, Doubt)> {
        let pending = |(id, doubt)| Some((self.entries.get(&id)?.validated, doubt));
        let mut doubts: Vec<_> = std::mem::take(&mut self.doubts).into_iter().filter_map(pending).collect();
        doubts.sort_by_key(|(validated, _)| std::cmp::Reverse(validated.nonce));
        doubts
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
        if let Some(took) = took
            && let Some((probe, window)) = self.probe
            && probe == receipt.id
        {
            self.backlog.record_idle_latency(took, window);
        }

        if let Some(pending) = pending {
            self.backlog.record_finalized(pending.validated.weight, now);
            for sink in pending.sinks {
                let numbered = (sink.number, *receipt);
                let (_, receipts) = notices.entry(sink.stream).or_insert_with(|| (sink, Vec::new()));
                receipts.push(numbered);
            }
        }

        self.wake_waiters(receipt);
        took
    }

    fn wake_waiters(&mut self, receipt: &Receipt) {
        // Most receipts have no waiter, and this check saves hashing their IDs.
        if self.waiters.is_empty() {
            return;
        }

        let Some(waiters) = self.waiters.remove(&receipt.id) else { return };
        self.waiting -= waiters.len();
        for (_, waiter) in waiters {
            // The waiter may have been dropped.
            let _ = waiter.send(*receipt);
        }
    }

    /// Doubts the expired and timed-out transactions, and returns their number. Call it once per second.
    pub(super) fn sweep(&mut self, finalized_height: u64, now: Instant) -> u64 {
        let before = self.doubts.len();
        let over = self.entries.iter().filter(|(_, pending)| pending.is_over(finalized_height, now));
        self.doubts.extend(over.map(|(id, _)| (*id, Doubt::Drop(Rejection::TimedOut))));

        self.senders.evict_idle();
        self.queue.decay();
        (self.doubts.len() - before) as u64
    }

    /// Drops a pending transaction and reports the reason to its streams. Unless its nonce is used, the sender's later
    /// transactions could only wait for it, so they are dropped too. Returns all that were dropped.
    pub(super) fn reject(
        &mut self,
        id: TransactionId,
        rejection: Rejection,
        nonce_used: bool,
    ) -> Vec<(TransactionId, Rejection)> {
        let Some(Validated { sender, nonce, .. }) = self.entries.get(&id).map(|pending| pending.validated) else {
            return Vec::new();
        };
        let ids = if nonce_used { Vec::new() } else { self.senders.ids_from(&sender, nonce) };
        // The first of these is the transaction itself.
        let later = ids.into_iter().skip(1).map(|id| (id, Rejection::NonceTooHigh { expected: nonce }));
        let dropped: Vec<_> = std::iter::once((id, rejection)).chain(later).collect();

        for (id, rejection) in &dropped {
            for sink in self.remove(id, nonce_used).into_iter().flat_map(|pending| pending.sinks) {
                sink.reject(*id, rejection.clone());
            }
        }
        dropped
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
    closed: watch::Receiver<bool>,
}

impl FinalityWaiter {
    /// Registers a waiter. Returns `None` if there are too many.
    pub(super) fn register(
        set: &Arc<Mutex<PendingSet>>,
        id: TransactionId,
        closed: watch::Receiver<bool>,
    ) -> Option<Self> {
        let (number, receiver) = set.lock().add_waiter(id)?;
        Some(Self { set: set.clone(), id, number, receiver, closed })
    }

    /// The receipt, when the transaction is finalized; `None` if the node stops first.
    pub async fn receipt(&mut self) -> Option<Receipt> {
        unless_stopped(&self.closed, &mut self.receiver).await?.ok()
    }
}

impl Drop for FinalityWaiter {
    fn drop(&mut self) {
        self.set.lock().remove_waiter(self.id, self.number);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::mempool::backlog::Route;
    use bizra_transaction::TraceId;

    fn id(number: u8) -> TransactionId {
        TransactionId([number; 32])
    }

    const SENDER: Address = Address([1; 32]);

    fn validated(nonce: u64, expiry_height: u64) -> Validated {
        let id = TransactionId::of(&nonce.to_be_bytes());
        Validated {
            id,
            sender: SENDER,
            nonce,
            fee: 0,
            weight: 1,
            cost: Some(0),
            expiry_height,
            checked_at: 0,
            route: Route::Direct,
        }
    }

    fn doubted(set: &mut PendingSet) -> Vec<u64> {
        set.take_doubts().iter().map(|(validated, _)| validated.nonce).collect()
    }

    fn park(set: &mut PendingSet, nonce: u64) {
        let (id, trace) = (validated(nonce, 9).id, TraceId::default());
        set.skip(&Skipped { position: 0, id, reason: Skip::Early, trace, bytes: bytes::Bytes::new() });
    }

    #[test]
    fn expired_and_timed_out_transactions_are_doubted() {
        let (mut set, now) = (PendingSet::default(), Instant::now());
        set.insert(validated(0, 20), None, now);
        set.insert(validated(1, 10), None, now);
        assert_eq!(set.sweep(9, now), 0);
        assert_eq!((set.sweep(10, now), doubted(&mut set)), (1, vec![1]));
        assert_eq!((set.sweep(0, now + PENDING_TIME_MAX * 2), doubted(&mut set)), (2, vec![1, 0]));
    }

    #[test]
    fn parked_transactions_are_limited_per_sender_and_never_wait_behind_a_gap() {
        let (mut set, now, last) = (PendingSet::default(), Instant::now(), PARKED_PER_SENDER_MAX as u64 + 1);
        (0..=last).for_each(|nonce| set.insert(validated(nonce, 9), None, now));
        (1..=last).for_each(|nonce| park(&mut set, nonce));
        set.unpark(&SENDER, 0, false);
        assert_eq!((doubted(&mut set), set.in_window), (vec![last], 1));
        // Under protocol version 2, a failure leaves its nonce unused.
        set.remove(&validated(0, 9).id, false);
        set.unpark(&SENDER, 0, false);
        assert_eq!(doubted(&mut set).len(), PARKED_PER_SENDER_MAX);
    }

    #[tokio::test]
    async fn waiters_get_the_receipt_and_leave_nothing_behind() {
        let set = Arc::new(Mutex::new(PendingSet::default()));
        let closed = watch::Sender::new(false);
        let mut waiter = FinalityWaiter::register(&set, id(1), closed.subscribe()).unwrap();
        drop(FinalityWaiter::register(&set, id(2), closed.subscribe()));
        let receipt =
            Receipt { id: id(1), height: 1, index: 0, failure: None, failed_action: None, trace: TraceId::default() };
        set.lock().resolve(&receipt, true, Instant::now(), &mut Notices::default());
        assert_eq!(waiter.receipt().await, Some(receipt));
        drop(waiter);
        assert!(set.lock().waiters.is_empty() && set.lock().waiting == 0);
    }
}
