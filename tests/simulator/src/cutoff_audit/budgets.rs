//! Bounds on the owners' budgets (E9).
//!
//! The validator sets do not show which of several owners has paid for an early cut-off. The oracle therefore keeps the
//! most that each budget may have spent, and the cut-offs that only one owner can have paid for.

use std::collections::{BTreeMap, BTreeSet};

use bizra_ledger::{Probation, ValidatorSetRecord};
use bizra_proto::policy::Admission;
use bizra_simplex::Protocol;

use crate::accounts::{ACCOUNTS, account_of, address};
use crate::ledger::Ledger;

/// The number of early cut-offs that a full budget pays for.
const CAPACITY: u64 = 64;

/// From version 8, the owner of each applied request pays for this many.
const REQUEST_CUTOFFS: u64 = 2;

/// A budget regains one cut-off in this many eras.
const REFILL_ERAS: u64 = 4;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Holder {
    Owner(usize),
    Shared,
}

/// The bounds on the budgets of one chain.
pub(super) struct Budgets {
    /// The number of blocks in which a budget regains one cut-off.
    refill_blocks: u64,
    /// The height from which each budget is certainly full.
    full_from: BTreeMap<Holder, u64>,
    /// The height before which each owner's own budget is certainly not full, from version 8.
    lacking_until: BTreeMap<usize, u64>,
    /// The early cut-offs that an owner has certainly paid for, by owner and by its number of budgets.
    sole_cutoffs: BTreeMap<(usize, u64), Vec<u64>>,
}

impl Budgets {
    pub(super) fn new(era_blocks: u64) -> Self {
        Self {
            refill_blocks: REFILL_ERAS * era_blocks,
            full_from: BTreeMap::new(),
            lacking_until: BTreeMap::new(),
            sole_cutoffs: BTreeMap::new(),
        }
    }

    /// Returns true if the owner can pay now, whichever budgets have paid for earlier cut-offs.
    pub(super) fn can_surely_pay(&self, owner: usize, ledger: &Ledger) -> bool {
        let price = if ledger.protocol() >= Protocol::V8 { REQUEST_CUTOFFS } else { 1 };
        let latest_full = ledger.height() + (CAPACITY - price) * self.refill_blocks;
        let has_one_left = |holder| self.full_from.get(&holder).is_none_or(|full| *full <= latest_full);
        if ledger.policy().admission == Admission::Approval {
            return has_one_left(Holder::Owner(owner));
        }

        let is_member = ledger.latest().is_some_and(|set| set.of_owner(&address(owner)).is_some());
        let has_own = is_member && ledger.standing(owner).probation == Probation::None;
        (has_own && has_one_left(Holder::Owner(owner))) || has_one_left(Holder::Shared)
    }

    /// Records an early cut-off whose payer is unknown.
    pub(super) fn charge_any_owner(&mut self, height: u64) {
        for holder in ACCOUNTS.map(Holder::Owner).chain([Holder::Shared]) {
            self.spend(holder, 1, height);
        }
    }

    /// Records an early cut-off that one of these owners has paid for. Returns a violation if it cannot have.
    pub(super) fn charge_one_of(&mut self, owners: &BTreeSet<usize>, ledger: &Ledger) -> Option<String> {
        let height = ledger.height();
        for holder in owners.iter().copied().map(Holder::Owner).chain([Holder::Shared]) {
            self.spend(holder, 1, height);
        }

        let owner = *owners.first().filter(|_| owners.len() == 1)?;
        self.count_paid(owner, 1, ledger)
    }

    /// Records a cut-off of version 8, which has changed the members of some owners and `rotated` the keys of some of
    /// those. Returns a violation if it is early, and one of the latter cannot have paid.
    pub(super) fn charge_requests(
        &mut self,
        changed: &BTreeSet<usize>,
        rotated: &BTreeSet<usize>,
        is_early: bool,
        ledger: &Ledger,
    ) -> Option<String> {
        let height = ledger.height();
        for &owner in changed {
            self.spend(Holder::Owner(owner), REQUEST_CUTOFFS, height);
            self.spend(Holder::Shared, REQUEST_CUTOFFS, height);
        }
        if ledger.policy().admission == Admission::Approval {
            for &owner in rotated {
                let lacking_until = self.lacking_until.entry(owner).or_default();
                *lacking_until = after_spending(*lacking_until, REQUEST_CUTOFFS, height, self.refill_blocks);
            }
        }

        let mut paying = rotated.iter().filter(|_| is_early);
        paying.find_map(|owner| self.count_paid(*owner, REQUEST_CUTOFFS, ledger))
    }

    /// Returns true if one owner's budget is certainly fuller than the other's, under admission by approval.
    pub(super) fn is_surely_fuller(&self, one: usize, other: usize, height: u64) -> bool {
        let full_from = self.full_from.get(&Holder::Owner(one)).map_or(height, |from| height.max(*from));
        self.lacking_until.get(&other).is_some_and(|until| full_from < *until)
    }

    /// Records that an owner has paid for this many cut-offs. Returns a violation if it cannot have.
    fn count_paid(&mut self, owner: usize, paid: u64, ledger: &Ledger) -> Option<String> {
        let height = ledger.height();
        let budgets = if ledger.policy().admission == Admission::Stake { 2 } else { 1 };
        let cutoffs = self.sole_cutoffs.entry((owner, budgets)).or_default();
        cutoffs.extend((0..paid).map(|_| height));

        let affordable_since = |first: u64| budgets * (CAPACITY + (height - first) / self.refill_blocks);
        let (count, first) =
            (1..).zip(cutoffs.iter().rev()).find(|(count, first)| *count > affordable_since(**first))?;
        Some(format!(
            "E9: owner {owner} exceeds its budget with {count} early cut-offs from height {first} to this one"
        ))
    }

    /// Under admission by stake, empties the budgets of the members that a cut-off has added.
    pub(super) fn note_joins(&mut self, before: &ValidatorSetRecord, after: &ValidatorSetRecord, ledger: &Ledger) {
        if ledger.policy().admission != Admission::Stake {
            return;
        }

        let joined = after.members.iter().filter(|member| before.of_owner(&member.owner).is_none());
        for owner in joined.filter_map(|member| account_of(member.owner)) {
            self.spend(Holder::Owner(owner), CAPACITY, ledger.height());
        }
    }

    /// Takes cut-offs from a budget, which cannot become less than empty.
    fn spend(&mut self, holder: Holder, cutoffs: u64, height: u64) {
        let full_from = self.full_from.entry(holder).or_default();
        *full_from = after_spending(*full_from, cutoffs, height, self.refill_blocks);
    }
}

/// Returns the height from which a budget is full after it has paid for cut-offs at `height`.
fn after_spending(full_from: u64, cutoffs: u64, height: u64, refill_blocks: u64) -> u64 {
    let missing_blocks = full_from.saturating_sub(height) + cutoffs * refill_blocks;
    height + missing_blocks.min(CAPACITY * refill_blocks)
}
