//! Waiting without a deadline for the work itself: a test fails only when nothing changes for a long time.

use std::fmt::Debug;
use std::time::{Duration, Instant};

/// How long a test waits without any progress. This limit only detects a hang.
pub const HANG_TIMEOUT: Duration = Duration::from_mins(3);

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Detects a hang in a polling loop, which may be asynchronous.
#[derive(Debug)]
pub struct Progress<T> {
    what: String,
    last: Option<T>,
    changed_at: Instant,
}

impl<T: Debug + PartialEq> Progress<T> {
    /// `what` completes the message "timed out waiting for".
    pub fn new(what: &str) -> Self {
        Self { what: what.to_owned(), last: None, changed_at: Instant::now() }
    }

    /// Records the current state. Panics if it has not changed for [`HANG_TIMEOUT`].
    #[track_caller]
    pub fn observe(&mut self, state: T) {
        if self.last.as_ref() == Some(&state) {
            let is_recent = self.changed_at.elapsed() < HANG_TIMEOUT;
            assert!(is_recent, "timed out waiting for {}; last state: {state:?}", self.what);
        } else {
            (self.last, self.changed_at) = (Some(state), Instant::now());
        }
    }
}

/// Blocks until `poll` returns a value.
#[track_caller]
pub fn wait<T>(what: &str, mut poll: impl FnMut() -> Option<T>) -> T {
    wait_while_changing(what, || poll().ok_or(()))
}

/// Blocks until a count reaches `target`, for as long as it grows, and returns it. `None` means not available yet.
#[track_caller]
pub fn wait_for_count(what: &str, target: u64, mut poll: impl FnMut() -> Option<u64>) -> u64 {
    let mut highest = None;
    wait_while_changing(&format!("{what} to reach {target}"), || {
        highest = highest.max(poll());
        highest.filter(|count| *count >= target).ok_or(highest)
    })
}

#[track_caller]
fn wait_while_changing<T, S: Debug + PartialEq>(what: &str, mut poll: impl FnMut() -> Result<T, S>) -> T {
    let mut progress = Progress::new(what);
    loop {
        match poll() {
            Ok(result) => return result,
            Err(state) => progress.observe(state),
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
