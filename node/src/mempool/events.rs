//! What a stream of submissions hears back: admissions and receipts, in one order, without a task per transaction.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use bizra_transaction::TransactionId;
use tokio::sync::mpsc;

use super::admission::{Admission, Rejection};
use crate::state::Receipt;

/// Most events kept for a stream that does not read, about 64 bytes each. Beyond, the stream is closed: the receipts
/// stay readable by id, and a client that never reads cannot fill the node's memory.
const UNREAD_EVENTS_MAX: usize = 65_536;

/// Most events kept for all streams together. Beyond, those with more than a small share are closed: one client may open many.
const UNREAD_EVENTS_TOTAL_MAX: usize = 1 << 20;
const UNREAD_EVENTS_SHARE: usize = 2_048;

/// How a stream's client tells its transactions apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Naming {
    /// By id: bytes that come twice are admitted twice and have one receipt.
    ById,
    /// By their numbers on the stream, each of which comes to an end of its own.
    ByNumber,
}

/// Something a submitting stream hears, of each transaction with its number on the stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StreamEvent {
    /// The outcome of one request, in its order; or an admitted transaction that was given up.
    Admissions(Vec<(u64, Admission)>),
    /// Transactions of this stream that one block finalised.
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

/// Events that all streams have not read.
#[derive(Clone, Default)]
pub(super) struct UnreadTotal(Arc<AtomicUsize>);

struct Unread {
    count: AtomicUsize,
    total: UnreadTotal,
    overflowed: AtomicBool,
}

impl Unread {
    /// Makes room for so many; false if the stream has had its share.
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
    /// Of that transaction; of a request's first.
    pub(super) number: u64,
    sender: mpsc::UnboundedSender<StreamEvent>,
    unread: Arc<Unread>,
}

/// Receiving side. Ends when the stream's submitter is gone and all its transactions are finalised or given up.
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
    /// True if nobody will read another event.
    pub(super) fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    /// Tells of this sink's own transaction that it is given up.
    pub(super) fn give_up(&self, id: TransactionId, rejection: Rejection) {
        self.send(StreamEvent::Admissions(vec![(self.number, Admission { id: Some(id), result: Err(rejection) })]));
    }

    /// The sink of the transaction so many after this one's.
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
            // A closed stream has lost interest; its receipts stay readable by id.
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
    async fn who_opens_many_streams_and_reads_none_loses_them_and_the_others_go_on() {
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
