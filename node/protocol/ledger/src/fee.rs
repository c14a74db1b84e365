//! What a transaction pays of the fee that it has signed, which is a cap (A9).

use bizra_proto::capacity::Capacity;
use bizra_simplex::Rules;
use bizra_simplex::planted::{Bug, planted};

use crate::failure::Failure;

/// Returns what a transaction that has signed this fee pays for its inclusion, in base units. Only an exempt transaction
/// is included with less than the minimum.
pub fn fee_due(signed: u64, minimum: u64, rules: Rules) -> u64 {
    if rules.legacy.charges_whole_fee { signed } else { signed.min(minimum) }
}

/// Adds up what the actions of one transaction take from its cap. All amounts are in base units.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FeeMeter {
    cap: u64,
    /// The fee so far, without the charge for entries.
    paid: u64,
    /// What the fee must cover apart from the minimum: emptied accounts, and the entry of a first tag.
    owed: u64,
    /// The part of the charge for entries that exceeds their cost at the price of 1.
    surcharge: u64,
}

impl FeeMeter {
    /// Starts with the fee that the sender has paid for the inclusion.
    pub(crate) fn new(cap: u64, due: u64) -> Self {
        assert!(due <= cap, "no transaction pays more than it has signed");
        Self { cap, paid: due, owed: 0, surcharge: 0 }
    }

    pub(crate) fn paid(self) -> u64 {
        self.paid
    }

    /// Counts an account that is emptied and stays in the state, which takes one unit of the fee.
    pub(crate) fn count_emptied(&mut self, balance: &mut u64) -> Result<(), Failure> {
        self.take(1, balance)
    }

    /// Takes this amount of the fee, which rises at the expense of the sender's `balance` if too little is left. A failure
    /// changes nothing.
    pub(crate) fn take(&mut self, amount: u64, balance: &mut u64) -> Result<(), Failure> {
        let owed = self.owed.checked_add(amount).ok_or(Failure::FeeRequired)?;
        let raised = Self { owed, paid: self.paid.max(owed), ..*self };

        let remaining = balance.checked_sub(raised.paid - self.paid);
        *balance = remaining.filter(|_| raised.is_within_cap()).ok_or(Failure::FeeRequired)?;
        *self = raised;
        Ok(())
    }

    /// Counts new entries, for which the caller charges the sender.
    pub(crate) fn count_entries(&mut self, units: u64, capacity: Capacity, rules: Rules) -> Result<(), Failure> {
        if rules.legacy.charges_whole_fee || planted(Bug::FeeCapIgnored) {
            return Ok(());
        }

        let more = (capacity.entry_price.get() - 1).checked_mul(units);
        self.surcharge = more.and_then(|more| more.checked_add(self.surcharge)).ok_or(Failure::EntryChargeUnpaid)?;
        if self.is_within_cap() { Ok(()) } else { Err(Failure::EntryChargeUnpaid) }
    }

    fn is_within_cap(self) -> bool {
        self.paid.checked_add(self.surcharge).is_some_and(|total| total <= self.cap)
    }
}
