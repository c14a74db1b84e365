//! The store of batch bodies: which are held, which are being verified, and which are being fetched (D1–D3).

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bizra_simplex::Block;
use bizra_simplex::block::BATCHES_PER_BLOCK_MAX;
use bizra_simplex::planted::{Bug, planted};
use bizra_simplex::types::{Digest, Epoch, Millis, ValidatorIndex};

use crate::batch::Batch;
use crate::origin_queues::OriginQueues;
use crate::ports::PublicKey;

/// The maximum unordered bytes that are held or being verified for one origin (D4). A flooding validator fills only its
/// own quota. An honest one stops admitting transactions long before it reaches the limit.
pub const UNORDERED_BYTES_PER_ORIGIN_MAX: usize = 64 << 20;

/// The maximum bytes that one block may order. It limits what every validator must fetch and execute for a vote.
pub const BLOCK_BYTES_MAX: usize = 8 << 20;

/// The number of invalid batch digests that are remembered.
const INVALID_MAX: usize = 4_096;

/// The delay before a missing body is first requested, in milliseconds, because the origin's push may be in flight.
const FETCH_DELAY: u64 = 30;

/// Time between two requests for the same body, in milliseconds.
const FETCH_INTERVAL: u64 = 250;

/// The maximum number of body requests sent at one time.
const FETCHES_MAX: usize = 64;

/// The availability of a block's bodies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bodies {
    Held,
    Missing,
    Invalid,
}

#[derive(Clone, Copy, Debug)]
struct Fetch {
    due: Millis,
    attempts: usize,
    hint: Option<ValidatorIndex>,
}

/// The bodies that have not been executed yet.
#[derive(Debug, Default)]
pub(crate) struct BatchStore {
    held: BTreeMap<Digest, Batch>,
    /// Unordered batches in order of arrival.
    unordered: BTreeMap<u64, Digest>,
    /// The unordered batches of each origin, in sequence order.
    queues: OriginQueues,
    arrivals: u64,
    /// Increases whenever a body is added, removed, ordered or found invalid.
    version: u64,
    /// The bytes that are held or being verified.
    bytes_by_origin: BTreeMap<(Epoch, ValidatorIndex), usize>,
    checking: BTreeMap<Digest, (Epoch, ValidatorIndex, usize)>,
    invalid: BTreeSet<Digest>,
    invalid_order: VecDeque<Digest>,
    fetches: BTreeMap<Digest, Fetch>,
}

impl BatchStore {
    /// Returns the store's version. Results about blocks do not change while the version is the same.
    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    /// Returns true if this batch should be verified: it is new, and either fits its origin's quota or is being
    /// fetched.
    pub(crate) fn wants(&self, digest: Digest, batch: &Batch) -> bool {
        let used = self.bytes_by_origin.get(&(batch.epoch, batch.origin)).copied().unwrap_or_default();
        let fits = used + batch.payload.len() <= UNORDERED_BYTES_PER_ORIGIN_MAX || self.fetches.contains_key(&digest);
        fits && !self.held.contains_key(&digest)
            && !self.checking.contains_key(&digest)
            && !self.invalid.contains(&digest)
    }

    pub(crate) fn start_check(&mut self, digest: Digest, batch: &Batch) {
        let Batch { epoch, origin, payload, .. } = batch;
        if self.checking.insert(digest, (*epoch, *origin, payload.len())).is_none() {
            *self.bytes_by_origin.entry((*epoch, *origin)).or_default() += payload.len();
        }
    }

    pub(crate) fn check_passed(&mut self, digest: Digest) {
        if let Some((epoch, origin, bytes)) = self.checking.remove(&digest) {
            self.release_quota((epoch, origin), bytes);
        }
    }

    fn release_quota(&mut self, origin: (Epoch, ValidatorIndex), bytes: usize) {
        if let Some(used) = self.bytes_by_origin.get_mut(&origin) {
            *used = used.saturating_sub(bytes);
        }
    }

    pub(crate) fn check_failed(&mut self, digest: Digest) {
        self.check_passed(digest);
        self.version += 1;
        if self.invalid.insert(digest) {
            self.invalid_order.push_back(digest);
        }
        if self.invalid_order.len() > INVALID_MAX
            && let Some(oldest) = self.invalid_order.pop_front()
        {
            self.invalid.remove(&oldest);
        }
    }

    /// Stores a verified batch signed by `author`. Returns false if it was already held.
    pub(crate) fn hold(&mut self, now: Millis, digest: Digest, batch: Batch, author: Option<PublicKey>) -> bool {
        self.check_passed(digest);
        self.fetches.remove(&digest);
        if self.held.contains_key(&digest) {
            return false;
        }
        *self.bytes_by_origin.entry((batch.epoch, batch.origin)).or_default() += batch.payload.len();
        self.arrivals += 1;
        self.version += 1;
        self.unordered.insert(self.arrivals, digest);
        self.queues.add(now, digest, batch.sequence, author);
        self.held.insert(digest, batch);
        true
    }

    pub(crate) fn get(&self, digest: Digest) -> Option<&Batch> {
        self.held.get(&digest)
    }

    /// Checks that all of a block's bodies are held and within [`BLOCK_BYTES_MAX`], and starts fetching the missing
    /// ones.
    pub(crate) fn examine(&mut self, now: Millis, block: &Block, leader: ValidatorIndex) -> Bodies {
        let mut bodies = Bodies::Held;
        let mut bytes = 0;
        for digest in &block.batches {
            if self.invalid.contains(digest) {
                return Bodies::Invalid;
            }
            if let Some(batch) = self.held.get(digest) {
                if !batch.fits(block.epoch) {
                    return Bodies::Invalid;
                }
                bytes += batch.payload.len();
            } else {
                bodies = if planted(Bug::BatchNotHeld) { bodies } else { Bodies::Missing };
                self.fetch(*digest, Some(leader), now.plus(FETCH_DELAY));
            }
        }
        // A Byzantine leader can ignore the limit, so followers enforce it too.
        if bytes > BLOCK_BYTES_MAX { Bodies::Invalid } else { bodies }
    }

    pub(crate) fn fetch(&mut self, digest: Digest, hint: Option<ValidatorIndex>, due: Millis) {
        self.fetches.entry(digest).or_insert(Fetch { due, attempts: 0, hint });
    }

    /// Returns the bodies to request now, each with the number of earlier attempts and the peer to try first.
    pub(crate) fn due_fetches(&mut self, now: Millis) -> Vec<(Digest, usize, Option<ValidatorIndex>)> {
        let checking = &self.checking;
        let due = self.fetches.iter_mut().filter(|(digest, fetch)| fetch.due <= now && !checking.contains_key(*digest));
        due.take(FETCHES_MAX)
            .map(|(digest, fetch)| {
                let attempt = (*digest, fetch.attempts, fetch.hint);
                fetch.attempts += 1;
                fetch.due = now.plus(FETCH_INTERVAL);
                attempt
            })
            .collect()
    }

    /// Cancels the requests for bodies that none of these blocks orders.
    pub(crate) fn retain_fetches<'a>(&mut self, blocks: impl IntoIterator<Item = &'a Block>) {
        let needed: BTreeSet<&Digest> = blocks.into_iter().flat_map(|block| &block.batches).collect();
        self.fetches.retain(|digest, _| needed.contains(digest));
    }

    /// Returns the time of the next body request.
    pub(crate) fn next_fetch(&self) -> Option<Millis> {
        let open = self.fetches.iter().filter(|(digest, _)| !self.checking.contains_key(*digest));
        open.map(|(_, fetch)| fetch.due).min()
    }

    /// Selects the batches for a new block, oldest first and in sequence order for each origin. It skips those that an
    /// unfinalized ancestor orders (D3) and those that `may_name` rejects.
    pub(crate) fn select(
        &self,
        now: Millis,
        ancestors: &[Block],
        mut may_name: impl FnMut(Digest, &Batch) -> bool,
    ) -> Vec<Digest> {
        let taken = ordered_by(ancestors);
        let mut queue = self.queues.queue(now, &taken);
        let mut bytes = 0;
        self.unordered
            .values()
            .filter(|digest| !taken.contains(digest))
            // Arrival order decides which origin is next, and that origin's sequence decides which batch.
            .filter_map(|digest| {
                queue.next(*digest, |digest| self.held.get(&digest).is_some_and(|batch| may_name(digest, batch)))
            })
            .take_while(|digest| {
                bytes += self.held.get(digest).map_or(0, |batch| batch.payload.len());
                bytes <= BLOCK_BYTES_MAX
            })
            .take(BATCHES_PER_BLOCK_MAX)
            .collect()
    }

    /// Returns the size in bytes of the held batches that these blocks do not order, or `None` if there are none.
    pub(crate) fn work(&self, best_chain: &[Block]) -> Option<usize> {
        if self.unordered.is_empty() {
            return None;
        }
        let taken = ordered_by(best_chain);
        let waiting = self.unordered.values().filter(|digest| !taken.contains(digest));
        waiting
            .filter_map(|digest| self.held.get(digest))
            .map(|batch| batch.payload.len())
            .reduce(usize::saturating_add)
    }

    /// Marks the batches of finalized blocks as ordered. Their bodies are kept until execution.
    pub(crate) fn order(&mut self, blocks: &[Block]) {
        self.version += 1;
        let ordered = ordered_by(blocks);
        for digest in &ordered {
            self.queues.order(digest);
        }
        self.unordered.retain(|_, digest| !ordered.contains(digest));
    }

    /// The bodies of a finalized block, if all are held.
    pub(crate) fn bodies(&self, block: &Block) -> Option<Vec<Batch>> {
        let held = |digest: &&Digest| self.held.contains_key(*digest) || !planted(Bug::ExecutedWithoutBodies);
        block.batches.iter().filter(held).map(|digest| self.held.get(digest).cloned()).collect()
    }

    /// Drops the bodies of an executed block from memory. They remain on disk.
    pub(crate) fn release(&mut self, block: &Block) {
        self.version += 1;
        block.batches.iter().for_each(|digest| drop(self.forget(*digest)));
    }

    fn forget(&mut self, digest: Digest) -> Option<Batch> {
        let batch = self.held.remove(&digest)?;
        self.release_quota((batch.epoch, batch.origin), batch.payload.len());
        Some(batch)
    }

    /// Unordered batches, oldest first.
    pub(crate) fn unordered(&self) -> impl Iterator<Item = &Batch> {
        self.unordered.values().filter_map(|digest| self.held.get(digest))
    }

    /// Digests of unordered batches, oldest first.
    pub(crate) fn unordered_digests(&self) -> impl Iterator<Item = Digest> {
        self.unordered.values().copied()
    }

    /// Returns the unordered batches of each origin, in sequence order.
    pub(crate) fn queues(&mut self) -> &mut OriginQueues {
        &mut self.queues
    }

    /// Enters an epoch. Removes and returns the unordered batches that its blocks may not order.
    pub(crate) fn enter(&mut self, epoch: Epoch) -> Vec<(Digest, Batch)> {
        self.version += 1;
        let held = &self.held;
        let stale = |digest: &Digest| held.get(digest).is_some_and(|batch| !batch.fits(epoch));
        let forgotten: Vec<Digest> = self.unordered.values().filter(|digest| stale(digest)).copied().collect();
        self.unordered.retain(|_, digest| !forgotten.contains(digest));
        let forgotten = forgotten.into_iter().filter_map(|digest| {
            self.queues.remove(&digest);
            Some((digest, self.forget(digest)?))
        });
        let forgotten = forgotten.collect();
        self.bytes_by_origin.retain(|_, bytes| *bytes > 0);
        forgotten
    }

    pub(crate) fn unordered_count(&self) -> usize {
        self.unordered.len()
    }
}

fn ordered_by(blocks: &[Block]) -> BTreeSet<&Digest> {
    blocks.iter().flat_map(|block| &block.batches).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use bizra_simplex::types::Signature;
    use bytes::Bytes;

    /// D3: a batch expires at the end of the epoch after its own, and a batch of a future epoch is never ordered.
    #[test]
    fn blocks_order_batches_of_their_own_and_the_previous_epoch() {
        let (epoch, origin, payload) = (Epoch(3), ValidatorIndex(1), Bytes::from_static(b"x"));
        let batch = Batch { epoch, origin, sequence: 1, payload, signature: Signature([0; 64]) };
        let digest = Digest([1; 32]);
        let mut data = BatchStore::default();
        data.hold(Millis(0), digest, batch, None);
        for (epoch, expected) in [(2, Bodies::Invalid), (3, Bodies::Held), (4, Bodies::Held), (5, Bodies::Invalid)] {
            let block = Block { epoch: Epoch(epoch), batches: vec![digest], ..Block::genesis(Digest::default(), 0) };
            assert_eq!(data.examine(Millis(0), &block, ValidatorIndex(0)), expected, "in epoch {epoch}");
        }
    }
}
