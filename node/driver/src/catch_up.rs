//! Tracks the heights that peers report, and schedules status broadcasts and requests for missing finalized blocks.

use std::collections::BTreeMap;

use bizra_simplex::types::{Height, Millis};

use crate::driver::NodeIndex;

/// Time between two requests for a range, in milliseconds.
const RANGE_INTERVAL: u64 = 500;

/// The state of block synchronization with peers.
pub(crate) struct CatchUp {
    /// The last finalized height that each peer reported.
    heights: BTreeMap<NodeIndex, Height>,
    /// When to request finalized blocks next; `None` while there is no sign that any are missing.
    range_due: Option<Millis>,
    /// When a range was last requested.
    range_requested: Millis,
    ranges_paused: bool,
    /// The peers to ask instead of the validators. Usually empty.
    pub(crate) sources: Vec<NodeIndex>,
    /// The peers whose height a full node trusts. Usually empty.
    pub(crate) upstreams: Vec<NodeIndex>,
    /// The number of peer selections so far, which seeds the next one.
    attempts: u64,
    next_status: Millis,
}

impl CatchUp {
    pub(crate) fn new(now: Millis) -> Self {
        Self {
            heights: BTreeMap::new(),
            range_due: None,
            range_requested: Millis(0),
            ranges_paused: false,
            sources: Vec::new(),
            upstreams: Vec::new(),
            attempts: 0,
            next_status: now,
        }
    }

    pub(crate) fn note_height(&mut self, node: NodeIndex, height: Height) {
        self.heights.insert(node, height);
    }

    pub(crate) fn remove_peer(&mut self, node: NodeIndex) {
        self.heights.remove(&node);
    }

    /// Returns the height that a peer reported last, or 0 if it has reported none.
    pub(crate) fn height(&self, node: NodeIndex) -> Height {
        self.heights.get(&node).copied().unwrap_or_default()
    }

    pub(crate) fn heights(&self) -> impl Iterator<Item = (NodeIndex, Height)> {
        self.heights.iter().map(|(node, height)| (*node, *height))
    }

    pub(crate) fn pause_ranges(&mut self, paused: bool) {
        self.ranges_paused = paused;
    }

    /// Schedules a range request, no sooner than [`RANGE_INTERVAL`] after the previous one.
    pub(crate) fn want_range(&mut self, now: Millis) {
        self.range_due.get_or_insert(now.max(self.range_requested.plus(RANGE_INTERVAL)));
    }

    /// Makes a scheduled range request due immediately, because the node has made progress.
    pub(crate) fn expedite_range(&mut self, now: Millis) {
        self.range_due = self.range_due.map(|_| now);
    }

    /// Returns the time of the next range request, unless none is scheduled or requests are paused.
    pub(crate) fn range_due(&self) -> Option<Millis> {
        self.range_due.filter(|_| !self.ranges_paused)
    }

    /// Records a range request, and schedules another one if the node is still `behind`.
    pub(crate) fn note_range_requested(&mut self, now: Millis, behind: bool) {
        self.range_requested = now;
        self.range_due = behind.then(|| now.plus(RANGE_INTERVAL));
    }

    pub(crate) fn next_status(&self) -> Millis {
        self.next_status
    }

    /// Returns true if the status must be broadcast now, and schedules the next broadcast.
    pub(crate) fn take_status(&mut self, now: Millis, interval_milliseconds: u64) -> bool {
        let due = self.next_status <= now;
        if due {
            self.next_status = now.plus(interval_milliseconds);
        }
        due
    }

    /// Picks a peer pseudo-randomly. Round-robin would not work: with as many requests per round as there are peers,
    /// each request would reach the same peer every time, and a Byzantine peer would never be bypassed.
    pub(crate) fn pick(&mut self, peers: &[NodeIndex]) -> Option<NodeIndex> {
        self.attempts = self.attempts.wrapping_add(1);
        (!peers.is_empty()).then(|| peers[(scatter(self.attempts) % peers.len() as u64) as usize])
    }
}

/// Spreads consecutive numbers evenly (the finalizer of `SplitMix64`, Steele et al. 2014).
fn scatter(number: u64) -> u64 {
    let number = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}
