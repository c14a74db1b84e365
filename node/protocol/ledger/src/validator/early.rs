//! Ends an epoch early for a vote or a validator change (E9). After that, epoch numbers run ahead of era numbers, so
//! this module also converts between the two.
//!
//! [`bizra_simplex::schedule`] defines the terms *cut-off* and *era*.

use std::collections::BTreeSet;

use bizra_proto::parameters::EPOCH_BLOCKS_MIN;
use bizra_proto::policy::Admission;
use bizra_simplex::block::CHECKPOINT_INTERVAL;
use bizra_simplex::planted::{Bug, planted};
use bizra_simplex::schedule::Schedule;
use bizra_simplex::types::{Epoch, Height};
use bizra_simplex::{Rules, Version};
use bizra_transaction::Address;

use super::budgets::{BUDGET_CUTOFFS, Budgets, Payer, REQUEST_CUTOFFS};
use super::cut_off::{CutoffKind, CutoffOutcome};
use super::entry::{Domain, Entries, EntryKey};
use super::record::{Member, ValidatorSetRecord, corrupt};
use super::registry::Registry;
use super::standing::Probation;
use crate::stored::{Fields, StorageError};

const VERSION: u8 = 1;

/// No epoch ends early while the state retains this many sets. Within the longest unbonding period, scheduled cut-offs
/// and those that complete them leave at most 2,054, and an owner that spends its whole budget adds at most 321.
pub const SETS_MAX: usize = 4_096;

/// No budget pays for a request while the state retains this many sets, so that requests leave room for a quorum.
pub(super) const REQUESTED_SETS_MAX: usize = SETS_MAX / 4 * 3;

/// The state of early cut-offs. The stored form is a version byte, the number of extra epochs, and the budgets. The
/// default has no entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EarlyCutoffs {
    /// The number by which the latest set's epoch is ahead of its era.
    extra_epochs: u64,
    pub(super) budgets: Budgets,
}

impl EarlyCutoffs {
    /// Returns the epoch in which an era begins, unless more epochs end early before it. The result is at most the latest
    /// set's epoch exactly if the era has begun.
    pub fn earliest_epoch(&self, era: u64) -> u64 {
        era.saturating_add(self.extra_epochs)
    }

    pub(super) fn count_epoch(&mut self) {
        self.extra_epochs = self.extra_epochs.saturating_add(1);
    }

    fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![VERSION];
        bytes.extend_from_slice(&self.extra_epochs.to_be_bytes());
        self.budgets.write(&mut bytes);
        bytes
    }

    /// Reads the stored form.
    pub fn decode(bytes: &[u8]) -> Result<Self, StorageError> {
        Self::read(Fields(bytes)).ok_or_else(|| corrupt("the state of early cut-offs"))
    }

    fn read(mut fields: Fields<'_>) -> Option<Self> {
        fields.version(VERSION)?;
        let extra_epochs = fields.u64()?;
        let budgets = Budgets::read(fields)?;
        Some(Self { extra_epochs, budgets })
    }
}

/// Returns the owners whose membership, key or power differs between two sets.
pub(super) fn changed_owners(old: &[Member], new: &[Member]) -> BTreeSet<Address> {
    let voters = |members: &[Member]| -> BTreeSet<_> {
        members.iter().map(|member| (member.owner, member.consensus_key, member.power)).collect()
    };
    voters(old).symmetric_difference(&voters(new)).map(|(owner, ..)| *owner).collect()
}

impl Registry {
    /// The state of early cut-offs.
    pub fn early_cutoffs(&self) -> &EarlyCutoffs {
        &self.early
    }

    /// Returns the era of the latest set, which is the unit of the unbonding period.
    pub fn era(&self) -> Result<u64, StorageError> {
        Ok(self.latest()?.epoch.saturating_sub(self.early.extra_epochs))
    }

    /// Returns the next scheduled cut-off.
    pub fn next_scheduled_cutoff(&self) -> Result<u64, StorageError> {
        Ok(self.schedule().end_of_era(self.era()?).0)
    }

    pub(super) fn schedule(&self) -> Schedule {
        Schedule { epoch_blocks: self.parameters.epoch_blocks }
    }

    /// Makes the block at `height` a cut-off if that adopts a vote, changes the set or completes a change. `epoch` and
    /// `rules` are those of the block.
    pub fn cut_off_early(
        &mut self,
        height: u64,
        epoch: Epoch,
        rules: Rules,
        entries: &mut impl Entries,
    ) -> Result<Option<CutoffOutcome>, StorageError> {
        if rules.legacy.lacks_early_cutoffs || !self.has_room_for_cutoff(height, epoch)? {
            return Ok(None);
        }
        if rules.legacy.charges_any_change {
            return self.legacy_cut_off_early(height, epoch, rules, entries);
        }

        let latest = self.latest()?;
        let next = self.next_members(CutoffKind::Early, latest, height, rules, entries)?;
        let adopts_vote = self.has_agreed_vote(latest, rules) && !planted(Bug::VoteAwaitsEra);
        let changes_set = next.members != latest.members;
        let completes_change = !self.incomplete_changes(latest).is_empty();
        if !(adopts_vote || changes_set || completes_change) {
            return Ok(None);
        }

        self.change_early(entries, EarlyCutoffs::count_epoch)?;
        self.choose_next_set(CutoffKind::Early, height, epoch, rules, entries).map(Some)
    }

    /// Returns true if the block is a checkpoint of the latest set's epoch that is far enough from other cut-offs, and
    /// the state has room for another set.
    fn has_room_for_cutoff(&self, height: u64, epoch: Epoch) -> Result<bool, StorageError> {
        if !height.is_multiple_of(CHECKPOINT_INTERVAL) {
            return Ok(false);
        }

        let latest = self.latest()?;
        let blocks_since = height.saturating_sub(latest.cutoff);
        let blocks_left = height.checked_next_multiple_of(self.parameters.epoch_blocks).map_or(0, |next| next - height);

        Ok(epoch.0 == latest.epoch
            && blocks_since >= EPOCH_BLOCKS_MIN
            && blocks_left >= EPOCH_BLOCKS_MIN
            && self.set_count() < SETS_MAX)
    }

    /// Returns the owners whose member the last cut-off has changed. A change is complete only at the second cut-off,
    /// because the registry and the operator assume that either of the two latest sets may be voting.
    pub(super) fn incomplete_changes(&self, latest: &ValidatorSetRecord) -> BTreeSet<Address> {
        self.set_before(latest).map_or_default(|before| changed_owners(&before.members, &latest.members))
    }

    /// Returns the budgets that an owner's requests draw on: its own, the shared one, or both in this order.
    fn budgets_of(&self, owner: Address, latest: &ValidatorSetRecord) -> (Payer, Option<Payer>) {
        if self.policy.admission == Admission::Approval {
            return (Payer::Owner(owner), None);
        }

        // An account holder can create any number of owners, so those that have proven nothing share a budget.
        let is_proven = latest.of_owner(&owner).is_some() && self.standing(owner).probation == Probation::None;
        if is_proven { (Payer::Owner(owner), Some(Payer::Shared)) } else { (Payer::Shared, None) }
    }

    /// Returns the budget that can pay this many cut-offs for an owner at this height.
    pub(super) fn payer(
        &self,
        owner: Address,
        cutoffs: u64,
        latest: &ValidatorSetRecord,
        height: u64,
    ) -> Option<Payer> {
        let (first, second) = self.budgets_of(owner, latest);
        let can_pay = |payer: &Payer| self.early.budgets.can_pay(*payer, cutoffs, height, self.schedule());
        std::iter::once(first).chain(second).find(can_pay)
    }

    /// Returns the rank of an owner's request: the fullest budget goes first (E3). Only a scheduled cut-off applies a
    /// request that no budget pays for, because its owner could otherwise chain the free cut-offs that complete them.
    pub(super) fn rank(
        &self,
        kind: CutoffKind<'_>,
        owner: Address,
        latest: &ValidatorSetRecord,
        height: u64,
    ) -> Option<u64> {
        let is_paid =
            self.payer(owner, REQUEST_CUTOFFS, latest, height).is_some() && self.set_count() < REQUESTED_SETS_MAX;
        let may_apply = is_paid || kind == CutoffKind::Scheduled || planted(Bug::UnpaidChangeRides);

        let (first, _) = self.budgets_of(owner, latest);
        let full_at = if planted(Bug::BudgetOrderIgnored) { 0 } else { self.early.budgets.full_at(first, height) };
        may_apply.then_some(full_at)
    }

    /// Charges the owners whose requests a cut-off has applied to the `latest` set.
    pub(super) fn charge_requests(
        &mut self,
        owners: &[Address],
        latest: &ValidatorSetRecord,
        height: u64,
        entries: &mut impl Entries,
    ) -> Result<(), StorageError> {
        let schedule = self.schedule();
        for &owner in owners {
            let (first, _) = self.budgets_of(owner, latest);
            let payer = self.payer(owner, REQUEST_CUTOFFS, latest, height).unwrap_or(first);
            self.change_early(entries, |early| early.budgets.charge(payer, REQUEST_CUTOFFS, height, schedule))?;
        }
        Ok(())
    }

    /// At a cut-off, forgets the budgets that are full. Under admission by stake, a new member begins with an empty
    /// budget, so that nobody gains one by leaving and joining under another address.
    pub(super) fn update_budgets(
        &mut self,
        latest: &ValidatorSetRecord,
        next: &[Member],
        height: u64,
        entries: &mut impl Entries,
    ) -> Result<(), StorageError> {
        let is_by_stake = self.policy.admission == Admission::Stake;
        let schedule = self.schedule();

        self.change_early(entries, |early| {
            early.budgets.forget_full(height);
            if is_by_stake {
                early.budgets.retain_owners(|owner| next.iter().any(|member| member.owner == owner));
                for joining in next.iter().filter(|member| latest.of_owner(&member.owner).is_none()) {
                    early.budgets.charge(Payer::Owner(joining.owner), BUDGET_CUTOFFS, height, schedule);
                }
            }
        })
    }

    /// E6: keeps the epoch numbers that a restart with this set skips from counting as eras.
    pub(super) fn restart_era(
        &mut self,
        set: &ValidatorSetRecord,
        entries: &mut impl Entries,
    ) -> Result<(), StorageError> {
        if Rules::of(Version(set.version)).legacy.lacks_early_cutoffs {
            return Ok(());
        }

        // The set first appears in the block after the last one of the old chain.
        let last = Height(set.cutoff.saturating_sub(1));
        let era = self.schedule().era_after_restart(last, Epoch(set.epoch));
        self.change_early(entries, |early| early.extra_epochs = set.epoch - era)
    }

    /// Changes the state of early cut-offs. Writes nothing if it stays the same.
    pub(super) fn change_early(
        &mut self,
        entries: &mut impl Entries,
        change: impl FnOnce(&mut EarlyCutoffs),
    ) -> Result<(), StorageError> {
        let before = self.early.clone();
        change(&mut self.early);
        if self.early == before {
            return Ok(());
        }

        let stored = (self.early != EarlyCutoffs::default()).then(|| self.early.encode());
        entries.set(EntryKey::single(Domain::EarlyCutoffs), stored)
    }
}
