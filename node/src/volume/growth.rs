//! Estimates how fast a volume fills.
//!
//! Usage grows in steps, and temporary files make it rise and fall. The estimate therefore divides time into periods,
//! takes the lowest usage of each, and uses the median of the last three increases. A single step or spike has no
//! effect. Short periods detect fast growth within minutes, and long periods detect growth that comes in rare steps.

use std::collections::VecDeque;
use std::time::Duration;

const PERIODS: [Duration; 3] = [Duration::from_secs(30), Duration::from_mins(15), Duration::from_hours(6)];

/// Number of complete periods that give three increases.
const COMPARED: usize = 4;

/// The lowest usage in each recent period, for each period length.
#[derive(Default)]
pub(super) struct Growth([VecDeque<(u64, u64)>; PERIODS.len()]);

impl Growth {
    /// Records the usage at a time since the start.
    pub(super) fn record(&mut self, at: Duration, used_bytes: u64) {
        for (lows, period) in self.0.iter_mut().zip(PERIODS) {
            let number = at.as_secs() / period.as_secs();
            match lows.back_mut() {
                Some((last, low)) if *last == number => *low = used_bytes.min(*low),
                _ => lows.push_back((number, used_bytes)),
            }
            // The last period is incomplete.
            if lows.len() > COMPARED + 1 {
                lows.pop_front();
            }
        }
    }

    /// The highest rate that any period length shows; 0 during the first two minutes.
    pub(super) fn bytes_per_second(&self) -> u64 {
        let rate = |(lows, period): (&VecDeque<(u64, u64)>, Duration)| {
            let increase = |((first, before), (last, after)): (&(u64, u64), &(u64, u64))| {
                after.saturating_sub(*before) / ((last - first) * period.as_secs())
            };
            let mut rates: Vec<u64> = lows.iter().zip(lows.iter().skip(1)).take(COMPARED - 1).map(increase).collect();
            rates.sort_unstable();
            if lows.len() > COMPARED { rates[1] } else { 0 }
        };
        self.0.iter().zip(PERIODS).map(rate).max().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The highest estimate during this many seconds, and the last one.
    fn estimates(seconds: u64, used: impl Fn(u64) -> u64) -> (u64, u64) {
        let (mut growth, mut highest) = (Growth::default(), 0);
        for second in (0..=seconds).step_by(5) {
            growth.record(Duration::from_secs(second), used(second));
            highest = highest.max(growth.bytes_per_second());
        }
        (highest, growth.bytes_per_second())
    }

    #[test]
    fn fast_growth_is_known_after_two_minutes_and_stepwise_growth_after_an_hour() {
        assert_eq!(estimates(120, |second| 4_500_000 * second), (4_500_000, 4_500_000));
        assert_eq!(estimates(3_600, |second| 74_000 * (second - second % 450)), (74_000, 74_000));
    }

    #[test]
    fn a_single_step_and_temporary_files_are_not_growth() {
        assert_eq!(estimates(200_000, |second| u64::from(second > 50_000) << 30).0, 0);
        assert_eq!(estimates(200_000, |second| u64::from(second % 200 < 40) << 30).0, 0);
    }

    #[test]
    fn growth_that_has_ended_is_forgotten() {
        assert_eq!(estimates(600, |second| 1_000_000 * second.min(300)), (1_000_000, 0));
    }
}
