//! The store of batch bodies: which are held, which are being verified, and which are being fetched (D1–D3).
//!
//! [`BatchStore`] holds each valid body until it is executed, within the quota of its origin. The store selects
//! unordered batches for a proposal, says whether the bodies of a block are present, and tracks the missing ones.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bizra_chain::{Batch, PublicKey};
use bizra_simplex::Block;
use bizra_simplex::planted::{Bug, planted};
use bizra_simplex::types::{Digest, Epoch, Millis, View};

use crate::batch_rates::BatchRates;
use crate::origin_queues::OriginQueues;
use crate::ports::Owner;
use crate::quotas::{Charge, Quotas};
use crate::selection;

/// The maximum bytes that one block may order. It limits what every validator must fetch and execute for a vote.
pub const BLOCK_BYTES_MAX: usize = 8 << 20;

/// The number of invalid batch digests that are remembered.
const INVALID_MAX: usize = 4_096;

/// The delay before a missing body is first requested, in milliseconds, because the origin's push may be in flight.
const FETCH_DELAY: u64 = 30;

/// The delay before a body that was refused is requested again, in milliseconds.
const REFUSED_FETCH_DELAY: u64 = 250;

/// A stored batch that was dropped because no block lists it any more.
pub(crate) struct Surplus {
    pub(crate) digest: Digest,
    pub(crate) batch: Batch,
    /// The owner of the leader whose block it was fetched for, or else of its origin.
    pub(crate) cause: Owner,
}

/// The availability of a block's bodies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bodies {
    Held,
    Missing,
    Invalid,
}

/// The bodies that have not been executed yet.
#[derive(Debug, Default)]
pub(crate) struct BatchStore {
    held: BTreeMap<Digest, Batch>,
    /// The unordered batches of each origin, in sequence order.
    queues: OriginQueues,
    /// Increases whenever a body is added, removed, ordered or found invalid.
    version: u64,
    quotas: Quotas,
    rates: BatchRates,
    /// The unordered batches that are kept only while a block lists them, each with its [`Surplus::cause`].
    surplus: BTreeMap<Digest, Owner>,
    checking: BTreeMap<Digest, Charge>,
    /// The batches in `checking` that wait for a certificate instead of a verdict.
    parked: BTreeMap<Digest, Batch>,
    invalid: BTreeSet<Digest>,
    invalid_order: VecDeque<Digest>,
    /// The missing bodies, each with the time from which it may be requested.
    fetches: BTreeMap<Digest, Millis>,
}

impl BatchStore {
    /// Returns the store's version. Results about blocks do not change while the version is the same.
    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    /// Returns true if a new batch fits its origin's quota and its author's rate.
    pub(crate) fn fits(&self, now: Millis, batch: &Batch, author: PublicKey) -> bool {
        self.is_within_quota(batch) && self.rates.allows(now, author)
    }

    pub(crate) fn is_within_quota(&self, batch: &Batch) -> bool {
        self.quotas.allows(Charge::of(batch))
    }

    /// Returns true if the block waits for this body. It needs no further one once its bodies exceed
    /// [`BLOCK_BYTES_MAX`], because it is invalid then.
    pub(crate) fn needs(&self, block: &Block, digest: Digest) -> bool {
        self.fetches.contains_key(&digest) && block.batches.contains(&digest) && self.bytes_of(block) <= BLOCK_BYTES_MAX
    }

    /// Counts an unwanted batch that its author sent itself, unless it is a copy.
    pub(crate) fn note_dropped(&mut self, now: Millis, digest: Digest, author: PublicKey) {
        if !self.knows(digest) {
            self.rates.note_dropped(now, author);
        }
    }

    /// Delays the next request for a body that was refused, which would otherwise be sent at once.
    pub(crate) fn postpone_fetch(&mut self, now: Millis, digest: Digest) {
        if let Some(due) = self.fetches.get_mut(&digest) {
            *due = now.plus(REFUSED_FETCH_DELAY);
        }
    }

    /// Returns true if another copy of this batch would be of no use.
    pub(crate) fn knows(&self, digest: Digest) -> bool {
        self.held.contains_key(&digest) || self.checking.contains_key(&digest) || self.invalid.contains(&digest)
    }

    /// Returns the size of a block's bodies that are held or being verified.
    fn bytes_of(&self, block: &Block) -> usize {
        let charge = |digest| self.held.get(digest).map(Charge::of).or_else(|| self.checking.get(digest).copied());
        block.batches.iter().filter_map(charge).map(|charge| charge.bytes).sum()
    }

    /// Starts the verification of a batch that has a valid signature of its `author`.
    pub(crate) fn start_check(&mut self, now: Millis, digest: Digest, batch: &Batch, author: PublicKey) {
        let charge = Charge::of(batch);
        if self.checking.insert(digest, charge).is_none() {
            self.quotas.charge(charge);
            self.rates.charge(now, author);
        }
    }

    /// Starts the verification of a batch that a finalized block orders, and returns true. Declines a copy, and a batch
    /// beyond its origin's quota that execution does not need yet.
    pub(crate) fn start_late_check(&mut self, digest: Digest, batch: &Batch) -> bool {
        let charge = Charge::of(batch);
        let is_wanted = !self.knows(digest) && (self.quotas.allows(charge) || self.fetches.contains_key(&digest));
        if is_wanted {
            self.checking.insert(digest, charge);
            self.quotas.charge(charge);
        }
        is_wanted
    }

    /// Sets aside a batch whose check has started.
    pub(crate) fn park(&mut self, digest: Digest, batch: Batch) {
        self.parked.insert(digest, batch);
    }

    /// Takes a parked batch. The caller holds or discards it.
    pub(crate) fn unpark(&mut self, digest: Digest) -> Option<Batch> {
        self.parked.remove(&digest)
    }

    /// Like [`Self::unpark`], for all parked batches, each origin's in sequence order.
    pub(crate) fn take_parked(&mut self) -> Vec<(Digest, Batch)> {
        let mut parked: Vec<_> = std::mem::take(&mut self.parked).into_iter().collect();
        parked.sort_by_key(|(_, batch)| batch.sequence);
        parked
    }

    /// Ends the verification of a batch that will not be held.
    pub(crate) fn discard(&mut self, digest: Digest) {
        self.end_check(digest);
        self.surplus.remove(&digest);
    }

    fn end_check(&mut self, digest: Digest) {
        if let Some(charge) = self.checking.remove(&digest) {
            self.quotas.refund(charge);
        }
    }

    pub(crate) fn check_failed(&mut self, digest: Digest) {
        self.discard(digest);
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

    /// Stores a verified batch signed by `author`. Returns false if it was already held. A batch without a known
    /// author is ordered or expired.
    pub(crate) fn hold(&mut self, now: Millis, digest: Digest, batch: Batch, author: Option<PublicKey>) -> bool {
        self.end_check(digest);
        self.fetches.remove(&digest);
        if self.held.contains_key(&digest) {
            return false;
        }

        self.quotas.charge(Charge::of(&batch));
        self.version += 1;

        // The placeholder keeps an expired batch in a queue until `enter` removes it.
        let author = author.unwrap_or(PublicKey([0; 32]));
        self.queues.add(now, (author, batch.sequence, digest), batch.payload.len());
        self.held.insert(digest, batch);
        true
    }

    pub(crate) fn held(&self) -> impl Iterator<Item = &Batch> {
        self.held.values()
    }

    pub(crate) fn get(&self, digest: Digest) -> Option<&Batch> {
        self.held.get(&digest)
    }

    /// Checks that all of a block's bodies are held and within [`BLOCK_BYTES_MAX`], and starts fetching the missing
    /// ones.
    pub(crate) fn examine(&mut self, now: Millis, block: &Block) -> Bodies {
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
                if !planted(Bug::BatchNotHeld) {
                    bodies = Bodies::Missing;
                }
                self.fetch(*digest, now.plus(FETCH_DELAY));
            }
        }

        // A Byzantine leader can ignore the limit, so followers enforce it too.
        if bytes > BLOCK_BYTES_MAX { Bodies::Invalid } else { bodies }
    }

    pub(crate) fn fetch(&mut self, digest: Digest, due: Millis) {
        self.fetches.entry(digest).or_insert(due);
    }

    pub(crate) fn is_fetching(&self) -> bool {
        !self.fetches.is_empty()
    }

    /// Returns the time from which a body may be requested, or `None` if no request is needed.
    pub(crate) fn fetch_due(&self, digest: Digest) -> Option<Millis> {
        self.fetches.get(&digest).copied().filter(|_| !self.checking.contains_key(&digest))
    }

    /// Cancels the requests for bodies that none of these blocks orders.
    pub(crate) fn retain_fetches<'a>(&mut self, blocks: impl IntoIterator<Item = &'a Block>) {
        let needed = ordered_by(blocks);
        self.fetches.retain(|digest, _| needed.contains(digest));
    }

    /// Selects the batches for the block of a view (D6). It skips those that an unfinalized ancestor orders (D3) and
    /// those that `may_name` rejects.
    pub(crate) fn select(
        &self,
        now: Millis,
        view: View,
        ancestors: &[Block],
        mut may_name: impl FnMut(Digest, &Batch) -> bool,
    ) -> Vec<Digest> {
        let may = |digest| self.held.get(&digest).is_some_and(|batch| may_name(digest, batch));
        selection::select(self.queues.candidates(now, &ordered_by(ancestors), may), view)
    }

    /// Returns the origins with a held batch that these blocks do not order, and when the first such batch arrived.
    pub(crate) fn work(&self, best_chain: &[Block]) -> BTreeMap<PublicKey, Millis> {
        self.queues.waiting_since(&ordered_by(best_chain))
    }

    /// Marks the batches of finalized blocks as ordered. Their bodies are kept until execution.
    pub(crate) fn order(&mut self, blocks: &[Block]) {
        self.version += 1;
        for digest in blocks.iter().flat_map(|block| &block.batches) {
            self.queues.order(digest);
            self.surplus.remove(digest);
        }
    }

    /// Keeps a batch only while a block lists it. The first cause stays.
    pub(crate) fn mark_surplus(&mut self, digest: Digest, cause: Owner) {
        self.surplus.entry(digest).or_insert(cause);
    }

    /// Removes the surplus batches that none of the unfinalized `blocks` lists, and returns those that are stored.
    pub(crate) fn drop_surplus<'a>(&mut self, blocks: impl Iterator<Item = &'a Block>) -> Vec<Surplus> {
        if self.surplus.is_empty() {
            return Vec::new();
        }

        let listed = ordered_by(blocks);
        let mut unused = self.surplus.clone();
        unused.retain(|digest, _| !listed.contains(digest));

        let mut stored = Vec::new();
        for (digest, cause) in unused {
            if self.unpark(digest).is_some() {
                self.discard(digest);
            }
            if let Some(batch) = self.forget(digest) {
                stored.push(Surplus { digest, batch, cause });
            }
        }
        self.version += stored.len() as u64;
        stored
    }

    /// The bodies of a finalized block, if all are held.
    pub(crate) fn bodies(&self, block: &Block) -> Option<Vec<Batch>> {
        let held = |digest: &&Digest| self.held.contains_key(*digest) || !planted(Bug::ExecutedWithoutBodies);
        block.batches.iter().filter(held).map(|digest| self.held.get(digest).cloned()).collect()
    }

    /// Drops the bodies of a finalized block from memory. They remain on disk.
    pub(crate) fn release(&mut self, block: &Block) {
        self.version += 1;
        for digest in &block.batches {
            self.forget(*digest);
        }
    }

    fn forget(&mut self, digest: Digest) -> Option<Batch> {
        let batch = self.held.remove(&digest)?;
        self.quotas.refund(Charge::of(&batch));
        self.queues.remove(&digest);
        self.surplus.remove(&digest);
        Some(batch)
    }

    /// Returns the unordered batches of each origin, in sequence order.
    pub(crate) fn queues(&self) -> &OriginQueues {
        &self.queues
    }

    /// Enters an epoch whose blocks may order batches of the `authors`. Removes and returns the unordered batches that
    /// they may not order.
    pub(crate) fn enter(&mut self, epoch: Epoch, authors: impl Fn(&PublicKey) -> bool) -> Vec<(Digest, Batch)> {
        self.version += 1;
        self.rates.retain(&authors);
        self.queues.retain(authors);

        let is_stale = |digest: &Digest| self.held.get(digest).is_some_and(|batch| !batch.fits(epoch));
        let stale: Vec<Digest> = self.queues.all().filter(is_stale).collect();
        stale.into_iter().filter_map(|digest| Some((digest, self.forget(digest)?))).collect()
    }

    pub(crate) fn unordered_count(&self) -> usize {
        self.queues.len()
    }
}

fn ordered_by<'a>(blocks: impl IntoIterator<Item = &'a Block>) -> BTreeSet<&'a Digest> {
    blocks.into_iter().flat_map(|block| &block.batches).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use bizra_simplex::types::{Signature, ValidatorIndex};
    use bytes::Bytes;

    const AUTHOR: PublicKey = PublicKey([1; 32]);

    fn tiny_batch(epoch: u64, sequence: u64) -> (Digest, Batch) {
        let (origin, payload) = (ValidatorIndex(1), Bytes::from_static(b"x"));
        let batch = Batch { epoch: Epoch(epoch), origin, sequence, payload, signature: Signature([0; 64]) };
        (batch.digest(Digest::default()), batch)
    }

    /// Offers batches and returns how many are accepted. Each frees its quota at once, as on a fast chain.
    fn accepted(data: &mut BatchStore, now: u64, epoch: u64, count: u64) -> usize {
        let mut accepted = 0;
        for (digest, batch) in (0..count).map(|sequence| tiny_batch(epoch, sequence)) {
            if data.fits(Millis(now), &batch, AUTHOR) {
                data.start_check(Millis(now), digest, &batch, AUTHOR);
                data.discard(digest);
                accepted += 1;
            } else {
                data.note_dropped(Millis(now), digest, AUTHOR);
            }
        }
        accepted
    }

    #[test]
    fn neither_a_freed_quota_nor_a_new_epoch_raises_the_rate_of_a_flood() {
        let mut data = BatchStore::default();
        assert_eq!(accepted(&mut data, 0, 3, 4_000), 2_048);
        assert_eq!(accepted(&mut data, 1_000, 3, 4_000), 200);
        data.enter(Epoch(4), |_| true);
        assert_eq!(accepted(&mut data, 2_000, 4, 4_000), 200);
        let (_, batch) = tiny_batch(4, 0);
        assert!(data.fits(Millis(2_000), &batch, PublicKey([2; 32])), "another author");
    }

    #[test]
    fn nothing_is_accepted_during_a_flood_and_an_honest_rate_ends_it() {
        let mut data = BatchStore::default();
        let mut second = |second: u64, rate: u64| -> usize {
            (0..10).map(|tenth| accepted(&mut data, second * 1_000 + tenth * 100, 3, rate / 10)).sum()
        };
        second(0, 4_000);
        assert_eq!((1..60).map(|at| second(at, 4_000)).sum::<usize>(), 0);
        // The most that an honest origin sends, with its responses to hints.
        second(60, 430);
        assert_eq!(second(61, 430), 430);
    }

    #[test]
    fn a_listed_batch_is_accepted_beyond_the_rate_and_counts_toward_it() {
        let (mut data, (digest, batch)) = (BatchStore::default(), tiny_batch(3, 9_999));
        accepted(&mut data, 0, 3, 4_000);
        let block = Block { epoch: Epoch(3), batches: vec![digest], ..Block::genesis(Digest::default(), 0) };
        assert_eq!(data.examine(Millis(0), &block), Bodies::Missing);
        assert!(data.needs(&block, digest));
        data.start_check(Millis(0), digest, &batch, AUTHOR);
        assert_eq!(accepted(&mut data, 1_000, 3, 4_000), 199);
    }

    #[test]
    fn the_backlog_of_a_busy_honest_origin_is_accepted_after_a_partition() {
        let mut data = BatchStore::default();
        for second in (0..60).chain(80..140) {
            let count = if second == 80 { 2_000 } else { 100 };
            assert_eq!(accepted(&mut data, second * 1_000, 3, count) as u64, count, "in second {second}");
        }
    }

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
            assert_eq!(data.examine(Millis(0), &block), expected, "in epoch {epoch}");
        }
    }
}
