//! The admission thread. It collects submissions for a short window, admits them together and packs them into batches.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use bizra_driver::{BATCH_INTERVAL_MILLISECONDS, TICK_MILLISECONDS};
use bizra_ledger::PayloadBuilder;
use bytes::Bytes;
use tokio::sync::mpsc;

use super::admission::{Admission, Checks, Validated, Verdict};
use super::intake::{Intake, Item, ROUND_MAX, Selection};
use super::key_cache::KeyCache;
use super::outflow::Condition;
use super::pending::Doubt;
use super::pool::{Input, Request, Shared};
use super::rejection::Rejection;
use super::relaying::{Answer, Outgoing, Relayed, Role};
use super::replies::Replies;
use super::sequencer::{Round, Sequencer, Submission};
use super::settlement;
use super::signatures::SignatureChecker;
use crate::util::clock::now_milliseconds;

/// Batching window, measured from the first submission, unless a tick ends it (T6).
const COLLECT_TIME: Duration = Duration::from_millis(10);

/// Minimum average interval between batches, with a margin to the limit that peers enforce (D4). The batching window
/// does not ensure it, because a client can fill rounds with invalid transactions.
const BATCH_INTERVAL: Duration = Duration::from_millis(BATCH_INTERVAL_MILLISECONDS + 1);

/// How far batches may run ahead of [`BATCH_INTERVAL`], so that ordinary load never waits.
const BATCH_BURST: Duration = Duration::from_millis(100);

/// Retry interval for a batch that consensus had no capacity for.
const STALLED_RETRY: Duration = Duration::from_millis(5);

/// Maximum inputs that are read between two rounds.
const INPUTS_PER_ROUND_MAX: usize = 16_384;

/// Interval between scans for pending transactions to drop.
const RELEASE_INTERVAL: Duration = Duration::from_secs(1);

/// A payload of admitted, verified transactions for consensus to sign, disseminate and order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PackedBatch {
    /// Layout as in `Payload`; never empty, never larger than a batch may be.
    pub payload: Bytes,
}

/// The state of the admission thread.
pub(super) struct Batcher {
    shared: Arc<Shared>,
    outbound: mpsc::Sender<PackedBatch>,
    intake: Intake,
    sequencer: Sequencer,
    /// The height at which held and parked transactions were last reevaluated.
    sequenced_at: u64,
    replies: Replies,
    /// Admitted batches that consensus had no capacity for. The window limits their size.
    stalled: VecDeque<PackedBatch>,
    /// When the next batch would be due if all were [`BATCH_INTERVAL`] apart.
    batch_due: Instant,
    released_at: Instant,
    signatures: SignatureChecker,
}

impl Batcher {
    pub(super) fn new(shared: Arc<Shared>, outbound: mpsc::Sender<PackedBatch>, keys: Arc<KeyCache>) -> Self {
        let replies = Replies::new(shared.metrics.clone(), shared.ledger.clone());
        Self {
            shared,
            outbound,
            intake: Intake::default(),
            sequencer: Sequencer::default(),
            sequenced_at: 0,
            replies,
            stalled: VecDeque::new(),
            batch_due: Instant::now(),
            released_at: Instant::now(),
            signatures: SignatureChecker { keys },
        }
    }

    /// Runs until all handles of the pool are dropped.
    pub(super) fn run(mut self, inputs: &Receiver<Input>) {
        let mut has_checked = false;
        loop {
            // A round that left submissions behind is followed by the next one at once.
            if !has_checked || self.intake.is_empty() {
                match inputs.recv_timeout(self.timeout()) {
                    Ok(first) => self.collect(first, inputs),
                    Err(RecvTimeoutError::Timeout) => {}
                    Err(RecvTimeoutError::Disconnected) => return,
                }
            }

            let pause = self.batch_due.saturating_duration_since(Instant::now() + BATCH_BURST);
            std::thread::sleep(pause);
            for input in inputs.try_iter().take(INPUTS_PER_ROUND_MAX) {
                self.receive(input);
            }

            self.sweep();
            has_checked = self.admit();
            self.follow_chain();
            settlement::settle_doubts(&self.shared, &mut self.replies);
            self.replies.deliver();
            self.dequeue();
        }
    }

    /// Collects requests until the batching window ends or there are enough transactions for a round.
    fn collect(&mut self, first: Input, inputs: &Receiver<Input>) {
        let end = Instant::now() + self.batching_window();

        let mut count = self.receive(first);
        while (1..ROUND_MAX).contains(&count) {
            let Ok(input) = inputs.recv_timeout(end.saturating_duration_since(Instant::now())) else { break };
            count += self.receive(input);
        }
    }

    /// Returns the length of a window that starts now. A node that relays ignores the ticks, because its validator
    /// would wait for the next one again.
    fn batching_window(&self) -> Duration {
        let follows_ticks = self.is_ordering() && self.shared.is_aligned.load(Ordering::Relaxed);
        if follows_ticks {
            Duration::from_millis(TICK_MILLISECONDS - now_milliseconds() % TICK_MILLISECONDS)
        } else {
            COLLECT_TIME
        }
    }

    /// Handles an input and returns the number of transactions that it submits.
    fn receive(&mut self, input: Input) -> usize {
        match input {
            Input::Request(request) => return self.on_request(request),
            Input::Answers(results) => self.on_relay_results(results),
            Input::Block => self.dequeue(),
        }
        0
    }

    /// Hands a request's transactions to the intake and returns their number.
    fn on_request(&mut self, request: Request) -> usize {
        let Request { transactions, trace, reply, origin, permit } = request;
        let count = transactions.len();
        let submitted = transactions.into_iter().zip(self.replies.expect(reply, count));
        let mut items: Vec<_> = submitted
            .map(|(bytes, answer)| Item { bytes, trace, answer, route: origin.route(), permit: None })
            .collect();
        if let Some(last) = items.last_mut() {
            last.permit = permit;
        }

        self.intake.push(origin, items, Instant::now());
        count
    }

    /// Forwards admissions by validators to the submitters. A validator's rejection is not trusted: it only marks the
    /// transaction for a comparison with this node's ledger.
    fn on_relay_results(&mut self, results: Vec<Answer>) {
        let mut pending = self.shared.pending.lock();
        for (id, relayed) in results {
            match relayed {
                Relayed::Disputed => pending.doubt(id, Doubt::Keep),
                Relayed::Abandoned(rejection) if pending.contains(&id) => pending.doubt(id, Doubt::Drop(rejection)),
                Relayed::Admitted if pending.contains(&id) => {
                    for to in self.replies.take_relayed(&id) {
                        let result = pending.join(&id, to.sink());
                        self.replies.answer(to, Admission { id: Some(id), result });
                    }
                }
                // Settlement answers the submitters of a dropped transaction, so this one has a receipt.
                Relayed::Admitted | Relayed::Abandoned(_) => self.replies.answer_relayed_final(id),
            }
        }

        // A receipt must not overtake its transaction's admission, so the lock is still held.
        self.replies.deliver_admissions();
    }

    fn timeout(&self) -> Duration {
        if !self.stalled.is_empty() {
            STALLED_RETRY
        } else if !self.intake.is_empty() || !self.sequencer.is_empty() {
            COLLECT_TIME
        } else {
            RELEASE_INTERVAL
        }
    }

    /// Checks and admits one round of submissions. Returns false if there was none.
    fn admit(&mut self) -> bool {
        if self.outbound.is_closed() {
            self.reject_held(Some(&Rejection::Unavailable));
            let waiting = self.intake.drain();
            self.refuse(waiting, &Rejection::Unavailable);
        }
        if self.intake.is_empty() {
            return false;
        }

        let now = Instant::now();
        let mut pending = self.shared.pending.lock();
        let occupancy = pending.occupancy(now);
        let slots_of = |sender: &_| pending.senders().weight_of(sender) + self.sequencer.count(sender);
        let Selection { round, busy } = self.intake.select(occupancy, slots_of, now);
        drop(pending);

        self.refuse(busy, &Rejection::Busy);
        let has_round = !round.is_empty();
        if has_round {
            self.admit_round(round);
        }
        has_round
    }

    fn refuse(&mut self, items: Vec<Item>, rejection: &Rejection) {
        for Item { bytes, answer, .. } in items {
            self.replies.answer(answer, Admission::refuse(&bytes, rejection.clone()));
        }
    }

    /// True if this node orders transactions itself, as a validator.
    fn is_ordering(&self) -> bool {
        self.shared.role() == Role::Orders
    }

    fn admit_round(&mut self, items: Vec<Item>) {
        let transactions: Vec<_> = items.iter().map(|item| item.bytes.clone()).collect();
        let shared = Arc::clone(&self.shared);
        let verdicts = Checks::of(&shared).run(&transactions, &shared.pending, &self.signatures);

        self.sequence(|sequencer, round| {
            for (Item { bytes, trace, answer, route, .. }, verdict) in items.into_iter().zip(verdicts) {
                match verdict {
                    Verdict::Validated(validated, account) => {
                        let validated = Validated { route, ..validated };
                        sequencer.place(Submission { bytes, trace, answer, validated }, &account, round);
                    }
                    Verdict::Final(id) => round.replies.answer_final(answer, id),
                    Verdict::Refused(rejection) => round.replies.answer(answer, Admission::refuse(&bytes, rejection)),
                }
            }
        });
    }

    /// Reevaluates parked and held transactions after each block, and rejects those that were held too long.
    fn follow_chain(&mut self) {
        let height = *self.shared.finalized_height.borrow();
        if self.sequenced_at != height {
            self.sequenced_at = height;
            self.reevaluate_waiting();
        }
        self.reject_held(None);
    }

    /// Compares the parked and held transactions with their senders' current accounts.
    fn reevaluate_waiting(&mut self) {
        let mut senders = self.shared.pending.lock().parked_senders();
        senders.extend(self.sequencer.senders());

        match self.shared.ledger.accounts(&senders) {
            Ok(accounts) => self.sequence(|sequencer, round| {
                for (sender, account) in senders.iter().zip(&accounts) {
                    round.pending.unpark(sender, account.nonce, round.relays);
                    sequencer.release_held(sender, account, round);
                }
            }),
            Err(error) => tracing::error!(%error, "admission cannot read the ledger"),
        }
    }

    fn reject_held(&mut self, reason: Option<&Rejection>) {
        if !self.sequencer.is_empty() {
            self.sequence(|sequencer, round| sequencer.reject(reason, round));
        }
    }

    /// Runs a sequencer step and sends the admitted transactions on.
    fn sequence(&mut self, step: impl FnOnce(&mut Sequencer, &mut Round<'_>)) {
        let shared = Arc::clone(&self.shared);
        let mut pending = shared.pending.lock();
        let now = Instant::now();
        let relays = !self.is_ordering();
        let replies = &mut self.replies;
        let mut round = Round { now, pending: &mut pending, replies, relays, outgoing: Vec::new(), late: Vec::new() };
        step(&mut self.sequencer, &mut round);

        let Round { outgoing, late, .. } = round;
        shared.metrics.set_pending(pending.len());
        drop(pending);

        settlement::answer_late(&shared, &mut self.replies, late);
        // Send the results before the batch, so that no receipt overtakes its transaction's admission.
        self.replies.deliver();
        self.send(outgoing, relays);
    }

    /// Sends the queued transactions that fit into the window.
    fn dequeue(&mut self) {
        let relays = !self.is_ordering();
        let dequeued = self.shared.pending.lock().dequeue(Instant::now(), relays);
        let outgoing = self.fulfilling(dequeued);
        self.send(outgoing, relays);
    }

    /// Returns the dequeued transactions that meet their conditions, and withdraws the others.
    fn fulfilling(&self, dequeued: Vec<(Outgoing, Condition)>) -> Vec<Outgoing> {
        if dequeued.iter().all(|(_, condition)| *condition == Condition::None) {
            return dequeued.into_iter().map(|(outgoing, _)| outgoing).collect();
        }

        let results = Checks::of(&self.shared).meet_conditions(&dequeued).unwrap_or_else(|error| {
            tracing::error!(%error, "admission cannot read the ledger");
            vec![Err(Rejection::Unavailable); dequeued.len()]
        });

        let mut pending = self.shared.pending.lock();
        let now = Instant::now();
        let mut fulfilling = Vec::with_capacity(dequeued.len());
        for ((outgoing, _), result) in dequeued.into_iter().zip(results) {
            match result {
                Err(rejection) => pending.withdraw(outgoing, rejection),
                Ok(()) if pending.outflow.take_space(outgoing.sender, outgoing.bytes.len(), now) => {
                    fulfilling.push(outgoing);
                }
                Ok(()) => pending.withdraw(outgoing, Rejection::VolumeLow),
            }
        }
        fulfilling
    }

    fn send(&mut self, outgoing: Vec<Outgoing>, relays: bool) {
        if !relays {
            self.pack(&outgoing);
        } else if !outgoing.is_empty()
            && let Err(mpsc::error::SendError(outgoing)) = self.shared.relay.send(outgoing)
        {
            // The node is stopping.
            let abandoned = |outgoing: Outgoing| (outgoing.id, Relayed::Abandoned(Rejection::Unavailable));
            self.on_relay_results(outgoing.into_iter().map(abandoned).collect());
        }
        self.offer_stalled();
    }

    fn pack(&mut self, admitted: &[Outgoing]) {
        let mut builder = PayloadBuilder::default();
        let mut packed: u32 = 0;
        for Outgoing { trace, bytes, .. } in admitted {
            if !builder.fits(bytes.len()) {
                self.finish_batch(&mut builder, packed);
                packed = 0;
            }
            builder.push(*trace, bytes);
            packed += 1;
        }
        self.finish_batch(&mut builder, packed);
    }

    /// Queues the builder's payload for consensus, unless it is empty.
    fn finish_batch(&mut self, builder: &mut PayloadBuilder, transactions: u32) {
        let Some(payload) = builder.finish() else { return };
        self.shared.metrics.batch_bytes.observe(payload.len() as f64);
        self.shared.metrics.batch_transactions.observe(f64::from(transactions));
        self.stalled.push_back(PackedBatch { payload });
        self.batch_due = self.batch_due.max(Instant::now()) + BATCH_INTERVAL;
    }

    fn offer_stalled(&mut self) {
        while let Some(batch) = self.stalled.pop_front() {
            match self.outbound.try_send(batch) {
                Ok(()) => {}
                Err(mpsc::error::TrySendError::Full(batch)) => {
                    self.stalled.push_front(batch);
                    return;
                }
                // Consensus has stopped: the node is stopping.
                Err(mpsc::error::TrySendError::Closed(_)) => self.stalled.clear(),
            }
        }
    }

    /// Once per [`RELEASE_INTERVAL`], doubts the pending transactions that have expired or timed out.
    fn sweep(&mut self) {
        let now = Instant::now();
        if now.duration_since(self.released_at) < RELEASE_INTERVAL {
            return;
        }

        self.released_at = now;
        let height = *self.shared.finalized_height.borrow();
        self.shared.metrics.released.inc_by(self.shared.pending.lock().sweep(height, now));
    }
}
