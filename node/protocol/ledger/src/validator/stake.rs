//! Reserving, releasing and slashing stake. Stakes grow with the number of owners, so they stay in the database.

use bizra_simplex::Rules;
use bizra_simplex::planted::{Bug, planted};
use bizra_transaction::Address;

use super::entry::{Domain, Entries, EntryKey};
use super::record::{Stake, Unbonding, Validator};
use super::registry::{OperationContext, OperationError, Registry, StakeTotals};
use crate::failure::Failure;
use crate::stored::StorageError;

/// Maximum number of parts of one stake that unbond at the same time. Bounds the size of a stake.
const UNBONDING_MAX: usize = 32;

/// The whole stake, in the unit of the slashing rate.
const PER_MILLE: u16 = 1_000;

impl Registry {
    pub(super) fn reserve<E: Entries>(
        &self,
        owner: Address,
        amount: u64,
        balance: &mut u64,
        totals: &mut StakeTotals,
        context: &mut OperationContext<'_, E>,
    ) -> Result<(), OperationError> {
        let mut stake = read_stake(context.entries, owner)?;
        let mature = take_mature(&mut stake, self.era()?, self.bound_stake(owner, context.rules)?);

        let available = balance.checked_add(mature).ok_or_else(supply_exceeded)?;
        let rest = available.checked_sub(amount).ok_or(Failure::InsufficientBalance)?;
        stake.reserved = stake.reserved.checked_add(amount).ok_or_else(supply_exceeded)?;
        let staked = totals.staked.checked_sub(mature).and_then(|staked| staked.checked_add(amount));

        totals.staked = staked.ok_or_else(supply_exceeded)?;
        *balance = rest;
        write_stake(context.entries, owner, &stake)
    }

    pub(super) fn release<E: Entries>(
        &self,
        owner: Address,
        amount: u64,
        balance: &mut u64,
        totals: &mut StakeTotals,
        context: &mut OperationContext<'_, E>,
    ) -> Result<(), OperationError> {
        let mut stake = read_stake(context.entries, owner)?;
        let era = self.era()?;
        let mature = take_mature(&mut stake, era, self.bound_stake(owner, context.rules)?);

        stake.reserved = stake.reserved.checked_sub(amount).ok_or(Failure::InsufficientStake)?;
        if let Some(validator) = self.validators.get(&owner)
            && amount > 0
            && self.power(owner, validator, &stake) == 0
        {
            // A registration without power would occupy a name and a registry slot for free.
            return Err(Failure::StakeInUse.into());
        }

        if amount > 0 {
            // The stake still counts in the latest set, so its unbonding period starts in the following era.
            let era = era.saturating_add(1).saturating_add(self.parameters.unbonding_epochs.into());
            start_unbonding(&mut stake, Unbonding { era, amount })?;
            context.notes.matures = Some(self.early.earliest_epoch(era));
        }

        let paid = if planted(Bug::ReleasePaidTwice) { mature + amount } else { mature };
        let new_balance = balance.checked_add(paid).ok_or_else(supply_exceeded)?;
        totals.staked = totals.staked.checked_sub(mature).ok_or_else(supply_exceeded)?;
        *balance = new_balance;
        write_stake(context.entries, owner, &stake)
    }

    /// Returns the stake that backs an owner's power in the latest set. A power reduction may be deferred to a later
    /// epoch (E3, E4), and the stake must remain slashable while the validator has the higher power.
    fn bound_stake(&self, owner: Address, rules: Rules) -> Result<u64, StorageError> {
        let power = self.latest()?.of_owner(&owner).map_or(0, |member| member.power);
        let granted = self.validators.get(&owner).map_or(0, |validator| validator.granted_power);
        let bound = self.standing(owner).stake_for(power.saturating_sub(granted), self.parameters.stake_per_power);
        Ok(if rules.legacy.pays_out_voting_stake { 0 } else { bound })
    }

    /// Returns the power from grant and stake, without the limit.
    pub(super) fn power(&self, owner: Address, validator: &Validator, stake: &Stake) -> u64 {
        let power = self.standing(owner).power(validator, stake, self.parameters.stake_per_power);
        if planted(Bug::PowerCountedTwice) { power.saturating_mul(2) } else { power }
    }
}

/// The error for an overflow, which only a corrupt state can cause.
pub(super) fn supply_exceeded() -> OperationError {
    OperationError::Storage(StorageError::Corrupt("stakes exceed the supply".to_owned()))
}

pub(super) fn read_stake(entries: &impl Entries, owner: Address) -> Result<Stake, StorageError> {
    let value = entries.get(&EntryKey::of(Domain::Stake, owner))?;
    value.map_or(Ok(Stake::default()), |bytes| Stake::decode(&bytes))
}

pub(super) fn write_stake(entries: &mut impl Entries, owner: Address, stake: &Stake) -> Result<(), OperationError> {
    let value = (*stake != Stake::default()).then(|| stake.encode());
    Ok(entries.set(EntryKey::of(Domain::Stake, owner), value)?)
}

/// Adds a released part to a stake. It joins the last part if that one matures no earlier.
fn start_unbonding(stake: &mut Stake, part: Unbonding) -> Result<(), OperationError> {
    match stake.unbonding.last_mut() {
        Some(last) if last.era >= part.era => {
            last.amount = last.amount.checked_add(part.amount).ok_or_else(supply_exceeded)?;
        }
        _ => stake.unbonding.push(part),
    }

    if stake.unbonding.len() > UNBONDING_MAX {
        return Err(Failure::TooManyReleases.into());
    }
    Ok(())
}

/// Withdraws the stake that has unbonded by `era`, but leaves at least `bound`.
fn take_mature(stake: &mut Stake, era: u64, bound: u64) -> u64 {
    let free = stake.total_amount().saturating_sub(bound);
    let mut taken = 0;
    for part in stake.unbonding.iter_mut().filter(|part| part.era <= era) {
        let paid = part.amount.min(free - taken);
        part.amount -= paid;
        taken += paid;
    }
    // A part that was slashed to zero also stays until its era, because it is part of the state.
    stake.unbonding.retain(|part| part.amount > 0 || part.era > era);
    taken
}

/// Slashes `per_mille` thousandths of every part, rounded down, and returns the total.
pub(super) fn slash(stake: &mut Stake, per_mille: u16) -> u64 {
    let before = stake.total_amount();
    stake.reserved = after_slashing(stake.reserved, per_mille);
    for part in &mut stake.unbonding {
        part.amount = after_slashing(part.amount, per_mille);
    }
    before - stake.total_amount()
}

fn after_slashing(amount: u64, per_mille: u16) -> u64 {
    let slashed = u128::from(amount) * u128::from(per_mille.min(PER_MILLE)) / u128::from(PER_MILLE);
    amount - slashed as u64
}
