//! Progress lines for long runs. They go to standard error, so that they never mix with a report.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The shortest time between two lines. Shorter runs print nothing.
const INTERVAL: Duration = Duration::from_secs(10);

/// Counts the items of a run, which may have several threads.
pub(crate) struct Progress {
    unit: &'static str,
    total: Option<u64>,
    state: Mutex<State>,
}

struct State {
    count: u64,
    next_line: Instant,
}

impl Progress {
    /// `unit` is the plural name of the items. A run that is limited by time has no `total`.
    pub(crate) fn new(unit: &'static str, total: Option<u64>, began: Instant) -> Self {
        Self { unit, total, state: Mutex::new(State { count: 0, next_line: began + INTERVAL }) }
    }

    /// Counts one item, and prints a line if one is due.
    pub(crate) fn advance(&self) {
        if let Some(line) = self.advance_at(Instant::now()) {
            eprintln!("{line}");
        }
    }

    fn advance_at(&self, now: Instant) -> Option<String> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.count += 1;
        if now < state.next_line {
            return None;
        }
        state.next_line = now + INTERVAL;
        let total = self.total.map_or_default(|total| format!(" of {total}"));
        Some(format!("{}{total} {}", state.count, self.unit))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_item_is_counted_and_at_most_one_line_is_printed_per_interval() {
        let began = Instant::now();
        let progress = Progress::new("seeds", Some(5), began);
        let lines = [9, 12, 21, 22].map(|seconds| progress.advance_at(began + Duration::from_secs(seconds)));
        assert_eq!(lines.each_ref().map(Option::as_deref), [None, Some("2 of 5 seeds"), None, Some("4 of 5 seeds")]);
    }

    #[test]
    fn a_run_that_is_limited_by_time_prints_no_total() {
        let began = Instant::now();
        let progress = Progress::new("seeds", None, began);
        assert_eq!(progress.advance_at(began), None);
        assert_eq!(progress.advance_at(began + INTERVAL).as_deref(), Some("2 seeds"));
    }
}
