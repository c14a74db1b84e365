//! The budgets that pay for early cut-offs (E9).
//!
//! An owner can request a change and reverse it again and again, without paying a fee. Each budget is therefore a token
//! bucket, which is stored as the height at which it is full again.

use std::collections::BTreeMap;

use bizra_simplex::schedule::Schedule;
use bizra_transaction::Address;

use crate::stored::Fields;

/// The number of early cut-offs that a full budget pays for.
pub(super) const BUDGET_CUTOFFS: u64 = 64;

/// A request takes two: the cut-off that applies it, and the one that completes it.
pub(super) const REQUEST_CUTOFFS: u64 = 2;

/// A budget regains one early cut-off in this many eras.
pub(super) const REFILL_ERAS: u64 = 4;

const SHARED_TAG: u8 = 0;
const OWNER_TAG: u8 = 1;

/// The holder of a budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Payer {
    /// All owners together, under admission by stake.
    Shared,
    /// One owner. No other owner can spend its budget.
    Owner(Address),
}

/// The height at which each budget is full again. A full budget needs no entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Budgets(BTreeMap<Payer, u64>);

/// Returns the number of blocks in which a budget regains this many cut-offs.
fn refill_blocks(cutoffs: u64, schedule: Schedule) -> u64 {
    schedule.epoch_blocks.saturating_mul(cutoffs * REFILL_ERAS)
}

impl Budgets {
    /// Returns the height at which the budget is full, which is `height` if it already is.
    pub(super) fn full_at(&self, payer: Payer, height: u64) -> u64 {
        self.0.get(&payer).map_or(height, |full_at| height.max(*full_at))
    }

    /// True if the budget has this many early cut-offs left at this height.
    pub(super) fn can_pay(&self, payer: Payer, cutoffs: u64, height: u64, schedule: Schedule) -> bool {
        self.full_at(payer, height) - height <= refill_blocks(BUDGET_CUTOFFS - cutoffs, schedule)
    }

    /// Takes early cut-offs from the budget, which cannot become less than empty.
    pub(super) fn charge(&mut self, payer: Payer, cutoffs: u64, height: u64, schedule: Schedule) {
        let full_at = self.full_at(payer, height).saturating_add(refill_blocks(cutoffs, schedule));
        let if_empty = height.saturating_add(refill_blocks(BUDGET_CUTOFFS, schedule));
        self.0.insert(payer, full_at.min(if_empty));
    }

    pub(super) fn forget_full(&mut self, height: u64) {
        self.0.retain(|_, full_at| *full_at > height);
    }

    /// Forgets the budgets of the owners that are not selected.
    pub(super) fn retain_owners(&mut self, is_selected: impl Fn(Address) -> bool) {
        self.0.retain(|payer, _| match payer {
            Payer::Shared => true,
            Payer::Owner(owner) => is_selected(*owner),
        });
    }

    /// Appends the stored form: for each budget a tag, the owner if it has one, and the height.
    pub(super) fn write(&self, bytes: &mut Vec<u8>) {
        for (payer, full_at) in &self.0 {
            match payer {
                Payer::Shared => bytes.push(SHARED_TAG),
                Payer::Owner(owner) => {
                    bytes.push(OWNER_TAG);
                    bytes.extend_from_slice(&owner.0);
                }
            }
            bytes.extend_from_slice(&full_at.to_be_bytes());
        }
    }

    /// Reads the stored form, which takes all remaining fields.
    pub(super) fn read(mut fields: Fields<'_>) -> Option<Self> {
        let mut budgets = BTreeMap::new();
        while !fields.is_empty() {
            let payer = match fields.u8()? {
                SHARED_TAG => Payer::Shared,
                OWNER_TAG => Payer::Owner(Address(fields.take()?)),
                _ => return None,
            };
            budgets.insert(payer, fields.u64()?);
        }
        Some(Self(budgets))
    }
}
