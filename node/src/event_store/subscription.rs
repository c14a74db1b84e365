//! Subscriptions: history and what comes live, in one order, without a gap between the two, and never more in memory
//! than a few parts of blocks.
//!
//! There is no seam to get wrong: a subscription only ever reads the log behind its own position, and waits for the
//! head to move when it has reached it. What it read goes in parts of [`EVENTS_PER_PART`] into a channel of [`PARTS_WAITING_MAX`] places;
//! while those are taken it reads nothing, so a slow subscriber costs what it holds and nobody waits for it. One that takes nothing for
//! [`STALL_TIME_MAX`] is dropped, so that it does not keep its place for ever.

use std::time::Duration;

use bizra_ledger::events::{BlockEvents, Event, EventFilter, Position};
use tokio::sync::mpsc::error::SendTimeoutError;
use tokio::sync::{OwnedSemaphorePermit, mpsc};

use super::store::{EventError, EventLog};

/// Parts waiting for the subscriber.
const PARTS_WAITING_MAX: usize = 2;

/// Most events that the subscriber gets at once. As many are read together at least; the last body may add some 12,000.
const EVENTS_PER_PART: usize = 1_024;

/// Blocks read in one go, so that a filter which wants nothing of them does not keep others from reading.
pub(super) const BLOCKS_PER_READ_MAX: u32 = 64;

/// A subscriber that takes nothing for so long is dropped.
const STALL_TIME_MAX: Duration = Duration::from_mins(1);

/// What a subscriber wants.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SubscriptionRequest {
    /// Where to begin; behind the last block if absent.
    pub from: Option<Position>,
    /// Begin behind that position: it was read before.
    pub after: bool,
    /// The kinds of events.
    pub filter: EventFilter,
    /// Go on with events as they happen; else end at the last block there is.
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

/// What a subscription reads, from its place on.
pub(super) trait Source: Send + 'static {
    /// What the subscriber gets at once.
    type Part: Send + 'static;

    /// Height of the next block.
    fn height(&self) -> u64;

    /// Reads on, up to `head`. Gives up early rather than to read much.
    fn read(&mut self, log: &EventLog, head: u64) -> Result<Vec<Self::Part>, EventError>;
}

impl<T: Send + 'static> Subscription<T> {
    pub(super) fn start(
        log: EventLog,
        source: impl Source<Part = T>,
        follow: bool,
        room: OwnedSemaphorePermit,
    ) -> Self {
        let (sender, parts) = mpsc::channel(PARTS_WAITING_MAX);
        tokio::spawn(async move {
            let _room = room;
            if let Err(error) = serve(log, source, follow, &sender).await {
                if let EventError::Storage(error) = &error {
                    tracing::error!(%error, "cannot read events");
                }
                // The last word: to a stalled subscriber it may not get through, and then it is dropped without.
                let _ = sender.send_timeout(Err(error), STALL_TIME_MAX).await;
            }
        });
        Self { parts }
    }

    /// The next events, in order; `None` when there are no more to come. After an error there are none.
    pub async fn next(&mut self) -> Option<Result<T, EventError>> {
        self.parts.recv().await
    }
}

/// The events that a subscriber wants.
pub(super) struct Events<T> {
    height: u64,
    /// Events of the block that are not wanted any more.
    skip: u32,
    block: Option<BlockEvents>,
    filter: EventFilter,
    /// Makes of them what the subscriber wants, where they are read.
    form: fn(Vec<Event>) -> T,
}

impl<T> Events<T> {
    pub(super) fn new(start: Start, filter: EventFilter, form: fn(Vec<Event>) -> T) -> Self {
        Self { height: start.height, skip: start.skip, block: None, filter, form }
    }
}

impl<T: Send + 'static> Source for Events<T> {
    type Part = T;

    fn height(&self) -> u64 {
        self.height
    }

    fn read(&mut self, log: &EventLog, head: u64) -> Result<Vec<T>, EventError> {
        let mut events = Vec::new();
        let mut blocks = 0;
        while self.height <= head && blocks < BLOCKS_PER_READ_MAX && events.len() < EVENTS_PER_PART {
            let mut block = match self.block.take() {
                Some(block) => block,
                None => log.block(self.height)?,
            };
            if let Some(part) = log.part(&mut block)? {
                let wanted = |event: &Event| event.position.index >= self.skip && self.filter.wants(event.data.kind());
                events.extend(part.into_iter().filter(wanted));
                self.block = Some(block);
            } else {
                blocks += 1;
                (self.height, self.skip) = (self.height + 1, 0);
            }
        }
        let mut parts = Vec::new();
        while !events.is_empty() {
            let rest = events.split_off(events.len().min(EVENTS_PER_PART));
            parts.push((self.form)(std::mem::replace(&mut events, rest)));
        }
        Ok(parts)
    }
}

async fn serve<S: Source>(
    log: EventLog,
    mut source: S,
    follow: bool,
    sender: &mpsc::Sender<Result<S::Part, EventError>>,
) -> Result<(), EventError> {
    let mut news = log.head.clone();
    // Who does not follow gets what there is now.
    let last = log.head()?;
    loop {
        let head = if follow { *news.borrow_and_update() } else { last };
        while source.height() <= head {
            let read = log.read(source.height(), move |log| {
                let parts = source.read(log, head);
                (source, parts)
            });
            let read = tokio::select! {
                read = read => read?,
                () = sender.closed() => return Ok(()),
            };
            source = read.0;
            for part in read.1? {
                match sender.send_timeout(Ok(part), STALL_TIME_MAX).await {
                    Ok(()) => {}
                    Err(SendTimeoutError::Timeout(_)) => return Err(EventError::Slow(STALL_TIME_MAX.as_secs())),
                    Err(SendTimeoutError::Closed(_)) => return Ok(()),
                }
            }
        }
        if !follow {
            return Ok(());
        }
        tokio::select! {
            changed = news.changed() => changed.map_err(|_| EventError::Stopping)?,
            () = sender.closed() => return Ok(()),
        }
    }
}
