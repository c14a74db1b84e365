//! Tracks the heights that peers report, and schedules status broadcasts and requests for missing finalized blocks.

use std::collections::BTreeMap;

use bizra_simplex::types::{Height, Millis};

use crate::driver::NodeIndex;
use crate::scheduler::scatter;

/// Time between two requests for a range, in milliseconds.
const RANGE_INTERVAL: u64 = 500;

/// How long a reported height counts, in milliseconds. Peers report every second.
const REPORT_LIFETIME: u64 = 10_000;

/// A gap of this many milliseconds between reports is an outage. For as long again, the peer's messages may be old.
const REPORT_OVERDUE: u64 = 3_000;

/// A peer that is more than this many blocks behind is sent no new batches.
const LAGGING_BLOCKS: u64 = 64;

/// The finalized height that a peer reported last.
#[derive(Clone, Copy)]
struct Report {
    height: Height,
    arrived: Millis,
    is_lagging: bool,
    /// Until when the peer's messages may have waited for the end of an outage.
    delayed_until: Millis,
}

impl Report {
    fn delayed_until(&self, now: Millis) -> Millis {
        if now < self.arrived.plus(REPORT_OVERDUE) { self.delayed_until } else { now.plus(REPORT_OVERDUE) }
    }

    fn counts(&self, now: Millis) -> bool {
        now < self.arrived.plus(REPORT_LIFETIME)
    }
}

/// The state of block synchronization with peers.
pub(crate) struct CatchUp {
    reports: BTreeMap<NodeIndex, Report>,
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
            reports: BTreeMap::new(),
            range_due: None,
            range_requested: Millis(0),
            ranges_paused: false,
            sources: Vec::new(),
            upstreams: Vec::new(),
            attempts: 0,
            next_status: now,
        }
    }

    pub(crate) fn note_height(&mut self, now: Millis, node: NodeIndex, height: Height, own: Height) {
        let is_lagging = own.0.saturating_sub(height.0) > LAGGING_BLOCKS;
        let delayed_until = self.reports.get(&node).map_or_default(|report| report.delayed_until(now));
        self.reports.insert(node, Report { height, arrived: now, is_lagging, delayed_until });
    }

    /// A peer that sends queries but no longer reports its height is rebuilding its database (S7), so it lags.
    pub(crate) fn note_query(&mut self, now: Millis, node: NodeIndex) {
        if let Some(report) = self.reports.get_mut(&node) {
            report.is_lagging |= !report.counts(now);
        }
    }

    pub(crate) fn remove_peer(&mut self, node: NodeIndex) {
        self.reports.remove(&node);
    }

    /// Returns the height that a peer reported last, however long ago, or 0 if it has reported none.
    pub(crate) fn height(&self, node: NodeIndex) -> Height {
        self.reports.get(&node).map_or_default(|report| report.height)
    }

    /// Returns the last report of each peer, however old.
    pub(crate) fn last_heights(&self) -> impl Iterator<Item = (NodeIndex, Height)> {
        self.reports.iter().map(|(node, report)| (*node, report.height))
    }

    /// Returns the reported heights that have not expired.
    pub(crate) fn heights(&self, now: Millis) -> impl Iterator<Item = (NodeIndex, Height)> {
        self.reports.iter().filter(move |(_, report)| report.counts(now)).map(|(node, report)| (*node, report.height))
    }

    pub(crate) fn is_live(&self, now: Millis, node: NodeIndex) -> bool {
        self.reports.get(&node).is_some_and(|report| report.counts(now))
    }

    pub(crate) fn is_delayed(&self, now: Millis, node: NodeIndex) -> bool {
        self.reports.get(&node).is_some_and(|report| now < report.delayed_until(now))
    }

    pub(crate) fn is_lagging(&self, node: NodeIndex) -> bool {
        self.reports.get(&node).is_some_and(|report| report.is_lagging)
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
