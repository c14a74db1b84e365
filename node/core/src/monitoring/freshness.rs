//! Decides whether the node's state is current (ADR 0067). Performs no I/O and reads no clock.
//!
//! Every quorum includes one of any validators with more than a third of the power. Such validators therefore prove that
//! the node is behind if they report a greater height, and confirm that it is current if they do not. A full node that
//! reaches too few validators relies on an upstream peer that is current itself.

use std::cmp::Reverse;
use std::time::{Duration, Instant};

use bizra_proto::v1::{Freshness, SyncState};
use bizra_simplex::Thresholds;

/// A node more than this many blocks behind counts as catching up.
const IN_SYNC_BLOCKS: u64 = 3;
/// How long a current node may lack a block or a current upstream peer. A busy node often lags for a moment.
const TOLERANCE: Duration = Duration::from_secs(5);

/// What the node learns about the chain outside consensus.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Signals {
    /// The height that an honest validator has reached according to heartbeats, which arrive even if no peer can
    /// connect to this node.
    pub(crate) heartbeat_height: u64,
    /// When an upstream peer was last known to be current.
    pub(crate) upstream_current_at: Option<Instant>,
}

/// What the node knows at one moment.
#[derive(Clone, Debug, Default)]
pub(crate) struct Observation {
    pub(crate) executed: u64,
    /// The driver's network height, and whether enough peers have recently reported for it.
    pub(crate) network_height: u64,
    pub(crate) knows_network: bool,
    /// The signing record proves that the node lacks blocks (S7).
    pub(crate) is_behind_record: bool,
    /// The recent height and the power of each validator, including this node.
    pub(crate) reports: Vec<(u64, u64)>,
    pub(crate) total_power: u64,
    pub(crate) is_downloading_snapshot: bool,
    pub(crate) signals: Signals,
}

/// The fields of the status that follow from the observations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Assessment {
    pub(crate) sync_state: SyncState,
    pub(crate) freshness: Freshness,
    pub(crate) network_height: u64,
}

/// Follows the observations of one run of the node.
#[derive(Debug, Default)]
pub(crate) struct FreshnessTracker {
    freshness: Freshness,
    /// A height that the node lacks, and since when.
    awaited: Option<(u64, Instant)>,
}

impl FreshnessTracker {
    pub(crate) fn assess(&mut self, seen: Observation, now: Instant) -> Assessment {
        let is_recent = |since| now.saturating_duration_since(since) < TOLERANCE;
        let lacks_blocks = seen.is_behind_record || seen.is_downloading_snapshot;
        let lacks = |height: u64| lacks_blocks || height.saturating_sub(seen.executed) > IN_SYNC_BLOCKS;
        let network_height = seen.network_height.max(seen.signals.heartbeat_height);

        // The lowest height that more than a third of the power does not exceed.
        let descending = seen.reports.into_iter().map(|(height, power)| (Reverse(height), power));
        let ceiling = Thresholds::of(seen.total_power).reached(descending).map(|height| height.0);
        let has_current_upstream = seen.knows_network && seen.signals.upstream_current_at.is_some_and(is_recent);
        let has_source = ceiling.is_some() || has_current_upstream;
        let target = network_height.max(ceiling.unwrap_or(0));

        // The target falls when further reports outweigh a false one.
        self.awaited.take_if(|(height, _)| target.min(*height) <= seen.executed);
        let is_overdue = target > seen.executed && !is_recent(self.awaited.get_or_insert((target, now)).1);
        let is_outdated = is_overdue || seen.is_behind_record;
        let is_starting = self.freshness == Freshness::Unspecified && !seen.knows_network && !is_outdated;

        self.freshness = match () {
            () if is_starting => Freshness::Unspecified,
            () if !has_source => Freshness::Unconfirmed,
            () if !lacks(target) => Freshness::Current,
            () if !is_outdated && !is_stale(self.freshness) => self.freshness,
            () if lacks(network_height) => Freshness::Behind,
            () => Freshness::Unconfirmed,
        };

        // Heartbeats overtake blocks, so their height counts only after the tolerance.
        let sync_state = match () {
            () if self.freshness == Freshness::Current && !lacks(seen.network_height) => SyncState::InSync,
            () if lacks(network_height) => SyncState::CatchingUp,
            () => SyncState::Starting,
        };
        Assessment { sync_state, freshness: self.freshness, network_height }
    }
}

/// True if clients should use another node. A node that has just started is neither stale nor current.
pub(crate) fn is_stale(freshness: Freshness) -> bool {
    matches!(freshness, Freshness::Behind | Freshness::Unconfirmed)
}

#[cfg(test)]
#[path = "freshness_tests.rs"]
mod tests;
