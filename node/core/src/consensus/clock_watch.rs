//! Reports a jump of the wall clock, and a chain whose time is ahead of that clock (H4).

use std::time::Duration;

use bizra_driver::Driver;
use bizra_monitoring::block_age;

use super::disk::NodeDisk;
use super::keys::NodeKeys;
use super::metrics::ConsensusMetrics;
use super::runtime::LOG_TARGET;
use crate::util::clock::now_milliseconds;

/// Blocks follow a smaller jump within as many seconds, so it is not logged.
const JUMP_LOGGED_FROM: Duration = Duration::from_secs(5);

/// Remembers what was logged, so that each incident has one line.
#[derive(Default)]
pub(super) struct ClockWatch {
    has_jumped: bool,
    is_chain_ahead: bool,
}

impl ClockWatch {
    pub(super) fn check(&mut self, driver: &Driver<NodeDisk, NodeKeys>, metrics: &ConsensusMetrics) {
        let jump = Duration::from_millis(driver.clock_jump_milliseconds());
        let has_jumped = jump >= JUMP_LOGGED_FROM;
        if has_jumped && !self.has_jumped {
            tracing::warn!(
                target: LOG_TARGET,
                seconds = jump.as_secs(),
                "the clock has jumped ahead; this node's blocks follow it if it stays there, or when the node restarts"
            );
        }
        self.has_jumped = has_jumped;
        metrics.clock_jump.set(jump.as_secs().cast_signed());

        let ahead = block_age(driver.core().anchor().block.time_milliseconds, now_milliseconds()).err();
        if let Some(ahead) = ahead.filter(|_| !self.is_chain_ahead) {
            tracing::warn!(target: LOG_TARGET, "the last finalized block is {ahead}");
        }
        self.is_chain_ahead = ahead.is_some();
        metrics.time_ahead.set(ahead.map_or(0, |ahead| ahead.0.as_secs().cast_signed()));
    }
}
