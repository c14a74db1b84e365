//! A byte rate limiter in one atomic word, with no lock and no allocation.
//!
//! It implements the generic cell rate algorithm (ITU-T I.371). The budget stores only the time at which everything
//! spent so far is paid back. Spending advances that time, and callers do not wait while it is less than one burst
//! ahead.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

const NANOSECONDS: u128 = 1_000_000_000;

/// A rate limit on one resource that a peer consumes.
#[derive(Debug)]
pub(super) struct Budget {
    bytes_per_second: u64,
    burst_nanoseconds: u64,
    began: Instant,
    /// Nanoseconds after `began` at which all is paid back.
    paid_back: AtomicU64,
}

impl Budget {
    /// Creates a full budget of `burst_bytes` that refills at the given rate, which must be above zero.
    pub(super) fn new(bytes_per_second: u64, burst_bytes: u64) -> Self {
        Self {
            bytes_per_second,
            burst_nanoseconds: nanoseconds(burst_bytes, bytes_per_second),
            began: Instant::now(),
            paid_back: AtomicU64::new(0),
        }
    }

    /// Spends bytes and returns how long a throttled caller must wait. The wait is zero while the budget lasts.
    pub(super) fn spend(&self, bytes: usize) -> Duration {
        Duration::from_nanos(self.spend_at(self.now(), bytes as u64))
    }

    /// True if spending exceeds the budget. For callers that drop work instead of delaying it.
    pub(super) fn is_overdrawn(&self) -> bool {
        self.paid_back.load(Ordering::Relaxed) > self.now().saturating_add(self.burst_nanoseconds)
    }

    /// True if the budget is completely refilled.
    pub(super) fn is_full(&self) -> bool {
        self.paid_back.load(Ordering::Relaxed) <= self.now()
    }

    fn now(&self) -> u64 {
        // Overflows after 584 years.
        self.began.elapsed().as_nanos() as u64
    }

    fn spend_at(&self, now: u64, bytes: u64) -> u64 {
        let cost = nanoseconds(bytes, self.bytes_per_second);
        let after = |paid_back: u64| paid_back.max(now).saturating_add(cost);
        // The closure always returns `Some`, so both arms hold the previous value.
        let before = match self.paid_back.try_update(Ordering::Relaxed, Ordering::Relaxed, |at| Some(after(at))) {
            Ok(before) | Err(before) => before,
        };
        after(before).saturating_sub(now).saturating_sub(self.burst_nanoseconds)
    }
}

fn nanoseconds(bytes: u64, bytes_per_second: u64) -> u64 {
    let exact = u128::from(bytes) * NANOSECONDS / u128::from(bytes_per_second.max(1));
    u64::try_from(exact).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    #[test]
    fn a_burst_is_free_and_the_excess_waits_for_the_rate() {
        let budget = Budget::new(1_000, 5_000);
        assert_eq!(budget.spend_at(0, 5_000), 0);
        assert_eq!(budget.spend_at(0, 1_000), SECOND);
        assert_eq!(budget.spend_at(SECOND, 1_000), SECOND, "the first second has paid for the first excess only");
    }

    #[test]
    fn idle_time_refills_the_budget_up_to_its_burst() {
        let budget = Budget::new(1_000, 5_000);
        budget.spend_at(0, 5_000);
        assert_eq!(budget.spend_at(3_600 * SECOND, 5_000), 0);
        assert_eq!(budget.spend_at(3_600 * SECOND, 5_000), 5 * SECOND);
    }

    #[test]
    fn a_budget_is_overdrawn_until_the_excess_is_paid_back() {
        let budget = Budget::new(1_000_000, 1_000);
        budget.spend(1_000);
        assert!(!budget.is_overdrawn());
        budget.spend(1_000_000);
        assert!(budget.is_overdrawn());
        budget.spend(usize::MAX);
        assert!(budget.is_overdrawn(), "no overflow");
    }
}
