//! The oracle's own account of the allowances (D8), and its invariant for the batches of overdrawn owners (D10).

use std::collections::{BTreeMap, BTreeSet};

use bizra_ledger::{Allowances, Executed, Ordered};
use bizra_transaction::{Address, AnyAction, AnyTransaction};

/// The allowance of an owner that has used none.
pub(crate) const FULL: i64 = 65_536;

/// What a transaction below the minimum fee costs its sender.
pub(crate) const EXEMPTION: i64 = 256;

/// A block that is further above an overdraft orders none of its owner's batches. Validators may lag by 64 blocks (H1),
/// and give leaders 16 more.
const OVERDRAFT_BLOCKS_MAX: u64 = 80;

/// The expected allowances of one chain.
#[derive(Default)]
pub(crate) struct AllowanceAudit {
    /// What each owner lacks of a full allowance.
    used: BTreeMap<Address, i64>,
    /// The height since which each overdrawn owner has been so.
    overdrawn_since: BTreeMap<Address, u64>,
}

impl AllowanceAudit {
    /// Begins with these negative allowances.
    pub(crate) fn new(overdrafts: impl Iterator<Item = (Address, i64)>) -> Self {
        let used: BTreeMap<Address, i64> = overdrafts.map(|(owner, allowance)| (owner, FULL - allowance)).collect();
        Self { overdrawn_since: used.keys().map(|owner| (*owner, 0)).collect(), used }
    }

    /// Checks a batch of this owner in the block at `height`, before [`Self::block`].
    pub(crate) fn batch(&self, owner: Address, height: u64) -> Option<String> {
        let since = self.overdrawn_since.get(&owner).filter(|since| height > **since + OVERDRAFT_BLOCKS_MAX)?;
        Some(format!("D10: block {height} orders a batch of an owner that is overdrawn since {since}"))
    }

    /// Accounts for the block at `height`, whose transactions are each given with their origin's owner.
    pub(crate) fn block(
        &mut self,
        height: u64,
        minimum_fee: u64,
        transactions: &[(Address, Ordered<'_>)],
        executed: &Executed,
        actual: &Allowances,
    ) -> Option<String> {
        for (place, ..) in &executed.skipped {
            *self.used.entry(transactions[*place].0).or_default() += 1;
        }

        let mut gain = i64::from(height.is_multiple_of(16));
        for (_, place) in &executed.receipts {
            let transaction = AnyTransaction::decode_any(transactions[*place].1.bytes).ok()?;
            let mut parties = BTreeSet::from([transaction.sender]);
            if let AnyAction::Atomic { actions, .. } = &transaction.action {
                parties.extend(actions.iter().map(|action| action.party));
            }
            gain += i64::try_from(parties.len()).ok()?;
            if transaction.terms.fee < minimum_fee {
                *self.used.entry(transaction.sender).or_default() += EXEMPTION;
            }
        }

        for (owner, used) in &mut self.used {
            *used = (*used - gain).max(0);
            if *used > FULL {
                self.overdrawn_since.entry(*owner).or_insert(height);
            } else {
                self.overdrawn_since.remove(owner);
            }
        }

        let (owner, used) = self.used.iter().find(|(owner, used)| actual.of(**owner) != FULL - **used)?;
        Some(format!("D8: an allowance is {}, not {}, at height {height}", actual.of(*owner), FULL - used))
    }
}
