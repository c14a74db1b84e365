//! Limits the number of admitted transactions that wait for finality. Admitting more than the chain can finalize soon
//! would only add latency, so it is better to reject them immediately.

use std::time::{Duration, Instant};

/// Target wait for finality of the last transaction in the backlog.
const WAIT_TARGET: Duration = Duration::from_secs(2);

/// Minimum limit, which absorbs a burst after an idle period or during a short stall of the chain.
const BACKLOG_MIN: usize = 8_192;

/// Maximum limit at any rate. Each transaction takes about 200 bytes.
const BACKLOG_MAX: usize = 262_144;

/// Counts the locally admitted transactions that were finalized, in windows of [`WAIT_TARGET`]. A backlog of that size
/// takes about one window to drain (Little's law).
pub(super) struct Backlog {
    window_start: Instant,
    in_this_window: usize,
    in_last_window: usize,
}

impl Backlog {
    pub(super) fn new(now: Instant) -> Self {
        Self { window_start: now, in_this_window: 0, in_last_window: 0 }
    }

    /// Counts one finalized transaction.
    pub(super) fn record_finalized(&mut self, now: Instant) {
        self.turn(now);
        self.in_this_window = self.in_this_window.saturating_add(1);
    }

    /// The current backlog limit.
    pub(super) fn limit(&mut self, now: Instant) -> usize {
        self.turn(now);
        self.in_this_window.max(self.in_last_window).clamp(BACKLOG_MIN, BACKLOG_MAX)
    }

    fn turn(&mut self, now: Instant) {
        let elapsed = now.saturating_duration_since(self.window_start);
        if elapsed < WAIT_TARGET {
            return;
        }
        let next_is_over = elapsed >= WAIT_TARGET * 2;
        self.in_last_window = if next_is_over { 0 } else { self.in_this_window };
        self.in_this_window = 0;
        self.window_start = if next_is_over { now } else { self.window_start + WAIT_TARGET };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finalize(backlog: &mut Backlog, count: usize, now: Instant) {
        (0..count).for_each(|_| backlog.record_finalized(now));
    }

    #[test]
    fn the_backlog_follows_the_rate_of_finality() {
        let start = Instant::now();
        let mut backlog = Backlog::new(start);
        assert_eq!(backlog.limit(start), BACKLOG_MIN);
        finalize(&mut backlog, 20_000, start + WAIT_TARGET / 2);
        assert_eq!(backlog.limit(start + WAIT_TARGET / 2), 20_000);
        finalize(&mut backlog, 100, start + WAIT_TARGET);
        assert_eq!(backlog.limit(start + WAIT_TARGET), 20_000, "the last full window counts");
        assert_eq!(backlog.limit(start + WAIT_TARGET * 2), BACKLOG_MIN, "a slow window, then the limit follows");
        finalize(&mut backlog, BACKLOG_MAX + 1, start + WAIT_TARGET * 2);
        assert_eq!(backlog.limit(start + WAIT_TARGET * 2), BACKLOG_MAX);
    }

    #[test]
    fn a_stalled_chain_admits_only_one_burst() {
        let start = Instant::now();
        let mut backlog = Backlog::new(start);
        finalize(&mut backlog, 20_000, start);
        assert_eq!(backlog.limit(start + WAIT_TARGET * 3), BACKLOG_MIN);
    }
}
