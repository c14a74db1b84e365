//! The way back of answers: those of one request in its order and together, those of a stream as they come. What is handed to a
//! validator is answered when that has.

use std::collections::BTreeMap;

use ahash::HashMap;
use bizra_transaction::TransactionId;
use tokio::sync::oneshot;

use super::admission::{Admission, Rejection};
use super::events::{EventSink, StreamEvent};
use super::metrics::TransactionMetrics;
use crate::state::LedgerReader;

/// Where the answers to a request go.
pub(super) enum Reply {
    Once(oneshot::Sender<Vec<Admission>>),
    Stream(EventSink),
}

/// Where the answer to one transaction goes.
#[derive(Clone)]
pub(super) enum AnswerTo {
    /// The place in a request that is answered as a whole.
    Place { request: u64, place: usize },
    /// A stream.
    Stream(EventSink),
}

impl AnswerTo {
    /// Who hears of the transaction's finality.
    pub(super) fn sink(&self) -> Option<&EventSink> {
        match self {
            Self::Place { .. } => None,
            Self::Stream(sink) => Some(sink),
        }
    }
}

/// A request of which some transactions are not answered yet.
struct Open {
    reply: oneshot::Sender<Vec<Admission>>,
    answers: Vec<Option<Admission>>,
    missing: usize,
}

/// See the module.
pub(super) struct Answers {
    metrics: TransactionMetrics,
    ledger: LedgerReader,
    open: HashMap<u64, Open>,
    next_request: u64,
    /// What streams are told next.
    streams: BTreeMap<u64, (EventSink, Vec<(u64, Admission)>)>,
    /// What was final before it was admitted, and the streams that get its receipt after the answer.
    past: Vec<(EventSink, TransactionId)>,
    /// Who waits for a validator's answer.
    relayed: HashMap<TransactionId, Vec<AnswerTo>>,
}

impl Answers {
    pub(super) fn new(metrics: TransactionMetrics, ledger: LedgerReader) -> Self {
        Self {
            metrics,
            ledger,
            open: HashMap::default(),
            next_request: 0,
            streams: BTreeMap::new(),
            past: Vec::new(),
            relayed: HashMap::default(),
        }
    }

    /// Expects the answers to a request of so many transactions, and says where each goes.
    pub(super) fn expect(&mut self, reply: Reply, count: usize) -> Vec<AnswerTo> {
        match reply {
            Reply::Stream(sink) => (0..count).map(|place| AnswerTo::Stream(sink.after(place))).collect(),
            Reply::Once(reply) if count == 0 => {
                // Who hung up needs no answer.
                let _ = reply.send(Vec::new());
                Vec::new()
            }
            Reply::Once(reply) => {
                let request = self.next_request;
                self.next_request += 1;
                self.open.insert(request, Open { reply, answers: vec![None; count], missing: count });
                (0..count).map(|place| AnswerTo::Place { request, place }).collect()
            }
        }
    }

    /// Answers for one transaction. Streams hear it with [`Self::deliver`].
    pub(super) fn answer(&mut self, to: AnswerTo, admission: Admission) {
        match &admission.result {
            Ok(()) => self.metrics.admitted.inc(),
            Err(rejection) => self.metrics.rejected.with_label_values(&[rejection.reason()]).inc(),
        }
        match to {
            AnswerTo::Stream(sink) => {
                let numbered = (sink.number, admission);
                self.streams.entry(sink.stream).or_insert_with(|| (sink, Vec::new())).1.push(numbered);
            }
            AnswerTo::Place { request, place } => {
                let Some(open) = self.open.get_mut(&request) else { return };
                if let Some(answer) = open.answers.get_mut(place) {
                    open.missing -= usize::from(answer.is_none());
                    *answer = Some(admission);
                }
                if open.missing == 0
                    && let Some(open) = self.open.remove(&request)
                {
                    // Who hung up needs no answer; the transactions stay admitted.
                    let _ = open.reply.send(open.answers.into_iter().flatten().collect());
                }
            }
        }
    }

    /// Answers for a transaction that is final: it was admitted, and a stream gets its receipt.
    pub(super) fn answer_final(&mut self, to: AnswerTo, id: TransactionId) {
        self.past.extend(to.sink().map(|sink| (sink.clone(), id)));
        self.answer(to, Admission { id: Some(id), result: Ok(()) });
    }

    /// Leaves the answer to a validator.
    pub(super) fn relay(&mut self, id: TransactionId, to: AnswerTo) {
        self.relayed.entry(id).or_default().push(to);
    }

    /// True if a validator's answer is waited for.
    pub(super) fn is_relayed(&self, id: &TransactionId) -> bool {
        self.relayed.contains_key(id)
    }

    /// Who waits for a validator's answer, which has come.
    pub(super) fn take_relayed(&mut self, id: &TransactionId) -> Vec<AnswerTo> {
        self.relayed.remove(id).unwrap_or_default()
    }

    /// Refuses a whole request for a reason of the node's own.
    pub(super) fn refuse(&mut self, reply: Reply, transactions: &[bytes::Bytes], rejection: &Rejection) {
        for (to, bytes) in self.expect(reply, transactions.len()).into_iter().zip(transactions) {
            self.answer(to, Admission::refuse(bytes, rejection.clone()));
        }
    }

    /// Tells the streams, each in the order of its answers.
    pub(super) fn deliver(&mut self) {
        for (sink, admissions) in std::mem::take(&mut self.streams).into_values() {
            sink.send(StreamEvent::Admissions(admissions));
        }
        for (sink, id) in std::mem::take(&mut self.past) {
            let record = self.ledger.transaction(&id).inspect_err(|error| {
                tracing::error!(%error, transaction = %id, "cannot read the receipt of a finalized transaction");
            });
            match record {
                Ok(Some(record)) => sink.send(StreamEvent::Receipts(vec![(sink.number, record.receipt)])),
                // Its time has run out while a validator was asked.
                _ => sink.give_up(id, Rejection::TimedOut),
            }
        }
    }
}
