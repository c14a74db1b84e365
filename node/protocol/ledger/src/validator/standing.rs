//! What the registry knows about an owner from protocol version 4: its approved power limit (E7), its probation (E8)
//! and the price that its stake keeps. The stored form is a version byte, then fixed-width big-endian fields. An owner
//! with the default standing has no entry.

use bizra_proto::policy::Admission;
use bizra_simplex::planted::{Bug, planted};
use bizra_transaction::{Address, OwnerStatus};

use super::entry::{Domain, Entries, EntryKey};
use super::record::{Stake, Validator, corrupt};
use super::registry::Registry;
use crate::stored::{Fields, StorageError};

const VERSION: u8 = 1;

/// The bit of the stored probation that holds [`Standing::is_vouched`].
const IS_VOUCHED: u8 = 0x80;

/// The probation of a validator that has joined the set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(u8)]
pub enum Probation {
    /// It is exempt, or has led a finalized block.
    #[default]
    None = 0,
    /// It has not led a finalized block since it joined.
    Serving = 1,
    /// It was deactivated because it missed all its turns. While it is still a member, it counts as on probation.
    Failed = 2,
}

/// A member's stake when the price of power last changed, and the power that this stake had and keeps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct KeptPrice {
    pub(super) stake: u64,
    pub(super) power: u64,
}

/// An owner's standing. The owner need not have registered a validator.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Standing {
    /// The most power that its validator can have under admission by approval. Always 0 under admission by stake.
    pub power_limit: u64,
    /// Its validator's probation.
    pub probation: Probation,
    /// Its member joined on probation with a limit that a quorum voted for. The limit of any other member on probation
    /// dates from admission by stake, and ends if it leaves.
    pub(super) is_vouched: bool,
    pub(super) kept: KeptPrice,
}

impl Standing {
    /// Returns the granted power plus the power from stake, without the limit.
    pub fn power(&self, validator: &Validator, stake: &Stake, stake_per_power: u64) -> u64 {
        validator.granted_power.saturating_add(self.staked_power(stake.reserved, stake_per_power))
    }

    /// Returns the power from stake. Only stake above the kept amount counts at the current price.
    pub(super) fn staked_power(&self, reserved: u64, stake_per_power: u64) -> u64 {
        let KeptPrice { stake, power } = self.kept;
        match reserved.checked_sub(stake) {
            Some(above) => power.saturating_add(above / stake_per_power.max(1)),
            None => (u128::from(reserved) * u128::from(power) / u128::from(stake)) as u64,
        }
    }

    /// Returns the least stake that gives this power.
    pub(super) fn stake_for(&self, wanted: u64, stake_per_power: u64) -> u64 {
        let KeptPrice { stake, power } = self.kept;
        if wanted > power {
            return stake.saturating_add((wanted - power).saturating_mul(stake_per_power));
        }
        (u128::from(wanted) * u128::from(stake)).div_ceil(power.max(1).into()) as u64
    }

    fn encode(&self) -> Vec<u8> {
        let numbers = [self.power_limit, self.kept.stake, self.kept.power];
        let probation = self.probation as u8 | if self.is_vouched { IS_VOUCHED } else { 0 };
        [VERSION, probation].into_iter().chain(numbers.into_iter().flat_map(u64::to_be_bytes)).collect()
    }

    /// Reads the stored form.
    pub fn decode(bytes: &[u8]) -> Result<Self, StorageError> {
        Self::read(Fields(bytes)).ok_or_else(|| corrupt("an owner's standing"))
    }

    fn read(mut fields: Fields<'_>) -> Option<Self> {
        fields.version(VERSION)?;
        let stored = fields.u8()?;
        let probation = match stored & !IS_VOUCHED {
            0 => Probation::None,
            1 => Probation::Serving,
            2 => Probation::Failed,
            _ => return None,
        };
        let power_limit = fields.u64()?;
        let kept = KeptPrice { stake: fields.u64()?, power: fields.u64()? };
        fields.end()?;
        Some(Self { power_limit, probation, is_vouched: stored & IS_VOUCHED != 0, kept })
    }
}

impl Registry {
    /// Returns an owner's standing.
    pub fn standing(&self, owner: Address) -> Standing {
        self.standings.get(&owner).copied().unwrap_or_default()
    }

    /// Changes an owner's standing. Writes nothing if it stays the same.
    pub(super) fn change_standing(
        &mut self,
        owner: Address,
        entries: &mut impl Entries,
        change: impl FnOnce(&mut Standing),
    ) -> Result<(), StorageError> {
        let mut standing = self.standing(owner);
        change(&mut standing);
        if standing == self.standing(owner) {
            return Ok(());
        }

        let key = EntryKey::of(Domain::Standing, owner);
        if standing == Standing::default() {
            self.standings.remove(&owner);
            return entries.set(key, None);
        }
        self.standings.insert(owner, standing);
        entries.set(key, Some(standing.encode()))
    }

    /// Returns the most power that an owner's validator can have (E7).
    pub(super) fn power_limit(&self, owner: Address) -> u64 {
        match self.policy.admission {
            Admission::Approval if !planted(Bug::ApprovalUnchecked) => self.standing(owner).power_limit,
            _ => u64::MAX,
        }
    }

    /// True if members have approved the owner.
    pub(super) fn is_approved(&self, owner: Address) -> bool {
        self.standing(owner).power_limit > 0
    }

    /// The account's relation to the validator set.
    pub(crate) fn owner_status(&self, owner: Address) -> OwnerStatus {
        let is_member = self.latest().is_ok_and(|set| set.of_owner(&owner).is_some());
        OwnerStatus { is_member, is_approved: self.is_approved(owner) }
    }

    /// True for the owner of a member and for an approved owner. Other accounts cannot delay their validator
    /// operations.
    pub fn is_privileged(&self, owner: Address) -> bool {
        self.owner_status(owner).is_privileged()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_stake_for_a_power_is_the_least_that_gives_it(
            stake in 0..5_000_u64, old_price in 1..900_u64, price in 1..900_u64, wanted in 1..40_u64,
        ) {
            let standing = Standing { kept: KeptPrice { stake, power: stake / old_price }, ..Standing::default() };
            prop_assert_eq!(standing.staked_power(stake, price), stake / old_price);
            let least = standing.stake_for(wanted, price);
            prop_assert_eq!(standing.staked_power(least, price), wanted);
            prop_assert!(standing.staked_power(least - 1, price) < wanted);
            prop_assert_eq!(Standing::decode(&standing.encode()).ok(), Some(standing));
        }
    }
}
