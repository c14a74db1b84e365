//! Decides which of its peers' batches this node stores, and drops those that it may not keep (D4, D10).
//!
//! A batch within its origin's limits is always accepted. Any other is accepted only for a block that lists it:
//!
//! | The block | Accepted |
//! | --- | --- |
//! | Is certified | Always, because the chain needs it |
//! | Is proposed | Unless its leader is restricted, or its origin is barred or has used its part of the volumes' reserve |
//!
//! A batch beyond its origin's quota, or of a restricted origin, is *surplus*, and is dropped once no block lists it.

use bizra_chain::{Batch, PublicKey};
use bizra_simplex::types::{Digest, Epoch, ValidatorIndex};

use crate::driver::Driver;
use crate::ports::{Change, Disk, Keys, Owner};
use crate::roster::Roster;

/// Why a batch is accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Acceptance {
    /// It is within its origin's limits, or a finalized block orders it.
    Unconditional,
    /// A block of this owner's validator lists it.
    ListedBy(Owner),
}

impl<D: Disk, K: Keys> Driver<D, K> {
    /// Tells the driver whether the validators with free space are no quorum.
    pub fn set_short_of_space(&mut self, is_short: bool) {
        self.restrictions.is_short_of_space = is_short;
    }

    /// Returns the owners of the current validators that this node restricts.
    pub fn restricted_owners(&self) -> Vec<Owner> {
        let owners = self.roster().into_iter().flat_map(Roster::owners);
        owners.filter(|owner| self.restrictions.is_restricted(self.now, *owner)).collect()
    }

    fn owner_of(&self, epoch: Epoch, validator: ValidatorIndex) -> Option<Owner> {
        self.rosters.get(&epoch)?.owner(validator)
    }

    /// True if the validator's owner is restricted.
    pub(crate) fn is_restricted(&self, epoch: Epoch, validator: ValidatorIndex) -> bool {
        self.owner_of(epoch, validator).is_some_and(|owner| self.restrictions.is_restricted(self.now, owner))
    }

    /// Returns why a batch of a known `author` is accepted, or `None` if it is a copy or is refused.
    pub(crate) fn acceptance(&self, digest: Digest, batch: &Batch, author: PublicKey) -> Option<Acceptance> {
        let origin = self.owner_of(batch.epoch, batch.origin).filter(|_| !self.data.knows(digest))?;
        let restrictions = &self.restrictions;
        let has_space = restrictions.has_space(self.now, origin, batch.bytes());
        if has_space && !restrictions.is_restricted(self.now, origin) && self.data.fits(self.now, batch, author) {
            return Some(Acceptance::Unconditional);
        }
        if self.execution.queue().iter().any(|block| self.data.needs(block, digest)) {
            return Some(Acceptance::Unconditional);
        }

        let mut listing = self.undecided.iter().filter(|(_, pending)| self.data.needs(&pending.block, digest));
        listing.find_map(|(block, pending)| {
            let leader = self.owner_of(pending.block.epoch, pending.leader)?;
            let may_list = has_space
                && !restrictions.is_restricted(self.now, leader)
                && !restrictions.is_barred(origin, pending.block.height);
            (may_list || self.core.is_certified(*block)).then_some(Acceptance::ListedBy(leader))
        })
    }

    /// Starts the check of an accepted batch that a block may order, and that its `author` has signed.
    pub(crate) fn accept(&mut self, digest: Digest, batch: Batch, author: PublicKey, acceptance: Acceptance) {
        if let Acceptance::ListedBy(leader) = acceptance
            && (!self.data.is_within_quota(&batch) || self.is_restricted(batch.epoch, batch.origin))
        {
            self.data.mark_surplus(digest, leader);
        }
        if let Some(origin) = self.owner_of(batch.epoch, batch.origin) {
            self.restrictions.note_accepted(self.now, origin, batch.bytes());
        }

        self.data.start_check(self.now, digest, &batch, author);
        self.verify_or_park(digest, batch);
    }

    /// Drops the surplus that no block which may become final lists, including the batches of origins that are restricted
    /// by now. All effects of the core must have been applied, so that the bodies of finalized blocks count as ordered.
    pub(crate) fn drop_surplus(&mut self) {
        if self.restrictions.may_restrict() {
            self.mark_restricted();
        }

        let mut dropped = self.data.drop_surplus(self.core.unfinalized_blocks());
        if dropped.is_empty() {
            return;
        }
        self.turn.push_change(Change::Forget(dropped.iter().map(|surplus| surplus.digest).collect()));

        dropped.sort_by_key(|surplus| surplus.batch.sequence);
        for surplus in dropped {
            if self.is_own(&surplus.batch) {
                self.turn.return_payload(surplus.batch.payload);
            } else {
                self.restrictions.note_dropped(self.now, surplus.cause, surplus.batch.bytes());
            }
        }
    }

    /// Makes the unordered batches of restricted origins surplus.
    fn mark_restricted(&mut self) {
        let origin_of = |digest: Digest| {
            let batch = self.data.get(digest)?;
            Some((digest, self.owner_of(batch.epoch, batch.origin)?))
        };
        let unordered = self.data.queues().all().filter_map(origin_of);
        let restricted: Vec<_> =
            unordered.filter(|(_, owner)| self.restrictions.is_restricted(self.now, *owner)).collect();

        for (digest, owner) in restricted {
            self.data.mark_surplus(digest, owner);
        }
    }

    /// Drops the unordered batches that no block of this epoch may order, and resubmits the payloads of this node's
    /// own.
    pub(crate) fn drop_expired_batches(&mut self, epoch: Epoch) {
        let mut expired = self.data.enter(epoch, |author| self.rosters.values().any(|roster| roster.has(*author)));
        if expired.is_empty() {
            return;
        }
        self.turn.push_change(Change::Forget(expired.iter().map(|(digest, _)| *digest).collect()));

        expired.sort_by_key(|(_, batch)| batch.sequence);
        for (_, batch) in expired {
            if self.is_own(&batch) {
                self.add_payload(batch.payload);
            } else if let Some(origin) = self.owner_of(batch.epoch, batch.origin) {
                self.restrictions.note_dropped(self.now, origin, batch.bytes());
            }
        }
    }

    /// Returns the payloads of this node's own batches that it holds for their execution.
    pub fn own_payloads(&self) -> impl Iterator<Item = &[u8]> {
        self.data.held().filter(|batch| self.is_own(batch)).map(|batch| &batch.payload[..])
    }

    fn is_own(&self, batch: &Batch) -> bool {
        self.keys.public_key().is_some_and(|own| self.author(batch) == Some(own))
    }
}
