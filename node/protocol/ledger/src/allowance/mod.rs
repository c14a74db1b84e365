//! The owners' allowances, which limit what a party without coin can make the nodes store (D8).
//!
//! Nodes store a transaction that a block skips, and one that is exempt from the minimum fee, although nobody pays for
//! it. Each therefore uses up some of an owner's allowance, and included transactions restore it. Validators refuse the
//! batches of an owner whose allowance is negative (D10), and an honest origin avoids that with its [`OriginGuard`] (D9).

mod guard;

use std::collections::BTreeMap;

use bizra_simplex::planted::{Bug, planted};
use bizra_transaction::{Address, EXEMPTION_ALLOWANCE_MIN, allowance_covers_exemption};

use crate::stored::{Fields, StorageError};
use crate::validator::{Domain, Entries, EntryKey};

pub use guard::{Clearance, OriginGuard, is_predictable};

/// The allowance of an owner that has used none, in transactions.
pub const ALLOWANCE_MAX: i64 = 65_536;

/// What an exempt transaction below the minimum fee costs its sender. It adds one to every allowance, so it must cost
/// more than all members together gain.
const EXEMPTION_COST: i64 = 256;

/// An owner is exempt from the minimum fee only while it has this allowance. Customers cannot bring an honest owner
/// below twice as much, which leaves room for its votes.
const EXEMPT_FROM: i64 = ALLOWANCE_MAX / 4;

// Nodes admit with a margin. An owner could otherwise end its exemption for next to nothing while a transaction is on its
// way, at the expense of the origin.
const _: () = assert!(EXEMPTION_ALLOWANCE_MIN == EXEMPT_FROM + EXEMPTION_COST);

const VERSION: u8 = 1;

/// The allowances that are below the maximum. The stored form is a version byte, then each owner and its allowance.
/// The default has no entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Allowances(BTreeMap<Address, i64>);

impl Allowances {
    /// The key of the state entry.
    pub fn key() -> EntryKey {
        EntryKey::single(Domain::Allowances)
    }

    /// Returns an owner's allowance.
    pub fn of(&self, owner: Address) -> i64 {
        self.0.get(&owner).copied().unwrap_or(ALLOWANCE_MAX)
    }

    /// Returns the owners whose allowance is negative, in ascending order.
    pub fn overdrawn(&self) -> impl Iterator<Item = Address> {
        self.0.iter().filter(|(_, allowance)| **allowance < 0).map(|(owner, _)| *owner)
    }

    /// True if the ledger lets this owner send a transaction below the minimum fee.
    pub(crate) fn covers_exemption(&self, owner: Address) -> bool {
        self.of(owner) >= EXEMPT_FROM
    }

    /// True if a node admits such a transaction.
    pub fn admits_exemption(&self, owner: Address) -> bool {
        allowance_covers_exemption(Some(self.of(owner)))
    }

    /// Charges the owner of a batch's origin for a transaction that a block has skipped.
    pub(crate) fn charge_skipped(&mut self, owner: Address) {
        if !planted(Bug::SkipsFree) {
            self.charge(owner, 1);
        }
    }

    /// Charges an owner for a transaction below the minimum fee.
    pub(crate) fn charge_exemption(&mut self, owner: Address) {
        if !planted(Bug::ExemptionsFree) {
            self.charge(owner, EXEMPTION_COST);
        }
    }

    fn charge(&mut self, owner: Address, cost: i64) {
        self.0.insert(owner, self.of(owner).saturating_sub(cost));
    }

    /// Raises every allowance, up to the maximum.
    pub(crate) fn restore(&mut self, gain: u64) {
        self.0.retain(|_, allowance| {
            *allowance = allowance.saturating_add_unsigned(gain);
            *allowance < ALLOWANCE_MAX
        });
    }

    pub(crate) fn write(&self, entries: &mut impl Entries) -> Result<(), StorageError> {
        entries.set(Self::key(), (!self.0.is_empty()).then(|| self.encode()))
    }

    fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![VERSION];
        for (owner, allowance) in &self.0 {
            bytes.extend_from_slice(&owner.0);
            bytes.extend_from_slice(&allowance.to_be_bytes());
        }
        bytes
    }

    /// Reads the stored form.
    pub fn decode(bytes: &[u8]) -> Result<Self, StorageError> {
        Self::read(Fields(bytes)).ok_or_else(|| StorageError::Corrupt("the allowances cannot be decoded".to_owned()))
    }

    fn read(mut fields: Fields<'_>) -> Option<Self> {
        fields.version(VERSION)?;
        let mut allowances = BTreeMap::new();
        while !fields.is_empty() {
            allowances.insert(Address(fields.take()?), fields.u64()?.cast_signed());
        }
        Some(Self(allowances))
    }
}
