//! The state of one validator's owner, which queries assemble from several entries, and its gRPC response.

use bizra_proto::v1;
use bizra_simplex::Turns;
use bizra_transaction::Address;

use super::early::EarlyCutoffs;
use super::entry::{Domain, EntryKey};
use super::record::{Stake, Validator};
use super::reputation::decode_turns;
use super::standing::{Probation, Standing};
use super::voting::Ballots;
use crate::allowance::Allowances;
use crate::stored::StorageError;

/// What the ledger holds about an account as the owner of a validator.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OwnerState {
    /// Its validator, if it has registered one.
    pub validator: Option<Validator>,
    /// Its stake.
    pub stake: Stake,
    /// The validator's leader turns since the last scheduled cut-off.
    pub turns: Turns,
    /// Its power limit and probation.
    pub standing: Standing,
    /// Its votes that have not taken effect.
    pub ballots: Ballots,
    /// The chain's early cut-offs, which translate the eras of the stake into epochs.
    pub early: EarlyCutoffs,
    /// All owners' allowances.
    pub allowances: Allowances,
}

impl OwnerState {
    /// Returns the entries that make up the state of an owner.
    pub fn entries(owner: Address) -> impl Iterator<Item = (Domain, EntryKey)> {
        let own = [Domain::Validator, Domain::Stake, Domain::Turns, Domain::Standing, Domain::Ballots];
        let early = (Domain::EarlyCutoffs, EntryKey::single(Domain::EarlyCutoffs));
        let allowances = (Domain::Allowances, Allowances::key());
        own.into_iter().map(move |domain| (domain, EntryKey::of(domain, owner))).chain([early, allowances])
    }

    /// Loads one of the [`Self::entries`].
    pub fn load(&mut self, domain: Domain, bytes: &[u8]) -> Result<(), StorageError> {
        match domain {
            Domain::Validator => self.validator = Some(Validator::decode(bytes)?),
            Domain::Stake => self.stake = Stake::decode(bytes)?,
            Domain::Turns => self.turns = decode_turns(bytes)?,
            Domain::Standing => self.standing = Standing::decode(bytes)?,
            Domain::Ballots => self.ballots = Ballots::decode(bytes)?,
            Domain::EarlyCutoffs => self.early = EarlyCutoffs::decode(bytes)?,
            Domain::Allowances => self.allowances = Allowances::decode(bytes)?,
            other => return Err(StorageError::Failed(format!("{other:?} entries are not part of an owner's state"))),
        }
        Ok(())
    }

    /// Returns the released parts of the stake, each with the earliest epoch of its payout.
    pub fn unbonding(&self) -> Vec<v1::Unbonding> {
        let parts = self.stake.unbonding.iter();
        parts.map(|part| v1::Unbonding { epoch: self.early.earliest_epoch(part.era), amount: part.amount }).collect()
    }

    /// Converts an owner's state as of `height` to the response of `GetValidator`.
    pub fn into_response(self, owner: Address, height: u64, stake_per_power: u64) -> v1::GetValidatorResponse {
        let unbonding = self.unbonding();
        let Self { validator, stake, turns, standing, ballots, allowances, .. } = self;
        let unregistered = v1::GetValidatorResponse {
            height,
            reserved_stake: stake.reserved,
            unbonding,
            turns_led: turns.led,
            turns_missed: turns.missed,
            power_limit: standing.power_limit,
            on_probation: standing.probation == Probation::Serving,
            probation_failed: standing.probation == Probation::Failed,
            approvals: ballots.approvals.into_iter().map(approval_message).collect(),
            policy_vote: ballots.policy.map(v1::Policy::from),
            capacity_vote: ballots.capacity.map(v1::Capacity::from),
            allowance: Some(allowances.of(owner)),
            ..Default::default()
        };

        let Some(validator) = validator else { return unregistered };
        v1::GetValidatorResponse {
            registered: true,
            power: standing.power(&validator, &stake, stake_per_power),
            status: validator.status.name().to_owned(),
            node_name: validator.name,
            consensus_key: validator.consensus_key.map_or_default(Vec::from),
            granted_power: validator.granted_power,
            queued_at: validator.queued_at,
            ..unregistered
        }
    }
}

fn approval_message((owner, power_max): (Address, u64)) -> v1::PowerLimit {
    v1::PowerLimit { owner: owner.0.to_vec(), power_max }
}
