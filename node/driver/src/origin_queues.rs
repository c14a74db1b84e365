//! Keeps each origin's batches in the order of their creation. An account's transactions follow that order, and a
//! transaction that is ordered too early fails permanently. A leader therefore does not list a batch while an earlier
//! batch of the same origin may still arrive.

use std::collections::btree_map::{BTreeMap, Range};
use std::collections::{BTreeSet, HashMap};

use bizra_simplex::types::{Digest, Millis};

use crate::availability::HELD_MAX;
use crate::ports::PublicKey;

/// How long a batch waits for its predecessors, in milliseconds. An origin waits equally long before it announces its
/// unordered batches.
const GAP_TIMEOUT: u64 = 250;

/// The longest interval between an origin's announcements, in milliseconds. The interval grows while its batches stay
/// unordered, because ordering may only be paused.
const REMINDER_PAUSE_MAX: u64 = 8_000;

/// A jump of this size in the sequence means that the origin has restarted.
const RESTART_GAP: u64 = 1 << 20;

type Place = (PublicKey, u64, Digest);

/// The unordered batches of all origins, by author and sequence number.
#[derive(Debug, Default)]
pub(crate) struct OriginQueues {
    /// The arrival time of each batch.
    waiting: BTreeMap<Place, Millis>,
    places: HashMap<Digest, (PublicKey, u64)>,
    /// The highest sequence of each origin that a final block orders.
    ordered: BTreeMap<PublicKey, u64>,
}

impl OriginQueues {
    pub(crate) fn add(&mut self, now: Millis, digest: Digest, sequence: u64, author: Option<PublicKey>) {
        if let Some(author) = author {
            self.places.insert(digest, (author, sequence));
            self.waiting.insert((author, sequence, digest), now);
        }
    }

    /// Removes a batch from its queue.
    pub(crate) fn remove(&mut self, digest: &Digest) -> Option<(PublicKey, u64)> {
        let (author, sequence) = self.places.remove(digest)?;
        self.waiting.remove(&(author, sequence, *digest));
        Some((author, sequence))
    }

    /// Records that a finalized block orders this batch.
    pub(crate) fn order(&mut self, digest: &Digest) {
        if let Some((author, sequence)) = self.remove(digest) {
            let last = self.ordered.entry(author).or_default();
            *last = sequence.max(*last);
        }
    }

    /// Removes the origins that are no longer relevant.
    pub(crate) fn retain(&mut self, matters: impl Fn(&PublicKey) -> bool) {
        self.ordered.retain(|author, _| matters(author));
    }

    fn of(&self, author: PublicKey) -> Range<'_, Place, Millis> {
        self.waiting.range((author, 0, Digest([0; 32]))..=(author, u64::MAX, Digest([u8::MAX; 32])))
    }

    /// Returns the queue from which one block's batches are selected. `taken` holds the batches that its ancestors
    /// order.
    pub(crate) fn queue<'a>(&'a self, now: Millis, taken: &'a BTreeSet<&'a Digest>) -> Queue<'a> {
        Queue { queues: self, now, taken, heads: BTreeMap::new() }
    }
}

struct Head<'a> {
    rest: Range<'a, Place, Millis>,
    /// The sequence number that was listed last.
    last: Option<u64>,
    /// An earlier batch is held but may not be listed.
    skipped: bool,
}

/// A cursor over the origins' batches during the selection for one block.
pub(crate) struct Queue<'a> {
    queues: &'a OriginQueues,
    now: Millis,
    taken: &'a BTreeSet<&'a Digest>,
    heads: BTreeMap<PublicKey, Head<'a>>,
}

impl Queue<'_> {
    /// Returns the next batch to list from the origin of batch `of`. `may` decides for each candidate whether it can be
    /// listed.
    pub(crate) fn next(&mut self, of: Digest, mut may: impl FnMut(Digest) -> bool) -> Option<Digest> {
        let queues = self.queues;
        let Some((author, _)) = queues.places.get(&of) else { return may(of).then_some(of) };
        let first = || Head { rest: queues.of(*author), last: queues.ordered.get(author).copied(), skipped: false };
        let head = self.heads.entry(*author).or_insert_with(first);
        for ((_, sequence, digest), since) in head.rest.by_ref() {
            if self.taken.contains(digest) {
                head.last = Some(*sequence);
                continue;
            }
            let follows = |last: u64| *sequence <= last.saturating_add(1) || *sequence - last > RESTART_GAP;
            let has_turn = !head.skipped && head.last.is_none_or(follows);
            let has_waited = self.now.0 >= since.plus(GAP_TIMEOUT).0;
            if may(*digest) && (has_turn || has_waited) {
                head.last = Some(*sequence);
                return Some(*digest);
            }
            head.skipped = true;
        }
        None
    }
}

/// Schedules an origin's announcements of its own unordered batches, so that peers that lack one fetch it. The original
/// frame or its connection may have been dropped.
#[derive(Debug, Default)]
pub(crate) struct Reminder {
    first: Option<Digest>,
    due: Millis,
    pause: u64,
}

impl Reminder {
    /// Returns the batches to announce now, oldest first.
    pub(crate) fn take(&mut self, now: Millis, queues: &OriginQueues, own: PublicKey) -> Vec<Digest> {
        let Some(((_, _, first), since)) = queues.of(own).next() else {
            self.first = None;
            return Vec::new();
        };
        if self.first != Some(*first) {
            self.first = Some(*first);
            self.pause = GAP_TIMEOUT;
            self.due = self.due.max(since.plus(GAP_TIMEOUT));
        }
        if now < self.due {
            return Vec::new();
        }
        self.due = now.plus(self.pause);
        self.pause = (self.pause * 2).min(REMINDER_PAUSE_MAX);
        let late = queues.of(own).take_while(|(_, since)| since.plus(GAP_TIMEOUT) <= now);
        late.map(|((_, _, digest), _)| *digest).take(HELD_MAX).collect()
    }

    /// Returns the time at which an announcement may be due.
    pub(crate) fn next(&self) -> Option<Millis> {
        self.first.map(|_| self.due)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORIGIN: PublicKey = PublicKey([1; 32]);

    fn digest(sequence: u64) -> Digest {
        Digest([u8::try_from(sequence % 251).unwrap_or_default(); 32])
    }

    fn queues(sequences: &[u64]) -> OriginQueues {
        let mut queues = OriginQueues::default();
        for sequence in sequences {
            queues.add(Millis(0), digest(*sequence), *sequence, Some(ORIGIN));
        }
        queues
    }

    /// Returns the batches that a leader lists if they arrived in the order of `came`.
    fn named(
        queues: &OriginQueues,
        now: u64,
        came: &[u64],
        taken: &[u64],
        may: impl Fn(Digest) -> bool,
    ) -> Vec<Digest> {
        let taken: Vec<Digest> = taken.iter().map(|sequence| digest(*sequence)).collect();
        let taken = taken.iter().collect();
        let mut queue = queues.queue(Millis(now), &taken);
        came.iter().filter_map(|sequence| queue.next(digest(*sequence), &may)).collect()
    }

    fn digests(sequences: &[u64]) -> Vec<Digest> {
        sequences.iter().map(|sequence| digest(*sequence)).collect()
    }

    #[test]
    fn batches_are_listed_in_sequence_order_regardless_of_arrival() {
        let queues = queues(&[7, 5, 6]);
        assert_eq!(named(&queues, 0, &[7, 5, 6], &[], |_| true), digests(&[5, 6, 7]));
        assert_eq!(named(&queues, 0, &[7, 6], &[5], |_| true), digests(&[6, 7]));
    }

    #[test]
    fn no_batch_is_listed_before_a_predecessor_that_may_still_arrive() {
        let mut queues = queues(&[4, 6, 7]);
        queues.order(&digest(4));
        assert_eq!(named(&queues, GAP_TIMEOUT - 1, &[6, 7], &[], |_| true), []);
        assert_eq!(named(&queues, GAP_TIMEOUT, &[6, 7], &[], |_| true), digests(&[6, 7]));
        queues.add(Millis(9), digest(5), 5, Some(ORIGIN));
        assert_eq!(named(&queues, 9, &[6, 7, 5], &[], |_| true), digests(&[5, 6, 7]));
        // An origin that has restarted numbers its batches by the clock.
        let restarted = 7 + RESTART_GAP + 1;
        queues.add(Millis(9), digest(restarted), restarted, Some(ORIGIN));
        assert_eq!(named(&queues, 9, &[6, 7, 5, restarted], &[], |_| true), digests(&[5, 6, 7, restarted]));
    }

    #[test]
    fn an_unconfirmed_batch_briefly_delays_its_successors() {
        let queues = queues(&[1, 2, 3]);
        let lacking = |lacking| move |asked| asked != digest(lacking);
        assert_eq!(named(&queues, 0, &[1, 2, 3], &[], lacking(2)), digests(&[1]));
        assert_eq!(named(&queues, GAP_TIMEOUT, &[1, 2, 3], &[], lacking(2)), digests(&[1, 3]));
    }

    #[test]
    fn an_origin_announces_unordered_batches_with_backoff() {
        let mut queues = queues(&[1, 2]);
        let mut reminder = Reminder::default();
        let asked: Vec<u64> =
            (0..4_000).filter(|now| !reminder.take(Millis(*now), &queues, ORIGIN).is_empty()).collect();
        assert_eq!(asked, [250, 500, 1_000, 2_000]);
        queues.add(Millis(4_000), digest(3), 3, Some(ORIGIN));
        assert_eq!(
            reminder.take(Millis(4_000), &queues, ORIGIN),
            digests(&[1, 2]),
            "a batch that was just sent is still in flight"
        );
        queues.order(&digest(1));
        queues.order(&digest(2));
        assert_eq!(reminder.take(Millis(4_100), &queues, ORIGIN), []);
        assert!(reminder.next().is_some());
        queues.order(&digest(3));
        assert_eq!(reminder.take(Millis(9_000), &queues, ORIGIN), []);
        assert_eq!(reminder.next(), None);
    }
}
