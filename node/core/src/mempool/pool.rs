//! The mempool handle. The `api` module uses it to submit and wait, and the node uses it to report finalized blocks.
//!
//! [`TransactionPool`] does not admit transactions itself. It sends each [`Input`] to the admission thread, and the
//! results return through channels. [`Shared`] is the state that both sides use. Once the pool is closed, waiting calls
//! end with [`PoolClosed`].

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, mpsc as thread_mpsc};
use std::thread::JoinHandle;
use std::time::Instant;

use bizra_ledger::{Entry, Payload};
use bizra_simplex::Protocol;
use bizra_transaction::{Address, AnyTransaction, ChainId, FORMAT_2_MAX_BYTES, TraceId, TransactionId};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Semaphore, mpsc, oneshot, watch};

use super::admission::{Admission, VoteDomains};
use super::batcher::{Batcher, PackedBatch};
use super::events::{EventSink, Naming, StreamEvent, StreamEvents, UNREAD_EVENTS_TOTAL_MAX, event_channel};
use super::intake::{Origin, Permit, REQUESTS_TRANSACTIONS_MAX};
use super::key_cache::KeyCache;
use super::metrics::TransactionMetrics;
use super::outflow::{self, OwnExecution};
use super::pending::{FinalityWaiter, Notices, PendingSet};
use super::rejection::Rejection;
use super::relaying::{Answer, Outgoing, Role};
use super::replies::Reply;
use crate::state::{BlockOutcome, LedgerReader};
use crate::storage::StorageError;
use crate::supervision;
use crate::util::shares::{Client, Shares};
use crate::util::shutdown::unless_stopped;

/// Maximum transactions per request.
pub const REQUEST_TRANSACTIONS_MAX: usize = 1_024;

/// Maximum transactions that streams queue for admission, at most 2,000 bytes each. Beyond it, each stream can still
/// queue one request's worth, and then waits.
const QUEUED_TRANSACTIONS_MAX: usize = 16_384;

/// The pool has stopped, or the stream's event receiver is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the node is stopping, or the stream is closed")]
pub struct PoolClosed;

/// Transactions submitted together.
pub(super) struct Request {
    pub(super) transactions: Vec<Bytes>,
    pub(super) trace: TraceId,
    pub(super) reply: Reply,
    pub(super) origin: Origin,
    /// Released when the transactions are checked.
    pub(super) permit: Option<Permit>,
}

/// An input of the admission thread.
pub(super) enum Input {
    Request(Request),
    /// Validators' results for relayed transactions.
    Answers(Vec<Answer>),
    /// A block was finalized that queued, parked or skipped transactions wait for.
    Block,
}

/// What the handle and the admission thread share.
pub(super) struct Shared {
    pub(super) chain: ChainId,
    pub(super) domains: VoteDomains,
    pub(super) ledger: LedgerReader,
    pub(super) metrics: TransactionMetrics,
    pub(super) pending: Arc<Mutex<PendingSet>>,
    pub(super) finalized_height: watch::Sender<u64>,
    /// True once the node is stopping.
    is_closed: watch::Sender<bool>,
    role: watch::Receiver<Role>,
    pub(super) protocol: watch::Receiver<Protocol>,
    pub(super) is_volume_low: AtomicBool,
    /// True while the allowance of this validator's owner is negative.
    is_overdrawn: AtomicBool,
    is_short_of_space: AtomicBool,
    pub(super) is_aligned: AtomicBool,
    /// Channel to the relay, which forwards to validators.
    pub(super) relay: mpsc::UnboundedSender<Vec<Outgoing>>,
}

impl Shared {
    /// What the node does with admitted transactions. Its peers refuse its batches while it is overdrawn (D10).
    pub(super) fn role(&self) -> Role {
        match *self.role.borrow() {
            Role::Orders if self.is_overdrawn.load(Ordering::Relaxed) => Role::Relays,
            role => role,
        }
    }
}

/// Dependencies of the pool.
pub struct PoolSetup {
    /// The chain that transactions must name.
    pub chain: ChainId,
    /// The domains in which reported votes must be signed.
    pub domains: VoteDomains,
    /// The state against which transactions are checked.
    pub ledger: LedgerReader,
    /// The decompressed keys of senders.
    pub keys: Arc<KeyCache>,
    /// Follows what the node does with admitted transactions.
    pub role: watch::Receiver<Role>,
    /// Follows the protocol version of the current epoch.
    pub protocol: watch::Receiver<Protocol>,
    /// Metrics.
    pub metrics: TransactionMetrics,
    /// Channel to consensus.
    pub consensus: mpsc::Sender<PackedBatch>,
    /// Channel to the relay, which forwards to validators. It is bounded by the limit on pending transactions.
    pub relay: mpsc::UnboundedSender<Vec<Outgoing>>,
}

/// Admits transactions and reports their finality. Cheap to clone. The admission thread exits with the last clone.
#[derive(Clone)]
pub struct TransactionPool {
    shared: Arc<Shared>,
    admission: Arc<AdmissionThread>,
    capacity: Arc<Semaphore>,
    next_origin: Arc<AtomicU64>,
    /// The waiting transactions of unary requests.
    requested: Shares,
    unread: Shares,
    /// The client whose shares this handle uses.
    client: Option<Client>,
}

/// Handle to the admission thread. The last pool handle joins the thread because it holds the database, and a process
/// that exits while a thread is still closing RocksDB crashes during cleanup.
struct AdmissionThread {
    inputs: Option<thread_mpsc::Sender<Input>>,
    thread: Option<JoinHandle<()>>,
}

impl AdmissionThread {
    fn start(batcher: Batcher) -> std::io::Result<Self> {
        let (inputs, receiver) = thread_mpsc::channel();
        let thread = supervision::permanent_thread("admission", move || batcher.run(&receiver))?;
        Ok(Self { inputs: Some(inputs), thread: Some(thread) })
    }

    fn send(&self, input: Input) -> Result<(), PoolClosed> {
        self.inputs.as_ref().ok_or(PoolClosed)?.send(input).map_err(|_| PoolClosed)
    }
}

impl Drop for AdmissionThread {
    fn drop(&mut self) {
        // Without senders, the thread exits after its current round.
        drop(self.inputs.take());
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!("the admission thread panicked");
        }
    }
}

impl TransactionPool {
    /// Starts the admission thread. While the node's role is to relay, a transaction that passes the local checks is
    /// admitted once [`Self::on_answers`] confirms it.
    pub fn start(setup: PoolSetup) -> Result<Self, StorageError> {
        let PoolSetup { chain, domains, ledger, keys, role, protocol, metrics, consensus, relay } = setup;

        let finalized_height = watch::Sender::new(ledger.totals()?.height);
        let pending = Arc::new(Mutex::new(PendingSet::default()));
        let shared = Arc::new(Shared {
            chain,
            domains,
            ledger,
            metrics,
            pending,
            finalized_height,
            is_closed: watch::Sender::new(false),
            role,
            protocol,
            is_volume_low: AtomicBool::new(false),
            is_overdrawn: AtomicBool::new(false),
            is_short_of_space: AtomicBool::new(false),
            is_aligned: AtomicBool::new(false),
            relay,
        });

        let thread = AdmissionThread::start(Batcher::new(shared.clone(), consensus, keys))
            .map_err(|error| StorageError::Failed(format!("cannot start the admission thread: {error}")))?;
        let admission = Arc::new(thread);

        Ok(Self {
            shared,
            admission,
            capacity: Arc::new(Semaphore::new(QUEUED_TRANSACTIONS_MAX)),
            next_origin: Arc::default(),
            requested: Shares::new(REQUESTS_TRANSACTIONS_MAX),
            unread: Shares::new(UNREAD_EVENTS_TOTAL_MAX),
            client: None,
        })
    }

    /// While set, new transactions are rejected with [`Rejection::VolumeLow`], except for the operations and ballots of
    /// members' and approved owners.
    pub fn set_volume_low(&self, is_low: bool) {
        self.shared.is_volume_low.store(is_low, Ordering::Relaxed);
    }

    /// While set, the validators with free space are no quorum, and each owner may send only a few transactions (D10).
    /// The volume must also be set low.
    pub fn set_short_of_space(&self, is_short: bool) {
        if self.shared.is_short_of_space.swap(is_short, Ordering::Relaxed) != is_short {
            self.shared.pending.lock().outflow.is_short_of_space = is_short;
        }
    }

    /// The last value of [`Self::set_short_of_space`].
    pub fn is_short_of_space(&self) -> bool {
        self.shared.is_short_of_space.load(Ordering::Relaxed)
    }

    /// While set, batches end at the ticks of the wall clock (T6).
    pub fn set_aligned(&self, is_aligned: bool) {
        self.shared.is_aligned.store(is_aligned, Ordering::Relaxed);
    }

    /// Returns a handle whose submissions count against a client's shares.
    pub(crate) fn for_client(&self, client: Option<Client>) -> Self {
        Self { client, ..self.clone() }
    }

    /// Submits at most [`REQUEST_TRANSACTIONS_MAX`] transactions and returns the results in the same order. A
    /// transaction gets `Busy` if its sender has used its share of the backlog for a second, or if the client has
    /// used its share of the queue.
    pub async fn submit(&self, transactions: Vec<Bytes>, trace: TraceId) -> Vec<Admission> {
        let (sender, receiver) = oneshot::channel();
        if let Err(rejection) = self.enqueue(transactions.clone(), trace, Reply::Once(sender)) {
            return self.refuse(&transactions, &rejection);
        }
        let admissions = unless_stopped(&self.closed(), receiver).await.and_then(Result::ok);
        admissions.unwrap_or_else(|| self.refuse(&transactions, &Rejection::Unavailable))
    }

    /// Like [`Self::submit`], but `sink` gets the results, and later the receipts and drops.
    pub(super) fn submit_to(&self, sink: &EventSink, transactions: &[Bytes], trace: TraceId) {
        if let Err(rejection) = self.enqueue(transactions.to_vec(), trace, Reply::Stream(sink.clone())) {
            self.refuse_to(sink, transactions, &rejection);
        }
    }

    fn role(&self) -> Role {
        if *self.shared.is_closed.borrow() { Role::Refuses } else { self.shared.role() }
    }

    /// Queues a unary request for admission.
    fn enqueue(&self, transactions: Vec<Bytes>, trace: TraceId, reply: Reply) -> Result<(), Rejection> {
        if self.role() == Role::Refuses {
            return Err(Rejection::Unavailable);
        }

        let share = self.client.map(|client| self.requested.take(client, places(&transactions)).ok_or(Rejection::Busy));
        let permit = Some(Box::new(share.transpose()?) as Permit);
        let origin = Origin::Request(self.next_origin.fetch_add(1, Ordering::Relaxed));
        let request = Request { transactions, trace, reply, origin, permit };
        self.admission.send(Input::Request(request)).map_err(|PoolClosed| Rejection::Unavailable)
    }

    /// Locks the pending transactions. A node that refuses submissions must not keep clients waiting for them.
    pub(super) fn pending_unless_refusing(&self) -> Option<MutexGuard<'_, PendingSet>> {
        (self.role() != Role::Refuses).then(|| self.shared.pending.lock())
    }

    pub(super) fn event_channel(&self, naming: Naming) -> (EventSink, StreamEvents) {
        let stream = self.next_origin.fetch_add(1, Ordering::Relaxed);
        event_channel(stream, naming, self.unread.clone(), self.client.unwrap_or(Client::INTERNAL))
    }

    fn refuse(&self, transactions: &[Bytes], rejection: &Rejection) -> Vec<Admission> {
        self.shared.metrics.rejected.with_label_values(&[rejection.reason()]).inc_by(transactions.len() as u64);
        transactions.iter().map(|bytes| Admission::refuse(bytes, rejection.clone())).collect()
    }

    /// Like [`Self::refuse`], but `sink` gets the results.
    fn refuse_to(&self, sink: &EventSink, transactions: &[Bytes], rejection: &Rejection) {
        let numbered = (sink.number..).zip(self.refuse(transactions, rejection));
        sink.send(StreamEvent::Admissions(numbered.collect()));
    }

    /// Opens a stream of submissions, under one trace id.
    pub fn stream(&self, trace: TraceId, naming: Naming) -> (StreamSubmitter, StreamEvents) {
        let (sink, events) = self.event_channel(naming);
        let origin = Origin::Stream(sink.stream);
        let reserve = Arc::new(Semaphore::new(REQUEST_TRANSACTIONS_MAX));
        (StreamSubmitter { pool: self.clone(), sink, trace, origin, reserve }, events)
    }

    /// Opens a stream for transactions that another node relays. They are not relayed again.
    pub fn relayed_stream(&self) -> (StreamSubmitter, StreamEvents) {
        let (submitter, events) = self.stream(TraceId::default(), Naming::ById);
        (StreamSubmitter { origin: Origin::Relay(submitter.sink.stream), ..submitter }, events)
    }

    /// Reports validators' results for relayed transactions.
    pub fn on_answers(&self, answers: Vec<Answer>) -> Result<(), PoolClosed> {
        self.admission.send(Input::Answers(answers))
    }

    /// Returns the ids that are finalized or dropped.
    pub fn not_pending(&self, mut ids: Vec<TransactionId>) -> Vec<TransactionId> {
        let pending = self.shared.pending.lock();
        ids.retain(|id| !pending.contains(id));
        ids
    }

    /// The lowest nonce, at or above the account's, that has no pending transaction on this node.
    pub fn next_nonce(&self, sender: &Address, account_nonce: u64) -> u64 {
        self.shared.pending.lock().senders().next(sender, account_nonce)
    }

    /// Counts the payload of an own batch that an earlier process has left unexecuted as in flight.
    pub fn on_resumed(&self, payload: &[u8]) {
        let Ok(payload) = Payload::parse(payload) else { return };
        let mut pending = self.shared.pending.lock();
        for sender in outflow::senders(payload) {
            pending.outflow.guard.note_sent(sender);
        }
    }

    /// Reports what a block has done with this validator's own batches, and its owner's allowance after that block. Call
    /// it once the block's effects can be read, and before [`Self::on_finalized`].
    pub fn on_own_executed(&self, own: OwnExecution, allowance: i64) {
        let mut pending = self.shared.pending.lock();
        pending.outflow.note_executed(own, allowance);
        self.shared.metrics.cautious.set(pending.outflow.guard.is_cautious().into());
        drop(pending);

        let is_overdrawn = allowance < 0;
        if is_overdrawn && !self.shared.is_overdrawn.load(Ordering::Relaxed) {
            tracing::warn!(allowance, "the owner's allowance is used up; relaying submissions to other validators");
        }
        self.shared.is_overdrawn.store(is_overdrawn, Ordering::Relaxed);
    }

    /// Relays a payload that consensus may no longer order, because the node's key left the validator set or its owner
    /// is overdrawn.
    pub fn on_returned(&self, payload: &[u8]) {
        let Ok(payload) = Payload::parse(payload) else { return };
        let outgoing: Vec<Outgoing> = payload.entries().filter_map(to_outgoing).collect();

        let mut pending = self.shared.pending.lock();
        for Outgoing { sender, .. } in &outgoing {
            pending.outflow.guard.note_lost(*sender);
        }
        drop(pending);

        // The receiver is gone if the node is stopping.
        let _ = self.shared.relay.send(outgoing);
    }

    /// Waits until the effects of the block at this height can be read.
    pub async fn wait_for_height(&self, height: u64) -> Result<(), PoolClosed> {
        let mut reached = self.shared.finalized_height.subscribe();
        // The wait itself never fails: `self` holds the sender.
        unless_stopped(&self.closed(), reached.wait_for(|reached| *reached >= height)).await.map(drop).ok_or(PoolClosed)
    }

    /// Waits for a transaction to be finalized, wherever it was submitted. To avoid a race, call this before looking up
    /// the receipt. Returns `None` if there are too many waiters.
    pub fn wait_for(&self, id: TransactionId) -> Option<FinalityWaiter> {
        FinalityWaiter::register(&self.shared.pending, id, self.closed())
    }

    /// Reports a durable block whose effects can be read. Call it for every block, in height order.
    pub fn on_finalized(&self, outcome: &BlockOutcome) {
        let shared = &self.shared;
        let mut notices = Notices::default();
        let mut pending = shared.pending.lock();
        let now = Instant::now();

        for receipt in outcome.receipts.iter() {
            let nonce_used = receipt.failure.is_none() || outcome.charges_failures;
            if let Some(took) = pending.resolve(receipt, nonce_used, now, &mut notices) {
                shared.metrics.finality_seconds.observe(took.as_secs_f64());
            }
        }
        for skipped in &outcome.skipped {
            pending.skip(skipped);
        }

        shared.metrics.set_pending(pending.len());
        // Set under the lock, so that the admission thread finds this block's parked transactions at this height.
        shared.finalized_height.send_replace(outcome.height.0);
        let wakes = pending.awaits_block();
        drop(pending);

        for (sink, receipts) in notices.into_values() {
            sink.send(StreamEvent::Receipts(receipts));
        }
        if wakes {
            // The thread is gone if the node is stopping.
            let _ = self.admission.send(Input::Block);
        }
    }

    /// Refuses further submissions and ends every wait for a result, a receipt or a height, so that clients move to
    /// another node instead of delaying the shutdown.
    pub fn close(&self) {
        self.shared.is_closed.send_replace(true);
    }

    /// Becomes true with [`Self::close`].
    pub(crate) fn closed(&self) -> watch::Receiver<bool> {
        self.shared.is_closed.subscribe()
    }
}

/// Returns the places that a submission takes in a queue. Its entries may be longer than any transaction.
fn places(entries: &[Bytes]) -> usize {
    let bytes: usize = entries.iter().map(Bytes::len).sum();
    entries.len().max(bytes / FORMAT_2_MAX_BYTES)
}

/// Copies a transaction out of a payload. Returns `None` if it cannot be decoded.
fn to_outgoing(entry: Entry<'_>) -> Option<Outgoing> {
    let AnyTransaction { sender, terms, .. } = AnyTransaction::decode_any(entry.transaction).ok()?;
    let bytes = Bytes::copy_from_slice(entry.transaction);
    Some(Outgoing { id: TransactionId::of(&bytes), sender, nonce: terms.nonce, trace: entry.trace, bytes })
}

/// Submits on behalf of one stream.
pub struct StreamSubmitter {
    pool: TransactionPool,
    /// The sink of the next transaction.
    sink: EventSink,
    trace: TraceId,
    origin: Origin,
    /// Queue capacity that no other stream can take.
    reserve: Arc<Semaphore>,
}

impl StreamSubmitter {
    /// Resolves when the stream's event receiver is closed.
    pub async fn closed(&self) {
        self.sink.closed().await;
    }

    /// Submits at most [`REQUEST_TRANSACTIONS_MAX`] transactions. Waits while the queue is full, which applies
    /// backpressure to the client. The results arrive as events, before any receipt of these transactions.
    pub async fn submit(&mut self, transactions: Vec<Bytes>) -> Result<(), PoolClosed> {
        self.submit_under(self.trace, transactions).await
    }

    /// Like [`Self::submit`], with a separate trace id.
    pub async fn submit_under(&mut self, trace: TraceId, transactions: Vec<Bytes>) -> Result<(), PoolClosed> {
        if self.sink.is_closed() {
            return Err(PoolClosed);
        }
        let next = self.sink.after(transactions.len());
        let sink = std::mem::replace(&mut self.sink, next);

        let rejection = match self.pool.role() {
            Role::Refuses => Some(Rejection::Unavailable),
            // A transaction is relayed only once.
            Role::Relays if matches!(self.origin, Origin::Relay(_)) => Some(Rejection::NotAValidator),
            Role::Relays | Role::Orders => None,
        };
        if let Some(rejection) = rejection {
            self.pool.refuse_to(&sink, &transactions, &rejection);
            return Ok(());
        }

        let count = places(&transactions).min(REQUEST_TRANSACTIONS_MAX) as u32;
        let permit = match self.pool.capacity.clone().try_acquire_many_owned(count) {
            Ok(permit) => permit,
            Err(_) => self.reserve.clone().acquire_many_owned(count).await.map_err(|_| PoolClosed)?,
        };
        let permit = Some(Box::new(permit) as Permit);
        let request = Request { transactions, trace, reply: Reply::Stream(sink), origin: self.origin, permit };
        self.pool.admission.send(Input::Request(request))
    }
}

#[cfg(test)]
#[path = "pool_tests.rs"]
mod tests;
