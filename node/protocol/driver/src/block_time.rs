//! The time in headers (H4): which time a leader proposes, and when a validator accepts it.
//!
//! A validator delays its vote for a block that is too far ahead of its clock. It does not judge the block invalid,
//! because clocks differ: a quorum may notarize it, and it must then be possible to finalize it. The parent's time is
//! always acceptable, so a leader whose time was not accepted falls back to it. The chain thus continues whatever the
//! clocks show.
//!
//! Header time never decreases, so one block from the future misdates all blocks until that time. Voters cannot prevent
//! this if all clocks share a wrong time source. A leader therefore does not follow a jump of its wall clock at once.

use bizra_simplex::Protocol;
use bizra_simplex::planted::{Bug, planted};
use bizra_simplex::types::{Epoch, Millis, View};

/// How long a leader repeats the parent's time before it tries its own clock again, in milliseconds.
const FALLBACK_DURATION: u64 = 30_000;

/// How many times faster than the monotonic clock a leader's time may advance.
const SPEED_MAX: u64 = 2;

/// A jump of the wall clock is believed once it has lasted this many milliseconds, and the fraction of its size that
/// [`JUMP_WAIT_DIVISOR`] gives. A machine that was suspended sees the same jump as one with a wrong time source, but its
/// clock does not jump back.
const JUMP_WAIT_MIN: u64 = 60_000;

/// A larger jump would do more harm, so it waits longer: 86 s for a day, and 43 minutes for a month.
const JUMP_WAIT_DIVISOR: u64 = 1_000;

/// Returns the reading of this node's wall clock from which it accepts a block's `time`.
pub(crate) fn acceptable_from(time: u64, parent_time: u64, protocol: Protocol) -> u64 {
    if time <= parent_time || planted(Bug::TimeUnbounded) {
        return 0;
    }
    time.saturating_sub(protocol.rules().time_ahead_max_milliseconds())
}

/// The wall clock without its sudden jumps ahead. It is never ahead of the wall clock.
#[derive(Debug)]
struct SteadyClock {
    time: u64,
    /// The readings of the monotonic clock and the wall clock at the last update.
    now: Millis,
    wall: u64,
    /// When `time` last equaled the wall clock.
    agreed_at: Millis,
}

impl SteadyClock {
    fn advance(&mut self, now: Millis, wall: u64) {
        let elapsed = now.0.saturating_sub(self.now.0);
        let was_held_back = self.time < self.wall;
        self.time = self.time.saturating_add(elapsed.saturating_mul(SPEED_MAX)).min(wall);
        self.now = now;
        self.wall = wall;

        // The wait starts when the jump is seen, however long ago the previous reading was.
        if !was_held_back {
            self.agreed_at = now;
        }
        let wait = JUMP_WAIT_MIN.max((wall - self.time) / JUMP_WAIT_DIVISOR);
        if now >= self.agreed_at.plus(wait) {
            self.time = wall;
        }
    }

    /// Follows a jump as far as the chain has already made it.
    fn catch_up(&mut self, chain_time: u64) {
        self.time = self.time.max(chain_time.min(self.wall));
    }
}

/// A proposal with the time of this node's own clock.
#[derive(Debug)]
struct Attempt {
    view: (Epoch, View),
    time: u64,
}

/// Chooses the time of this node's blocks.
#[derive(Debug)]
pub(crate) struct LeaderClock {
    clock: SteadyClock,
    attempt: Option<Attempt>,
    fallback_until: Millis,
}

impl LeaderClock {
    /// A process believes the wall clock with which it starts.
    pub(crate) fn new(now: Millis, wall_milliseconds: u64) -> Self {
        let clock = SteadyClock { time: wall_milliseconds, now, wall: wall_milliseconds, agreed_at: now };
        Self { clock, attempt: None, fallback_until: Millis(0) }
    }

    /// Takes the readings of both clocks, and the time of the last finalized block. Call it in every turn.
    pub(crate) fn advance(&mut self, now: Millis, wall_milliseconds: u64, chain_time: u64) {
        self.clock.advance(now, wall_milliseconds);
        self.clock.catch_up(chain_time);
    }

    /// Returns by how many milliseconds the wall clock has jumped ahead of the time that this node would propose.
    pub(crate) fn held_back_milliseconds(&self) -> u64 {
        self.clock.wall - self.clock.time
    }

    /// Returns the time for the block of a view. If the chain has not reached the time that this node proposed in its
    /// previous turn, this node's clock may be fast.
    pub(crate) fn propose(&mut self, view: (Epoch, View), parent_time: u64) -> u64 {
        let SteadyClock { time, now, .. } = self.clock;
        let has_failed = self.attempt.take().is_some_and(|last| last.view != view && last.time > parent_time);
        if has_failed {
            self.fallback_until = now.plus(FALLBACK_DURATION);
        }
        if now < self.fallback_until {
            return parent_time;
        }

        self.attempt = Some(Attempt { view, time });
        time
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000;
    const HOUR: u64 = 3_600 * SECOND;
    const DAY: u64 = 24 * HOUR;
    /// The true time at which a test begins.
    const START: u64 = 1_000 * DAY;

    /// A leader that takes a turn every second, and whose blocks are all finalized.
    struct Leader {
        clock: LeaderClock,
        now: u64,
        chain_time: u64,
    }

    impl Leader {
        fn new() -> Self {
            Self { clock: LeaderClock::new(Millis(0), START), now: 0, chain_time: START }
        }

        /// Runs with a wall clock that is `offset` ahead of the monotonic one, and returns the chain's offset.
        fn run(&mut self, seconds: u64, offset: u64) -> u64 {
            for _ in 0..seconds {
                self.now += SECOND;
                self.clock.advance(Millis(self.now), START + self.now + offset, self.chain_time);
                let time = self.clock.propose((Epoch(0), View(self.now)), self.chain_time);
                self.chain_time = self.chain_time.max(time);
            }
            self.chain_time - START - self.now
        }
    }

    #[test]
    fn a_jump_that_is_corrected_misdates_blocks_only_for_as_long_as_it_lasted() {
        for (jump, seconds) in [(30 * DAY, 4), (30 * DAY, 40 * 60), (HOUR, 59)] {
            let mut leader = Leader::new();
            assert_eq!(leader.run(seconds, jump), seconds * SECOND);
            assert_eq!(leader.clock.held_back_milliseconds(), jump - seconds * SECOND);
            assert_eq!(leader.run(seconds, 0), 0);
            assert_eq!(leader.run(1, jump), SECOND, "the next jump waits again");
        }
    }

    #[test]
    fn a_chain_whose_machines_were_all_suspended_returns_to_the_right_time() {
        for (suspended, seconds) in [(5 * SECOND, 5), (8 * HOUR, 61), (3 * DAY, 260)] {
            let mut leader = Leader::new();
            assert!(leader.run(seconds - 1, suspended) < suspended);
            assert_eq!(leader.run(1, suspended), suspended);
        }
    }

    #[test]
    fn one_suspended_machine_follows_the_time_of_the_chain_at_once() {
        let mut leader = Leader::new();
        leader.chain_time = START + 30 * DAY;
        assert_eq!(leader.run(2, 30 * DAY), 30 * DAY);
    }

    #[test]
    fn the_first_block_after_a_halt_or_a_start_has_the_right_time() {
        let mut halted = LeaderClock::new(Millis(0), START);
        for now in (0..=8 * HOUR).step_by(SECOND as usize) {
            halted.advance(Millis(now), START + now, START);
        }
        let mut started = LeaderClock::new(Millis(0), START + 8 * HOUR);
        started.advance(Millis(0), START + 8 * HOUR, START);

        for mut clock in [halted, started] {
            assert_eq!(clock.propose((Epoch(0), View(1)), START), START + 8 * HOUR);
        }
    }

    #[test]
    fn a_leader_whose_time_was_not_reached_repeats_the_parents_for_a_while() {
        let mut clock = LeaderClock::new(Millis(0), 1_000);
        let mut propose = |now, view, parent| {
            clock.advance(Millis(now), 1_000 + now, parent);
            clock.propose((Epoch(0), View(view)), parent)
        };
        assert_eq!(propose(0, 1, 900), 1_000);
        assert_eq!(propose(1, 1, 950), 1_001, "the same view is built again on a better parent");
        assert_eq!(propose(100, 5, 1_001), 1_100);
        assert_eq!(propose(200, 9, 1_050), 1_050);
        assert_eq!(propose(199 + FALLBACK_DURATION, 13, 1_060), 1_060);
        assert_eq!(propose(200 + FALLBACK_DURATION, 17, 1_070), 1_200 + FALLBACK_DURATION);
    }
}
