//! The time in headers (H4): which time a leader proposes, and when a validator accepts it.
//!
//! A validator delays its vote for a block that is too far ahead of its clock. It does not judge the block invalid,
//! because clocks differ: a quorum may notarize it, and it must then be possible to finalize it. The parent's time is
//! always acceptable, so a leader whose time was not accepted falls back to it. The chain thus continues whatever the
//! clocks show.

use bizra_simplex::Protocol;
use bizra_simplex::planted::{Bug, planted};
use bizra_simplex::types::{Epoch, Millis, View};

/// How long a leader repeats the parent's time before it tries its own clock again, in milliseconds.
const FALLBACK_DURATION: u64 = 30_000;

/// Returns the reading of this node's wall clock from which it accepts a block's `time`.
pub(crate) fn acceptable_from(time: u64, parent_time: u64, protocol: Protocol) -> u64 {
    if time <= parent_time || planted(Bug::TimeUnbounded) {
        return 0;
    }
    time.saturating_sub(protocol.rules().time_ahead_max_milliseconds())
}

/// A proposal with the time of this node's own clock.
#[derive(Debug)]
struct Attempt {
    view: (Epoch, View),
    time: u64,
}

/// Chooses the time of this node's blocks.
#[derive(Debug, Default)]
pub(crate) struct LeaderClock {
    attempt: Option<Attempt>,
    fallback_until: Millis,
}

impl LeaderClock {
    /// Returns the time for the block of a view. If the chain has not reached the time that this node proposed in its
    /// previous turn, this node's clock may be fast.
    pub(crate) fn propose(
        &mut self,
        now: Millis,
        wall_milliseconds: u64,
        view: (Epoch, View),
        parent_time: u64,
    ) -> u64 {
        let has_failed = self.attempt.take().is_some_and(|last| last.view != view && last.time > parent_time);
        if has_failed {
            self.fallback_until = now.plus(FALLBACK_DURATION);
        }
        if now < self.fallback_until {
            return parent_time;
        }

        self.attempt = Some(Attempt { view, time: wall_milliseconds });
        wall_milliseconds
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_whose_time_was_not_reached_repeats_the_parents_for_a_while() {
        let mut clock = LeaderClock::default();
        let mut propose = |now, view, parent| clock.propose(Millis(now), 1_000 + now, (Epoch(0), View(view)), parent);
        assert_eq!(propose(0, 1, 900), 1_000);
        assert_eq!(propose(1, 1, 950), 1_001, "the same view is built again on a better parent");
        assert_eq!(propose(100, 5, 1_001), 1_100);
        assert_eq!(propose(200, 9, 1_050), 1_050);
        assert_eq!(propose(199 + FALLBACK_DURATION, 13, 1_060), 1_060);
        assert_eq!(propose(200 + FALLBACK_DURATION, 17, 1_070), 1_200 + FALLBACK_DURATION);
    }
}
