//! Admitted transactions that wait for room in the window. The sender with the least [`load`] goes first, and each
//! sender's transactions leave in nonce order.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use ahash::HashMap;
use bizra_transaction::Address;
use bytes::Bytes;

use super::backlog::SENDER_SHARE_MIN;
use super::relaying::Outgoing;

/// A sender with less load than this may exceed the window, so that it need not wait for the next block.
const LIGHT_LOAD: usize = 5;

/// Waiting transactions count toward a sender's load up to this multiple of its usage.
const WAITING_PER_USAGE_MAX: usize = 4;

/// A sender's recent usage plus its waiting transactions, which tell a flood from a steady sender. They count only up
/// to a multiple of the usage, so that a sender with a long queue is not starved.
fn load(usage: usize, waiting: usize) -> usize {
    usage + waiting.min(usage * WAITING_PER_USAGE_MAX).min(SENDER_SHARE_MIN)
}

struct Waiting {
    /// Counts up with each transaction that enters the queue.
    arrival: u64,
    outgoing: Outgoing,
}

/// One sender's waiting transactions, by nonce.
type Line = BTreeMap<u64, Waiting>;

/// A sender's claim to send its next transaction. The least goes first, so the order of the fields matters.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Turn {
    load: usize,
    arrival: u64,
    usage: usize,
    sender: Address,
}

impl Turn {
    /// Returns `None` if the line is empty.
    fn of(sender: Address, usage: usize, line: &Line) -> Option<Self> {
        let (_, first) = line.first_key_value()?;
        Some(Self { load: load(usage, line.len()), arrival: first.arrival, usage, sender })
    }
}

/// The waiting transactions and the recent usage of each sender.
#[derive(Default)]
pub(super) struct FairQueue {
    waiting: HashMap<Address, Line>,
    /// Transactions sent to consensus, halved by every [`Self::decay`].
    usage: HashMap<Address, usize>,
    arrivals: u64,
}

impl FairQueue {
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(super) fn push(&mut self, mut outgoing: Outgoing) {
        self.arrivals += 1;
        // The copy releases the buffer of the whole request.
        outgoing.bytes = Bytes::copy_from_slice(&outgoing.bytes);
        let line = self.waiting.entry(outgoing.sender).or_default();
        line.insert(outgoing.nonce, Waiting { arrival: self.arrivals, outgoing });
    }

    pub(super) fn remove(&mut self, sender: &Address, nonce: u64) {
        let Some(line) = self.waiting.get_mut(sender) else { return };
        if line.remove(&nonce).is_some() && line.is_empty() {
            self.waiting.remove(sender);
        }
    }

    /// Counts a transaction that was sent without waiting.
    pub(super) fn charge(&mut self, sender: Address, weight: usize) {
        *self.usage.entry(sender).or_default() += weight;
    }

    /// Takes transactions until they weigh `room`, and continues up to `light_room` with those of light senders. A
    /// sender gets no further turn once `pass` returns `None` for it. Otherwise, that result accompanies its transaction.
    pub(super) fn take<T>(
        &mut self,
        room: usize,
        light_room: usize,
        mut pass: impl FnMut(Address) -> Option<T>,
    ) -> Vec<(Outgoing, T)> {
        // A saturated node asks after every round, and ranking the senders takes time for each of them.
        if room.max(light_room) == 0 {
            return Vec::new();
        }

        let mut turns: BinaryHeap<_> = self
            .waiting
            .iter()
            .filter_map(|(sender, line)| Turn::of(*sender, self.usage_of(sender), line))
            .map(Reverse)
            .collect();
        let mut taken = Vec::new();
        let mut taken_weight = 0;

        while let Some(Reverse(Turn { load, usage, sender, .. })) = turns.pop() {
            let limit = if load < LIGHT_LOAD { light_room } else { room };
            if taken_weight >= limit {
                break;
            }
            let Some(line) = self.waiting.get_mut(&sender) else { break };
            let Some(passed) = pass(sender) else { continue };
            let (_, Waiting { outgoing, .. }) = line.pop_first().unwrap_or_else(|| unreachable!("no line is empty"));

            let weight = bizra_transaction::weight(&outgoing.bytes);
            taken_weight += weight;
            taken.push((outgoing, passed));
            self.usage.insert(sender, usage + weight);

            match Turn::of(sender, usage + weight, line) {
                Some(next) => turns.push(Reverse(next)),
                None => drop(self.waiting.remove(&sender)),
            }
        }
        taken
    }

    fn usage_of(&self, sender: &Address) -> usize {
        self.usage.get(sender).copied().unwrap_or_default()
    }

    /// Halves every sender's usage.
    pub(super) fn decay(&mut self) {
        self.usage.retain(|_, usage| {
            *usage /= 2;
            *usage > 0
        });
    }
}

#[cfg(test)]
mod tests {
    use bizra_transaction::{TraceId, TransactionId};

    use super::*;

    fn push(queue: &mut FairQueue, sender: u8, nonces: std::ops::Range<u64>) {
        let (id, sender, trace) = (TransactionId([0; 32]), Address([sender; 32]), TraceId::default());
        nonces.for_each(|nonce| queue.push(Outgoing { id, sender, nonce, trace, bytes: Bytes::new() }));
    }

    fn take(queue: &mut FairQueue, room: usize, light_room: usize) -> Vec<(u8, u64)> {
        queue
            .take(room, light_room, |_| Some(()))
            .iter()
            .map(|(outgoing, ())| (outgoing.sender.0[0], outgoing.nonce))
            .collect()
    }

    #[test]
    fn the_sender_with_the_least_load_goes_first_and_only_a_light_one_exceeds_the_window() {
        let mut queue = FairQueue::default();
        push(&mut queue, 1, 0..100);
        push(&mut queue, 2, 0..100);
        assert_eq!(take(&mut queue, 12, 12)[..4], [(1, 0), (2, 0), (1, 1), (2, 1)]);
        push(&mut queue, 3, 0..3);
        assert_eq!(take(&mut queue, 0, 100), [(3, 0), (3, 1), (3, 2)]);
        push(&mut queue, 3, 3..10);
        assert_eq!(take(&mut queue, 0, 100), []);
        assert_eq!(take(&mut queue, 8, 100)[6..], [(3, 9), (1, 6)], "a short queue counts for less than a flood");
        (0..4).for_each(|_| queue.decay());
        push(&mut queue, 3, 10..11);
        assert_eq!(take(&mut queue, 3, 3), [(1, 7), (2, 6), (3, 10)], "a long queue is not starved");
    }
}
