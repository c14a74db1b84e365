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

/// A sender's recent usage plus its waiting transactions, which tell a flood from a steady sender. They count only up
/// to a multiple of the usage, so that a sender with a long queue is not starved.
fn load(usage: usize, waiting: usize) -> usize {
    usage + waiting.min(usage * 4).min(SENDER_SHARE_MIN)
}

/// The waiting transactions and the recent usage of each sender.
#[derive(Default)]
pub(super) struct FairQueue {
    /// By nonce, each with its arrival number.
    waiting: HashMap<Address, BTreeMap<u64, (u64, Outgoing)>>,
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
        self.waiting.entry(outgoing.sender).or_default().insert(outgoing.nonce, (self.arrivals, outgoing));
    }

    pub(super) fn remove(&mut self, sender: &Address, nonce: u64) {
        if self.waiting.get_mut(sender).is_some_and(|line| line.remove(&nonce).is_some() && line.is_empty()) {
            self.waiting.remove(sender);
        }
    }

    /// Counts a transaction that was sent without waiting.
    pub(super) fn charge(&mut self, sender: Address, weight: usize) {
        *self.usage.entry(sender).or_default() += weight;
    }

    /// Takes transactions until they weigh `room`, and continues up to `light_room` with those of light senders.
    pub(super) fn take(&mut self, room: usize, light_room: usize) -> Vec<Outgoing> {
        // A saturated node asks after every round, and ranking the senders takes time for each of them.
        if room.max(light_room) == 0 {
            return Vec::new();
        }
        let limit = |load: usize| if load < LIGHT_LOAD { light_room } else { room };
        let turn = |sender: &Address, usage: usize, line: &BTreeMap<u64, (u64, Outgoing)>| {
            line.first_key_value().map(|(_, (arrival, _))| Reverse((load(usage, line.len()), *arrival, usage, *sender)))
        };
        let usage = |sender: &Address| self.usage.get(sender).copied().unwrap_or_default();
        let mut turns: BinaryHeap<_> =
            self.waiting.iter().filter_map(|(sender, line)| turn(sender, usage(sender), line)).collect();
        let (mut taken, mut total) = (Vec::new(), 0);
        while let Some(Reverse((load, _, usage, sender))) = turns.pop()
            && total < limit(load)
            && let Some(line) = self.waiting.get_mut(&sender)
            && let Some((_, (_, outgoing))) = line.pop_first()
        {
            let weight = bizra_transaction::weight(&outgoing.bytes);
            total += weight;
            taken.push(outgoing);
            self.usage.insert(sender, usage + weight);
            match turn(&sender, usage + weight, line) {
                Some(next) => turns.push(next),
                None => drop(self.waiting.remove(&sender)),
            }
        }
        taken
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
        queue.take(room, light_room).iter().map(|outgoing| (outgoing.sender.0[0], outgoing.nonce)).collect()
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
