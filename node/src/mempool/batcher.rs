//! The admission thread. It collects submissions for a short window, admits them together and packs them into batches.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use bizra_ledger::PayloadBuilder;
use bizra_transaction::{TraceId, TransactionId};
use bytes::Bytes;
use tokio::sync::mpsc;

use super::admission::{Admission, Checks, Rejection, Verdict};
use super::answers::{AnswerTo, Answers, Reply};
use super::pending;
use super::pool::{Input, Request, Shared};
use super::relaying::{Answer, Role};
use super::sequencer::{Round, Sequencer, Submission};
use super::signatures::{SIGNATURES_AT_ONCE_MAX, SignatureChecker};

/// Batching window, measured from the first submission. A batch is sent after this time plus the time of its checks.
const COLLECT_TIME: Duration = Duration::from_millis(10);

/// Batching window under load. Each batch costs every validator a message, a signature check and a record, and larger
/// batches are cheaper to verify per signature.
const COLLECT_TIME_BUSY: Duration = Duration::from_millis(25);

/// Batching window under heavy load.
const COLLECT_TIME_FULL: Duration = Duration::from_millis(45);

/// Number of transactions within [`COLLECT_TIME`] that indicates load.
const BUSY_TRANSACTIONS: usize = 16;

/// Number of transactions within [`COLLECT_TIME_BUSY`] that indicates heavy load: about 8,000 per second over four such
/// nodes.
const FULL_TRANSACTIONS: usize = 48;

/// If checking the transactions of one [`COLLECT_TIME_BUSY`] window takes this long, the CPU is saturated. The longest
/// window then applies at a lower transaction count.
const CHECKS_TIME_SLOW: Duration = Duration::from_micros(600);

/// Retry interval for a batch that consensus had no capacity for.
const STALLED_RETRY: Duration = Duration::from_millis(5);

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
    /// Unchecked requests. Only streams wait here for long, and the queue capacity that they hold applies backpressure
    /// to their clients.
    waiting: VecDeque<Request>,
    sequencer: Sequencer,
    /// The height at which held transactions were last reevaluated.
    sequenced_at: u64,
    answers: Answers,
    /// Admitted batches that consensus had no capacity for. Admission pauses while there are any, so they never exceed
    /// one round of submissions.
    stalled: VecDeque<PackedBatch>,
    released_at: Instant,
    signatures: SignatureChecker,
    /// How long the last checks took.
    checks_time: Duration,
}

impl Batcher {
    pub(super) fn new(shared: Arc<Shared>, outbound: mpsc::Sender<PackedBatch>) -> Self {
        let answers = Answers::new(shared.metrics.clone(), shared.ledger.clone());
        Self {
            shared,
            outbound,
            waiting: VecDeque::new(),
            sequencer: Sequencer::default(),
            sequenced_at: 0,
            answers,
            stalled: VecDeque::new(),
            released_at: Instant::now(),
            signatures: SignatureChecker::default(),
            checks_time: Duration::ZERO,
        }
    }

    /// Runs until all handles of the pool are dropped.
    pub(super) fn run(mut self, inputs: &Receiver<Input>) {
        loop {
            match inputs.recv_timeout(self.timeout()) {
                Ok(Input::Request(first)) => self.collect(first, inputs),
                Ok(Input::Answers(answers)) => self.on_relay_results(answers),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            self.offer_stalled();
            self.release();
            self.admit();
            self.answers.deliver();
        }
    }

    /// Collects requests until the batching window ends or there are enough signatures for one batch verification.
    fn collect(&mut self, first: Request, inputs: &Receiver<Input>) {
        let start = Instant::now();
        let mut count = first.transactions.len();
        self.waiting.push_back(first);
        while count < SIGNATURES_AT_ONCE_MAX {
            let time = match count {
                ..BUSY_TRANSACTIONS => COLLECT_TIME,
                BUSY_TRANSACTIONS..FULL_TRANSACTIONS if self.checks_time < CHECKS_TIME_SLOW => COLLECT_TIME_BUSY,
                _ => COLLECT_TIME_FULL,
            };
            match inputs.recv_timeout(time.saturating_sub(start.elapsed())) {
                Ok(Input::Request(request)) => {
                    count += request.transactions.len();
                    self.waiting.push_back(request);
                }
                Ok(Input::Answers(answers)) => self.on_relay_results(answers),
                Err(_) => break,
            }
        }
    }

    /// Forwards the validators' results for relayed transactions to the submitters.
    fn on_relay_results(&mut self, answers: Vec<Answer>) {
        let shared = Arc::clone(&self.shared);
        let mut pending = pending::lock(&shared.pending);
        for (id, result) in answers {
            if let Err(rejection) = &result {
                pending.reject(&id, rejection);
            }
            let is_pending = pending.contains(&id);
            for to in self.answers.take_relayed(&id) {
                if result.is_ok() && !is_pending {
                    self.answers.answer_final(to, id);
                    continue;
                }
                let result = result.clone().and_then(|()| pending.join(&id, to.sink()));
                self.answers.answer(to, Admission { id: Some(id), result });
            }
        }
        shared.metrics.set_pending(pending.len());
        drop(pending);
        self.answers.deliver();
    }

    fn timeout(&self) -> Duration {
        if !self.stalled.is_empty() || !self.waiting.is_empty() {
            STALLED_RETRY
        } else if !self.sequencer.is_empty() || pending::lock(&self.shared.pending).has_early() {
            COLLECT_TIME
        } else {
            RELEASE_INTERVAL
        }
    }

    /// Admits waiting requests while there is capacity. Without capacity, single requests are rejected and streams
    /// wait.
    fn admit(&mut self) {
        if self.outbound.is_closed() {
            self.reject_held(Some(&Rejection::Unavailable));
            for request in std::mem::take(&mut self.waiting) {
                self.answers.refuse(request.reply, &request.transactions, &Rejection::Unavailable);
            }
            return;
        }
        self.send_early();
        while self.has_capacity() {
            let round = self.next_round();
            if round.is_empty() {
                break;
            }
            self.admit_round(round);
        }
        self.follow_held();
        for request in std::mem::take(&mut self.waiting) {
            match request.reply {
                Reply::Stream(_) => self.waiting.push_back(request),
                Reply::Once(_) => self.answers.refuse(request.reply, &request.transactions, &Rejection::Busy),
            }
        }
    }

    fn orders(&self) -> bool {
        *self.shared.role.borrow() == Role::Orders
    }

    fn has_capacity(&self) -> bool {
        self.stalled.is_empty() && !pending::lock(&self.shared.pending).is_full(Instant::now())
    }

    /// Takes enough requests for one batch verification.
    fn next_round(&mut self) -> Vec<Request> {
        let mut count = 0;
        let mut round = Vec::new();
        while count < SIGNATURES_AT_ONCE_MAX
            && let Some(request) = self.waiting.pop_front()
        {
            count += request.transactions.len();
            round.push(request);
        }
        round
    }

    fn admit_round(&mut self, requests: Vec<Request>) {
        let (mut transactions, mut origins) = (Vec::new(), Vec::new());
        for Request { transactions: submitted, trace, reply, .. } in requests {
            let answers = self.answers.expect(reply, submitted.len());
            origins.extend(answers.into_iter().map(|answer| (trace, answer)));
            transactions.extend(submitted);
        }
        let shared = Arc::clone(&self.shared);
        let checks = Checks {
            chain: shared.chain,
            domains: &shared.domains,
            finalized_height: *shared.finalized_height.borrow(),
            ledger: &shared.ledger,
            metrics: &shared.metrics,
        };
        let start = Instant::now();
        let verdicts = checks.run(&transactions, &shared.pending, &mut self.signatures);
        self.checks_time = start.elapsed();
        self.sequence(|sequencer, round| {
            for ((bytes, (trace, answer)), verdict) in transactions.into_iter().zip(origins).zip(verdicts) {
                match verdict {
                    Verdict::Validated(validated, account) => {
                        sequencer.place(Submission { bytes, trace, answer, validated }, &account, round);
                    }
                    Verdict::Final(id) => round.answers.answer_final(answer, id),
                    Verdict::Refused(rejection) => round.answers.answer(answer, Admission::refuse(&bytes, rejection)),
                }
            }
        });
    }

    /// Resubmits transactions that a block skipped as too early, once their nonce is next.
    fn send_early(&mut self) {
        let shared = Arc::clone(&self.shared);
        let senders = pending::lock(&shared.pending).early_senders();
        if senders.is_empty() || !self.stalled.is_empty() {
            return;
        }
        match shared.ledger.accounts(&senders) {
            Ok(accounts) => {
                let mut pending = pending::lock(&shared.pending);
                let due =
                    senders.iter().zip(accounts).flat_map(|(sender, account)| pending.take_due(sender, account.nonce));
                let due: Vec<_> = due.collect();
                drop(pending);
                // A relayed transaction is resubmitted by the validator that admitted it.
                if self.orders() {
                    self.pack(&due);
                    self.offer_stalled();
                }
            }
            Err(error) => tracing::error!(%error, "admission cannot read the ledger"),
        }
    }

    /// Reevaluates held transactions after each block, and rejects those that have waited too long.
    fn follow_held(&mut self) {
        if self.sequencer.is_empty() {
            return;
        }
        let height = *self.shared.finalized_height.borrow();
        if height != self.sequenced_at && self.has_capacity() {
            let senders = self.sequencer.senders();
            match self.shared.ledger.accounts(&senders) {
                Ok(accounts) => {
                    self.sequenced_at = height;
                    self.sequence(|sequencer, round| {
                        senders
                            .iter()
                            .zip(&accounts)
                            .for_each(|(sender, account)| sequencer.follow(sender, account, round));
                    });
                }
                Err(error) => tracing::error!(%error, "admission cannot read the ledger"),
            }
        }
        self.reject_held(None);
    }

    fn reject_held(&mut self, reason: Option<&Rejection>) {
        if !self.sequencer.is_empty() {
            self.sequence(|sequencer, round| sequencer.reject(reason, round));
        }
    }

    /// Runs a sequencer step and packs the admitted transactions.
    fn sequence(&mut self, step: impl FnOnce(&mut Sequencer, &mut Round<'_>)) {
        let shared = Arc::clone(&self.shared);
        let mut pending = pending::lock(&shared.pending);
        let (now, relays) = (Instant::now(), !self.orders());
        let (admitted, outgoing, late) = (Vec::new(), Vec::new(), Vec::new());
        let answers = &mut self.answers;
        let mut round = Round { now, pending: &mut pending, answers, relays, admitted, outgoing, late };
        step(&mut self.sequencer, &mut round);
        let Round { admitted, outgoing, late, .. } = round;
        shared.metrics.set_pending(pending.len());
        drop(pending);
        self.answer_late(late);
        // Send the results before the batch, so that no receipt overtakes its transaction's admission.
        self.answers.deliver();
        self.pack(&admitted);
        self.offer_stalled();
        if !outgoing.is_empty()
            && let Err(mpsc::error::SendError(outgoing)) = shared.relay.send(outgoing)
        {
            // The node is stopping.
            self.on_relay_results(
                outgoing.into_iter().map(|outgoing| (outgoing.id, Err(Rejection::Unavailable))).collect(),
            );
        }
    }

    fn answer_late(&mut self, late: Vec<(TransactionId, AnswerTo, Rejection)>) {
        if late.is_empty() {
            return;
        }
        let ids: Vec<_> = late.iter().map(|(id, ..)| *id).collect();
        let finalized = self.shared.ledger.finalized(&ids);
        if let Err(error) = &finalized {
            tracing::error!(%error, "admission cannot read the ledger");
        }
        for (place, (id, answer, rejection)) in late.into_iter().enumerate() {
            let result = match finalized.as_ref().map(|finalized| finalized.get(place)) {
                Ok(Some(true)) => {
                    self.answers.answer_final(answer, id);
                    continue;
                }
                Ok(_) => Err(rejection),
                Err(_) => Err(Rejection::Unavailable),
            };
            self.answers.answer(answer, Admission { id: Some(id), result });
        }
    }

    fn pack(&mut self, admitted: &[(TraceId, Bytes)]) {
        let mut builder = PayloadBuilder::default();
        let mut packed: u32 = 0;
        let mut finish = |builder: &mut PayloadBuilder, packed: &mut u32| {
            if let Some(payload) = builder.finish() {
                self.shared.metrics.batch_bytes.observe(payload.len() as f64);
                self.shared.metrics.batch_transactions.observe(f64::from(std::mem::take(packed)));
                self.stalled.push_back(PackedBatch { payload });
            }
        };
        for (trace, bytes) in admitted {
            if !builder.fits(bytes.len()) {
                finish(&mut builder, &mut packed);
            }
            builder.push(*trace, bytes);
            packed += 1;
        }
        finish(&mut builder, &mut packed);
    }

    fn offer_stalled(&mut self) {
        while let Some(batch) = self.stalled.pop_front() {
            match self.outbound.try_send(batch) {
                Ok(()) => {}
                Err(mpsc::error::TrySendError::Full(batch)) => return self.stalled.push_front(batch),
                // Consensus has stopped: the node is stopping.
                Err(mpsc::error::TrySendError::Closed(_)) => self.stalled.clear(),
            }
        }
    }

    fn release(&mut self) {
        let now = Instant::now();
        if now.duration_since(self.released_at) < RELEASE_INTERVAL {
            return;
        }
        self.released_at = now;
        let height = *self.shared.finalized_height.borrow();
        let mut pending = pending::lock(&self.shared.pending);
        self.shared.metrics.released.inc_by(pending.release(height, now));
        self.shared.metrics.set_pending(pending.len());
    }
}
