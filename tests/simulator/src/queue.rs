//! The event queue, ordered by time and then by insertion.

use std::collections::{BTreeMap, VecDeque};

use bizra_driver::Unverified;
use bizra_simplex::types::Height;

use crate::links::Transit;

/// A scheduled event.
pub(crate) enum Scheduled {
    Frame(Transit),
    Link { node: usize },
    RepairLink { node: usize },
    Wake { node: usize, incarnation: u64 },
    Turn { node: usize },
    Release { node: usize },
    Verified { node: usize, incarnation: u64, batch: Unverified },
    Execute { node: usize, incarnation: u64 },
    Seal { node: usize, incarnation: u64 },
    Snapshot { node: usize, incarnation: u64, cutoff: Height },
    Restart { node: usize },
    PowerLoss { node: usize },
    Kill { node: usize },
    Upgrade { node: usize },
    Reconnect,
    Deafen { node: usize },
    OldVolume { node: usize },
    Disruption,
    Payload,
    Order,
    HostileChange,
    Expulsion,
    HostileRequest,
    TraderRequest,
    Attack { node: usize },
    Repentance { node: usize },
}

/// The size of the ring in milliseconds. Almost all events are scheduled within this horizon.
const NEAR: u64 = 2_048;

/// A ring with one bucket for each millisecond, and an ordered map for later events.
pub(crate) struct Queue {
    near: Vec<VecDeque<Scheduled>>,
    far: BTreeMap<u64, VecDeque<Scheduled>>,
    /// The start of the ring. All earlier events have been processed.
    now: u64,
}

impl Default for Queue {
    fn default() -> Self {
        Self { near: (0..NEAR).map(|_| VecDeque::new()).collect(), far: BTreeMap::new(), now: 0 }
    }
}

impl Queue {
    /// Schedules an event. A time in the past is treated as now.
    pub(crate) fn push(&mut self, time: u64, scheduled: Scheduled) {
        let time = time.max(self.now);
        if time < self.now + NEAR {
            self.near[(time % NEAR) as usize].push_back(scheduled);
        } else {
            self.far.entry(time).or_default().push_back(scheduled);
        }
    }

    /// The next event and its time, if it is due by `end`.
    pub(crate) fn pop(&mut self, end: u64) -> Option<(u64, Scheduled)> {
        loop {
            if let Some(scheduled) = self.near[(self.now % NEAR) as usize].pop_front() {
                return Some((self.now, scheduled));
            }
            if self.now >= end {
                return None;
            }
            // This millisecond enters the ring only now, so its bucket is empty and the events scheduled earlier come
            // first.
            if let Some(entry) = self.far.first_entry().filter(|entry| *entry.key() == self.now + NEAR) {
                self.near[(self.now % NEAR) as usize] = entry.remove();
            }
            self.now += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_ordered_by_time_and_then_by_insertion() {
        let mut queue = Queue::default();
        let times = [5, 3, NEAR * 3, 5, NEAR, 3, NEAR * 3, 0];
        for (node, time) in times.into_iter().enumerate() {
            queue.push(time, Scheduled::Restart { node });
        }
        let mut order = Vec::new();
        for end in [2, 5, NEAR * 2, NEAR * 4] {
            while let Some((time, Scheduled::Restart { node })) = queue.pop(end) {
                assert!(time <= end);
                // An event scheduled later for the same time comes last.
                if node == 4 {
                    queue.push(NEAR * 3, Scheduled::Restart { node: 9 });
                }
                order.push((time, node));
            }
        }
        let expected = [(0, 7), (3, 1), (3, 5), (5, 0), (5, 3), (NEAR, 4), (NEAR * 3, 2), (NEAR * 3, 6), (NEAR * 3, 9)];
        assert_eq!(order, expected);
    }
}
