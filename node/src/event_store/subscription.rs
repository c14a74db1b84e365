//! Subscriptions deliver past and live events in one order, without a gap, and hold little memory.
//!
//! There is no switch from history to live events. A subscription always reads the log after its own position, and
//! waits for the head to advance when it catches up. It reads the next part only when the subscriber has taken the
//! previous one. A slow subscriber therefore holds one part and the events of one batch, and blocks nothing. A
//! subscription ends if its subscriber takes nothing for [`STALL_TIME_MAX`]. The caller limits their number.

use std::collections::VecDeque;
use std::time::Duration;

use bizra_ledger::events::{BlockEvents, Event, EventFilter, Position};
use tokio::sync::mpsc;

use super::store::{EventError, EventLog};

/// Maximum events per part, about 60 KiB as JSON.
pub(super) const EVENTS_PER_PART: usize = 128;

/// Maximum blocks per read, so that a filter that matches nothing does not starve other readers.
pub(super) const BLOCKS_PER_READ_MAX: u32 = 64;

/// A subscriber that receives nothing for this long is dropped.
const STALL_TIME_MAX: Duration = Duration::from_mins(1);

/// The parameters of a subscription.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SubscriptionRequest {
    /// The start position. The default is the position after the last block.
    pub from: Option<Position>,
    /// Start after `from`, because the subscriber has already read that event.
    pub after: bool,
    /// The kinds of events.
    pub filter: EventFilter,
    /// Continue with new events instead of ending at the current last block.
    pub follow: bool,
}

/// Where reading begins: a block, and how many of its events were read before.
#[derive(Clone, Copy)]
pub(super) struct Start {
    pub(super) height: u64,
    pub(super) skip: u32,
}

/// An open subscription. Dropping it ends it.
pub struct Subscription<T> {
    parts: mpsc::Receiver<Result<T, EventError>>,
}

/// The data that a subscription reads, with its current position.
pub(super) trait Source: Send + 'static {
    /// The unit of delivery to the subscriber.
    type Part: Send + 'static;

    /// Height of the next block to read.
    fn height(&self) -> u64;

    /// True if everything up to `head` has been returned.
    fn has_reached(&self, head: u64) -> bool {
        self.height() > head
    }

    /// Reads the next part, up to `head`. To keep each read short, it may return before it has found one.
    fn read(&mut self, log: &EventLog, head: u64) -> Result<Option<Self::Part>, EventError>;
}

impl<T: Send + 'static> Subscription<T> {
    pub(super) fn start(log: EventLog, source: impl Source<Part = T>, follow: bool) -> Self {
        let (sender, parts) = mpsc::channel(1);
        tokio::spawn(async move {
            if let Err(error) = serve(log, source, follow, &sender).await {
                if let EventError::Storage(error) = &error {
                    tracing::error!(%error, "cannot read events");
                }
                // A stalled subscriber may not receive this final error, and is then dropped without it.
                let _ = sender.send_timeout(Err(error), STALL_TIME_MAX).await;
            }
        });
        Self { parts }
    }

    /// The next events, in order, or `None` at the end. An error ends the subscription.
    pub async fn next(&mut self) -> Option<Result<T, EventError>> {
        self.parts.recv().await
    }
}

/// The events that a subscriber wants.
pub(super) struct Events<T> {
    height: u64,
    /// Number of leading events of the block to skip.
    skip: u32,
    block: Option<BlockEvents>,
    /// Events that were read but did not fit into a part.
    unsent: VecDeque<Event>,
    filter: EventFilter,
    /// Converts events to the subscriber's format on the reading thread.
    form: fn(Vec<Event>) -> T,
}

impl<T> Events<T> {
    pub(super) fn new(start: Start, filter: EventFilter, form: fn(Vec<Event>) -> T) -> Self {
        Self { height: start.height, skip: start.skip, block: None, unsent: VecDeque::new(), filter, form }
    }
}

impl<T: Send + 'static> Source for Events<T> {
    type Part = T;

    fn height(&self) -> u64 {
        self.height
    }

    fn has_reached(&self, head: u64) -> bool {
        self.height > head && self.unsent.is_empty()
    }

    fn read(&mut self, log: &EventLog, head: u64) -> Result<Option<T>, EventError> {
        let mut blocks = 0;
        while self.height <= head && blocks < BLOCKS_PER_READ_MAX && self.unsent.len() < EVENTS_PER_PART {
            let mut block = match self.block.take() {
                Some(block) => block,
                None => log.block(self.height)?,
            };
            if let Some(part) = log.part(&mut block)? {
                let wanted = |event: &Event| event.position.index >= self.skip && self.filter.wants(event.data.kind());
                self.unsent.extend(part.into_iter().filter(wanted));
                self.block = Some(block);
            } else {
                blocks += 1;
                (self.height, self.skip) = (self.height + 1, 0);
            }
        }
        let events: Vec<Event> = self.unsent.drain(..self.unsent.len().min(EVENTS_PER_PART)).collect();
        if self.unsent.capacity() > 2 * self.unsent.len() {
            self.unsent.shrink_to_fit();
        }
        Ok((!events.is_empty()).then(|| (self.form)(events)))
    }
}

async fn serve<S: Source>(
    log: EventLog,
    mut source: S,
    follow: bool,
    sender: &mpsc::Sender<Result<S::Part, EventError>>,
) -> Result<(), EventError> {
    let mut head_updates = log.head.clone();
    // Without `follow`, the subscription ends at the current head.
    let last = log.head()?;
    loop {
        let head = if follow { *head_updates.borrow_and_update() } else { last };
        while !source.has_reached(head) {
            let room = tokio::time::timeout(STALL_TIME_MAX, sender.reserve()).await;
            let Ok(room) = room.map_err(|_| EventError::Slow(STALL_TIME_MAX.as_secs()))? else { return Ok(()) };
            let read = log.read(source.height(), move |log| {
                let part = source.read(log, head);
                (source, part)
            });
            let read = tokio::select! {
                read = read => read?,
                () = sender.closed() => return Ok(()),
            };
            source = read.0;
            if let Some(part) = read.1? {
                room.send(Ok(part));
            }
        }
        if !follow {
            return Ok(());
        }
        tokio::select! {
            changed = head_updates.changed() => changed.map_err(|_| EventError::Stopping)?,
            () = sender.closed() => return Ok(()),
        }
    }
}
