//! The order of validator changes before protocol version 8, and the early cut-offs of version 7.
//!
//! There, a vote or a jailing is a pending change of the owner that it concerns. One owner with a pending change pays one
//! unit of its budget for each early cut-off, which then applies the changes of all owners.

use std::collections::BTreeSet;

use bizra_simplex::Rules;
use bizra_simplex::types::Epoch;
use bizra_transaction::Address;

use super::budgets::Payer;
use super::cut_off::{CutoffKind, CutoffOutcome};
use super::early::changed_owners;
use super::entry::Entries;
use super::record::Member;
use super::registry::Registry;
use crate::stored::StorageError;

/// The units of a budget that one early cut-off takes.
const CUTOFF_UNITS: u64 = 1;

/// The kinds of changes, in the order in which they are processed.
enum ChangeKind {
    Removal,
    Rotation,
    Power,
    Join,
}

const CHANGE_KINDS: u64 = ChangeKind::Join as u64 + 1;

/// Returns the rank of an owner's change from `old` to `new`. The changes of owners that cannot pay follow all others.
pub(super) fn rank(
    cutoff: CutoffKind<'_>,
    owner: Address,
    old: Option<&Member>,
    new: Option<&Member>,
    rules: Rules,
) -> u64 {
    if rules.legacy.orders_changes_by_age {
        return 0;
    }

    let kind = match (old, new) {
        (_, None) => ChangeKind::Removal,
        (Some(old), Some(new)) if old.consensus_key != new.consensus_key => ChangeKind::Rotation,
        (Some(_), Some(_)) => ChangeKind::Power,
        (None, Some(_)) => ChangeKind::Join,
    };
    let is_unpaid = matches!(cutoff, CutoffKind::LegacyEarly { unpaid } if unpaid.contains(&owner));
    u64::from(is_unpaid) * CHANGE_KINDS + kind as u64
}

impl Registry {
    /// Makes a checkpoint with room a cut-off if a change is pending and an owner can pay for it.
    pub(super) fn legacy_cut_off_early(
        &mut self,
        height: u64,
        epoch: Epoch,
        rules: Rules,
        entries: &mut impl Entries,
    ) -> Result<Option<CutoffOutcome>, StorageError> {
        let latest = self.latest()?;
        let payer_of = |owner: &Address| self.payer(*owner, CUTOFF_UNITS, latest, height);
        let unpaid = self.validators.keys().copied().filter(|owner| payer_of(owner).is_none()).collect();
        let kind = CutoffKind::LegacyEarly { unpaid: &unpaid };

        // The lowest address pays. `false` sorts first, so the shared budget is charged last.
        let pending = self.pending_owners(kind, height, rules, entries)?;
        let payer = pending.iter().filter_map(payer_of).min_by_key(|payer| *payer == Payer::Shared);
        let Some(payer) = payer else { return Ok(None) };

        let schedule = self.schedule();
        self.change_early(entries, |early| {
            early.count_epoch();
            early.budgets.charge(payer, CUTOFF_UNITS, height, schedule);
        })?;
        self.choose_next_set(kind, height, epoch, rules, entries).map(Some)
    }

    /// Returns the owners whose member or power limit a cut-off would change, and those whose member the last one has
    /// changed.
    fn pending_owners(
        &self,
        kind: CutoffKind<'_>,
        height: u64,
        rules: Rules,
        entries: &impl Entries,
    ) -> Result<BTreeSet<Address>, StorageError> {
        let latest = self.latest()?;
        let next = self.next_members(kind, latest, height, rules, entries)?;

        let mut owners = changed_owners(&latest.members, &next.members);
        owners.extend(self.agreed_limits(latest).into_iter().map(|(owner, _)| owner));
        owners.extend(self.incomplete_changes(latest));
        Ok(owners)
    }
}
