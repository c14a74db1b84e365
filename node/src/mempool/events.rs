//! The events of a submission stream: admissions and receipts, in one order, without a task per transaction.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use bizra_transaction::TransactionId;
use tokio::sync::mpsc;

use super::admission::{Admission, Rejection};
use crate::state::Receipt;

/// Maximum unread events per stream, about 64 bytes each. Beyond it, the stream is closed, so a client that never reads
/// cannot exhaust the node's memory. Receipts stay readable by id.
const UNREAD_EVENTS_MAX: usize = 65_536;

/// Maximum unread events over all streams, since one client may open many. Beyond it, streams that hold more than a
/// small share are closed.
const UNREAD_EVENTS_TOTAL_MAX: usize = 1 << 20;
const UNREAD_EVENTS_SHARE: usize = 2_048;

/// How a stream's client identifies its transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Naming {
    /// By id. A transaction submitted twice is admitted twice and has one receipt.
    ById,
    /// By sequence number on the stream. Each number gets its own final result.
    ByNumber,
}

/// An event on a submission stream. Each transaction is identified by its number on the stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StreamEvent {
    /// The results of one request, in order, or an admitted transaction that was dropped.
    Admissions(Vec<(u64, Admission)>),
    /// Transactions of this stream that one block finalized.
    Receipts(Vec<(u64, Receipt)>),
}

impl StreamEvent {
    fn weight(&self) -> usize {
        match self {
            Self::Admissions(admissions) => admissions.len(),
            Self::Receipts(receipts) => receipts.len(),
        }
    }
}

/// The stream did not read its events fast enough and is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("too many events of this stream were not read; read receipts by transaction id and submit on a new stream")]
pub struct Overflowed;

/// The number of unread events over all streams.
#[derive(Clone, Default)]
pub(super) struct UnreadTotal(Arc<AtomicUsize>);

struct Unread {
    count: AtomicUsize,
    total: UnreadTotal,
    overflowed: AtomicBool,
}

impl Unread {
    /// Counts new unread events. Returns false if the stream exceeds its limit.
    fn add(&self, events: usize) -> bool {
        let mine = self.count.fetch_add(events, Ordering::Relaxed) + events;
        let all = self.total.0.fetch_add(events, Ordering::Relaxed) + events;
        mine <= UNREAD_EVENTS_MAX && (all <= UNREAD_EVENTS_TOTAL_MAX || mine <= UNREAD_EVENTS_SHARE)
    }

    fn remove(&self, events: usize) {
        self.count.fetch_sub(events, Ordering::Relaxed);
        self.total.0.fetch_sub(events, Ordering::Relaxed);
    }
}

impl Drop for Unread {
    fn drop(&mut self) {
        self.remove(self.count.load(Ordering::Relaxed));
    }
}

/// Sending side; each pending transaction of a stream holds one.
#[derive(Clone)]
pub(super) struct EventSink {
    pub(super) stream: u64,
    pub(super) naming: Naming,
    /// The stream number of that transaction, or of a request's first transaction.
    pub(super) number: u64,
    sender: mpsc::UnboundedSender<StreamEvent>,
    unread: Arc<Unread>,
}

/// Receiving side. It ends when the submitter is dropped and all its transactions are finalized or dropped.
pub struct StreamEvents {
    receiver: mpsc::UnboundedReceiver<StreamEvent>,
    unread: Arc<Unread>,
}

pub(super) fn event_channel(stream: u64, naming: Naming, total: UnreadTotal) -> (EventSink, StreamEvents) {
    let (sender, receiver) = mpsc::unbounded_channel();
    let unread = Arc::new(Unread { count: AtomicUsize::new(0), total, overflowed: AtomicBool::new(false) });
    (EventSink { stream, naming, number: 0, sender, unread: unread.clone() }, StreamEvents { receiver, unread })
}

impl EventSink {
    /// True if the receiver is closed.
    pub(super) fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    /// Reports that this sink's transaction was dropped.
    pub(super) fn reject(&self, id: TransactionId, rejection: Rejection) {
        self.send(StreamEvent::Admissions(vec![(self.number, Admission { id: Some(id), result: Err(rejection) })]));
    }

    /// The sink of the transaction that is `transactions` positions later.
    pub(super) fn after(&self, transactions: usize) -> Self {
        Self { number: self.number + transactions as u64, ..self.clone() }
    }

    pub(super) fn send(&self, event: StreamEvent) {
        if self.unread.overflowed.load(Ordering::Relaxed) {
            return;
        }
        let weight = event.weight();
        if !self.unread.add(weight) {
            self.unread.overflowed.store(true, Ordering::Relaxed);
            self.unread.remove(weight);
        } else if self.sender.send(event).is_err() {
            // The receiver is closed. The receipts stay readable by id.
            self.unread.remove(weight);
        }
    }
}

impl StreamEvents {
    /// The next event; an error once the stream has fallen too far behind.
    pub async fn next(&mut self) -> Option<Result<StreamEvent, Overflowed>> {
        if self.unread.overflowed.load(Ordering::Relaxed) {
            return Some(Err(Overflowed));
        }
        let event = self.receiver.recv().await?;
        self.unread.remove(event.weight());
        Some(Ok(event))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_stream_that_does_not_read_is_closed_with_a_reason() {
        let (sink, mut events) = event_channel(1, Naming::ById, UnreadTotal::default());
        let admission = Admission { id: None, result: Ok(()) };
        for _ in 0..=UNREAD_EVENTS_MAX {
            sink.send(StreamEvent::Admissions(vec![(0, admission.clone())]));
        }
        assert_eq!(events.next().await, Some(Err(Overflowed)));
    }

    #[tokio::test]
    async fn unread_streams_are_closed_at_the_total_limit_and_others_continue() {
        let total = UnreadTotal::default();
        let events = |count| StreamEvent::Admissions(vec![(0, Admission { id: None, result: Ok(()) }); count]);
        let mut greedy: Vec<_> = (0..100).map(|stream| event_channel(stream, Naming::ById, total.clone())).collect();
        for (sink, _) in &greedy {
            sink.send(events(UNREAD_EVENTS_MAX));
        }
        assert!(total.0.load(Ordering::Relaxed) <= UNREAD_EVENTS_TOTAL_MAX);
        let (sink, mut reader) = event_channel(100, Naming::ById, total.clone());
        sink.send(events(1));
        assert_eq!(reader.next().await, Some(Ok(events(1))));
        assert_eq!(greedy[99].1.next().await, Some(Err(Overflowed)));
        greedy.clear();
        assert_eq!(total.0.load(Ordering::Relaxed), 0);
    }
}
