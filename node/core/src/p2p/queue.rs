//! The send queue of one lane to one peer. It is bounded in bytes and drops the oldest frames on overflow.

use std::collections::VecDeque;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::CONSENSUS_FRAME_MAX_BYTES;

const KIBIBYTE: usize = 1024;
const MEBIBYTE: usize = 1024 * KIBIBYTE;

/// Limits of one lane for one peer. Sending is bounded in memory, and receiving in memory and rate.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// Maximum bytes queued for sending, which bounds the memory used for a slow or unreachable peer. The oldest frames
    /// are dropped on overflow.
    pub(super) queue_max_bytes: usize,
    /// Maximum bytes received but not consumed yet. A flooding peer delays only itself.
    pub(super) unconsumed_max_bytes: usize,
    /// Minimum cost of a received frame, so that many small frames are bounded too.
    pub(super) frame_cost_min_bytes: usize,
    /// Sustained inbound rate, far above what an honest peer sends.
    pub(super) bytes_per_second: u64,
    /// Inbound burst size.
    pub(super) burst_bytes: u64,
}

/// Queues minutes of votes, and allows 2,000 frames per second where about 300 are typical.
const CONSENSUS_LIMITS: Limits = Limits {
    queue_max_bytes: 4 * MEBIBYTE,
    unconsumed_max_bytes: 4 * MEBIBYTE,
    frame_cost_min_bytes: 4 * KIBIBYTE,
    bytes_per_second: 8 << 20,
    burst_bytes: 8 << 20,
};
/// Queues about thirty batches, and allows 64 MiB per second where one origin sends about 10 at full load.
const DATA_LIMITS: Limits = Limits {
    queue_max_bytes: 16 * MEBIBYTE,
    unconsumed_max_bytes: 16 * MEBIBYTE,
    frame_cost_min_bytes: 16 * KIBIBYTE,
    bytes_per_second: 64 << 20,
    burst_bytes: 64 << 20,
};
/// Queues the responses to all outstanding requests of a node that is catching up.
const SYNC_LIMITS: Limits = Limits { queue_max_bytes: 32 * MEBIBYTE, ..DATA_LIMITS };

/// Per-frame overhead in a queue, so that empty frames are bounded too.
const FRAME_OVERHEAD_BYTES: usize = 64;

/// A class of traffic. Each has its own connection to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lane {
    /// Votes, proposals, blocks and certificates.
    Consensus,
    /// New batches.
    Data,
    /// Requests and their responses.
    Sync,
}

impl Lane {
    pub(super) const COUNT: usize = 3;
    pub(super) const ALL: [Self; Self::COUNT] = [Self::Consensus, Self::Data, Self::Sync];

    /// The lane of a frame that is neither a request nor a response, selected by its length.
    pub(super) fn of(frame: &Bytes) -> Self {
        if frame.len() > CONSENSUS_FRAME_MAX_BYTES { Self::Data } else { Self::Consensus }
    }

    pub(super) fn number(self) -> u8 {
        self as u8
    }

    pub(super) fn from_number(number: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|lane| lane.number() == number)
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Consensus => "consensus",
            Self::Data => "data",
            Self::Sync => "sync",
        }
    }

    pub(super) fn limits(self) -> Limits {
        match self {
            Self::Consensus => CONSENSUS_LIMITS,
            Self::Data => DATA_LIMITS,
            Self::Sync => SYNC_LIMITS,
        }
    }

    /// What a received frame costs its sender.
    pub(super) fn cost_bytes(self, length: usize) -> usize {
        length.max(self.limits().frame_cost_min_bytes)
    }
}

/// A queue that any thread may push to and one task receives from.
#[derive(Debug)]
pub(super) struct Queue {
    max_bytes: usize,
    waiting: Mutex<Waiting>,
    filled: Notify,
}

#[derive(Debug, Default)]
struct Waiting {
    frames: VecDeque<Bytes>,
    bytes: usize,
}

impl Queue {
    pub(super) fn new(lane: Lane) -> Self {
        Self { max_bytes: lane.limits().queue_max_bytes, waiting: Mutex::default(), filled: Notify::new() }
    }

    /// Appends a frame and returns the number of older frames dropped to fit it. Blocks only on a short lock.
    pub(super) fn push(&self, frame: Bytes) -> u64 {
        let mut waiting = self.waiting.lock();
        waiting.bytes += cost(&frame);
        waiting.frames.push_back(frame);
        let mut dropped = 0;
        while waiting.bytes > self.max_bytes && waiting.frames.len() > 1 {
            if let Some(oldest) = waiting.frames.pop_front() {
                waiting.bytes -= cost(&oldest);
                dropped += 1;
            }
        }
        drop(waiting);
        self.filled.notify_one();
        dropped
    }

    /// Drops all frames of one kind, except the newest.
    pub(super) fn keep_newest(&self, is_of_kind: impl Fn(&Bytes) -> bool) {
        let mut waiting = self.waiting.lock();
        let Some(newest) = waiting.frames.iter().rposition(&is_of_kind) else { return };

        let mut later = waiting.frames.split_off(newest);
        waiting.frames.retain(|frame| !is_of_kind(frame));
        waiting.frames.append(&mut later);
        waiting.bytes = waiting.frames.iter().map(cost).sum();
    }

    /// Waits for the next frame. This method is cancel safe.
    pub(super) async fn next(&self) -> Bytes {
        loop {
            if let Some(frame) = self.pop() {
                return frame;
            }
            self.filled.notified().await;
        }
    }

    fn pop(&self) -> Option<Bytes> {
        let mut waiting = self.waiting.lock();
        let frame = waiting.frames.pop_front()?;
        waiting.bytes -= cost(&frame);
        Some(frame)
    }
}

fn cost(frame: &Bytes) -> usize {
    frame.len() + FRAME_OVERHEAD_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frames_length_decides_its_lane() {
        assert_eq!(Lane::of(&Bytes::from(vec![0; CONSENSUS_FRAME_MAX_BYTES])), Lane::Consensus);
        assert_eq!(Lane::of(&Bytes::from(vec![0; CONSENSUS_FRAME_MAX_BYTES + 1])), Lane::Data);
    }

    #[tokio::test]
    async fn frames_come_out_in_order_and_the_oldest_go_on_overflow() {
        let queue = Queue::new(Lane::Data);
        let mebibyte = |number: u8| Bytes::from(vec![number; 1024 * 1024]);
        let dropped: u64 = (0..20).map(|number| queue.push(mebibyte(number))).sum();
        assert_eq!(dropped, 5, "15 frames with their overhead fit 16 MiB");
        for number in 5..20 {
            assert_eq!(queue.next().await, mebibyte(number));
        }
        assert_eq!(queue.waiting.lock().bytes, 0);
    }

    #[test]
    fn dropping_the_older_frames_of_a_kind_frees_their_space() {
        let queue = Queue::new(Lane::Consensus);
        for frame in ["status 1", "vote 1", "status 2", "vote 2"] {
            queue.push(Bytes::from(frame));
        }

        queue.keep_newest(|frame| frame.starts_with(b"status"));
        assert_eq!(std::iter::from_fn(|| queue.pop()).collect::<Vec<_>>(), ["vote 1", "status 2", "vote 2"]);
        assert_eq!(queue.waiting.lock().bytes, 0);
    }

    #[test]
    fn empty_frames_are_bounded_too() {
        let queue = Queue::new(Lane::Consensus);
        let dropped: u64 = (0..100_000).map(|_| queue.push(Bytes::new())).sum();
        assert_eq!(100_000 - dropped, (CONSENSUS_LIMITS.queue_max_bytes / FRAME_OVERHEAD_BYTES) as u64);
    }
}
