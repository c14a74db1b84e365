//! Limits the bytes that each owner's validator can make this node store without paying for them (D10).
//!
//! An owner is *restricted* while its allowance is negative, or while this node has dropped too many of its batches
//! unordered. Such batches never reach the ledger, but they stay in the files that they share with others. The limits
//! belong to owners, so that a new key renews none.

use std::collections::BTreeMap;

use bizra_simplex::block::CHECKPOINT_INTERVAL;
use bizra_simplex::planted::{Bug, planted};
use bizra_simplex::types::{Height, Millis};

use crate::ports::Owner;

const DAY_MILLISECONDS: u64 = 24 * 60 * 60 * 1_000;

/// The bytes of an owner's batches that may be dropped at once, and in each day after that.
pub const DROPPED_BYTES_PER_DAY: u64 = 128 << 20;

/// The same for the bytes that are accepted while the validators are short of space.
pub const RESERVE_BYTES_PER_DAY: u64 = 4 << 20;

/// For this many blocks after an overdraft, a leader may not have executed it yet, and may list the owner's batches.
const OVERDRAFT_GRACE_BLOCKS: u64 = CHECKPOINT_INTERVAL;

/// A leaky bucket that holds one day's bytes. It is kept as the time at which it is empty.
#[derive(Clone, Copy, Debug, Default)]
pub struct DailyLimit<const BYTES_PER_DAY: u64>(Millis);

impl<const BYTES_PER_DAY: u64> DailyLimit<BYTES_PER_DAY> {
    /// True if these bytes fit.
    pub fn allows(mut self, now: Millis, bytes: usize) -> bool {
        self.charge(now, bytes);
        self.0 <= now.plus(DAY_MILLISECONDS)
    }

    /// Counts bytes, even beyond the limit.
    pub fn charge(&mut self, now: Millis, bytes: usize) {
        self.0 = self.0.max(now).plus((bytes as u64 * DAY_MILLISECONDS).div_ceil(BYTES_PER_DAY));
    }

    /// True if nothing counts any more.
    pub fn is_empty(self, now: Millis) -> bool {
        self.0 <= now
    }
}

/// What this node knows about each owner's use of its disk. Only the overdrafts outlast the process.
#[derive(Debug, Default)]
pub(crate) struct Restrictions {
    /// The owners whose allowance is negative, each with the executed height at which that was noticed.
    overdrawn: BTreeMap<Owner, Height>,
    dropped: BTreeMap<Owner, DailyLimit<DROPPED_BYTES_PER_DAY>>,
    reserve: BTreeMap<Owner, DailyLimit<RESERVE_BYTES_PER_DAY>>,
    /// The validators with free space are no quorum.
    pub(crate) is_short_of_space: bool,
}

impl Restrictions {
    /// Records the owners that are overdrawn after the block at `height`, and forgets the limits that count nothing.
    pub(crate) fn update(&mut self, now: Millis, height: Height, overdrawn: Vec<Owner>) {
        let since = |owner: Owner| (owner, self.overdrawn.get(&owner).copied().unwrap_or(height));
        self.overdrawn = overdrawn.into_iter().filter(|_| !planted(Bug::OverdraftIgnored)).map(since).collect();

        self.dropped.retain(|_, limit| !limit.is_empty(now));
        self.reserve.retain(|_, limit| !limit.is_empty(now));
    }

    /// True if some owner may be restricted.
    pub(crate) fn may_restrict(&self) -> bool {
        !self.overdrawn.is_empty() || !self.dropped.is_empty()
    }

    /// True if this node neither accepts the owner's batches unasked, nor lists them, nor exceeds a quota for its blocks.
    pub(crate) fn is_restricted(&self, now: Millis, owner: Owner) -> bool {
        self.overdrawn.contains_key(&owner) || self.dropped.get(&owner).is_some_and(|limit| !limit.allows(now, 0))
    }

    /// True if no honest leader lists the owner's batches in a block of this height.
    pub(crate) fn is_barred(&self, owner: Owner, height: Height) -> bool {
        self.overdrawn.get(&owner).is_some_and(|since| height.0 > since.0 + OVERDRAFT_GRACE_BLOCKS)
    }

    /// True if the volumes have room for these bytes of the owner.
    pub(crate) fn has_space(&self, now: Millis, owner: Owner, bytes: usize) -> bool {
        !self.is_short_of_space || self.reserve.get(&owner).copied().unwrap_or_default().allows(now, bytes)
    }

    pub(crate) fn note_accepted(&mut self, now: Millis, owner: Owner, bytes: usize) {
        if self.is_short_of_space {
            self.reserve.entry(owner).or_default().charge(now, bytes);
        }
    }

    pub(crate) fn note_dropped(&mut self, now: Millis, owner: Owner, bytes: usize) {
        self.dropped.entry(owner).or_default().charge(now, bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWNER: Owner = Owner([1; 32]);
    const MIB: usize = 1 << 20;

    #[test]
    fn dropped_bytes_restrict_their_owner_until_the_excess_has_leaked() {
        let mut restrictions = Restrictions::default();
        restrictions.note_dropped(Millis(0), OWNER, 128 * MIB);
        assert!(!restrictions.is_restricted(Millis(0), OWNER));

        restrictions.note_dropped(Millis(0), OWNER, 64 * MIB);
        assert!(restrictions.is_restricted(Millis(DAY_MILLISECONDS / 2 - 1), OWNER));
        assert!(!restrictions.is_restricted(Millis(DAY_MILLISECONDS / 2), OWNER));
        assert!(!restrictions.is_restricted(Millis(0), Owner([2; 32])));
    }

    #[test]
    fn a_used_reserve_has_room_for_a_vote_within_seconds_and_outlasts_a_pause_of_the_shortage() {
        let mut restrictions = Restrictions { is_short_of_space: true, ..Restrictions::default() };
        restrictions.note_accepted(Millis(0), OWNER, 4 * MIB);
        assert!(!restrictions.has_space(Millis(0), OWNER, 400));
        assert!(restrictions.has_space(Millis(10_000), OWNER, 400));

        restrictions.is_short_of_space = false;
        assert!(restrictions.has_space(Millis(0), OWNER, MIB));
        restrictions.is_short_of_space = true;
        assert!(!restrictions.has_space(Millis(10_000), OWNER, MIB));
    }
}
