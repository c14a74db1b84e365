//! How long the chain has stood still, counted by the node itself: scrapes are too far apart to tell a pause of seconds.

use std::time::{Duration, Instant};

use prometheus::Counter;

use super::{Registry, StatusHandle};

/// An idle chain has a height a second, and one that has just lost a validator is back within this time.
const PAUSE_MAX: Duration = Duration::from_secs(3);

const LOOK: Duration = Duration::from_secs(1);

/// Registers the counter.
pub(super) fn stalled_seconds(registry: &Registry) -> Result<Counter, prometheus::Error> {
    let help = "Seconds without a new finalized block in the network, excluding the first 3 seconds of each pause.";
    let counter = Counter::new("bizra_consensus_stalled_seconds_total", help)?;
    registry.register(Box::new(counter.clone()))?;
    Ok(counter)
}

/// Looks at the height of the network for ever. On a task of its own, so that a driver that hangs counts, too.
pub(super) async fn count_stalls(status: StatusHandle, counter: Counter) {
    let mut pause = Pause { height: 0, began: Instant::now(), counted: Duration::ZERO };
    loop {
        tokio::time::sleep(LOOK).await;
        counter.inc_by(pause.look(status.current().network_height, Instant::now()).as_secs_f64());
    }
}

/// The time since the network's height rose last.
struct Pause {
    height: u64,
    began: Instant,
    counted: Duration,
}

impl Pause {
    /// What is to be counted since the last look. A chain that has not begun does not stand still.
    fn look(&mut self, height: u64, now: Instant) -> Duration {
        if height != self.height || height == 0 {
            *self = Self { height, began: now, counted: Duration::ZERO };
            return Duration::ZERO;
        }
        let stalled = now.saturating_duration_since(self.began).saturating_sub(PAUSE_MAX);
        let more = stalled.saturating_sub(self.counted);
        self.counted = stalled;
        more
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_beyond_a_usual_pause_counts_and_only_once() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut pause = Pause { height: 0, began: start, counted: Duration::ZERO };
        let looks = [
            (0, 30, 0), // not begun
            (1, 31, 0),
            (1, 34, 0),
            (1, 35, 1),
            (1, 41, 6),
            (2, 60, 0), // resumed
            (2, 63, 0),
            (2, 70, 7),
        ];
        for (height, second, counted) in looks {
            assert_eq!(pause.look(height, at(second)), Duration::from_secs(counted), "second {second}");
        }
    }
}
