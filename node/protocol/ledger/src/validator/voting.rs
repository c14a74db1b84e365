//! The votes of members' owners on parameters, the policy, the capacity and power limits (E7, A6). A value takes effect
//! at the first cut-off at which the owners of more than two thirds of the latest set's power vote for it. A later vote
//! replaces the same owner's earlier vote on that subject, and the votes of an owner who has left the set are deleted.

use std::collections::BTreeMap;

use bizra_proto::capacity::Capacity;
use bizra_proto::parameters::Parameters;
use bizra_proto::policy::{Admission, Policy};
use bizra_simplex::{Rules, Thresholds};
use bizra_transaction::{Address, Ballot};

use super::entry::{Domain, Entries, EntryKey};
use super::record::{ValidatorSetRecord, corrupt};
use super::registry::{OperationError, Registry};
use super::stake::read_stake;
use super::standing::KeptPrice;
use crate::account_limit::refill_reserves;
use crate::failure::Failure;
use crate::stored::{Fields, StorageError};

const VERSION: u8 = 1;

/// The flags in the stored form of [`Ballots`].
const HAS_POLICY: u8 = 1;
const HAS_CAPACITY: u8 = 2;

/// Maximum number of pending approvals of one voter. Bounds the state and the work of a cut-off.
const APPROVALS_MAX: usize = 16;

/// The ballots of one owner that have not taken effect.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ballots {
    /// The policy that it votes for.
    pub policy: Option<Policy>,
    /// The capacity that it votes for.
    pub capacity: Option<Capacity>,
    /// The owners and power limits that it votes for, oldest first.
    pub approvals: Vec<(Address, u64)>,
}

impl Ballots {
    /// The stored form: a version byte, 1 for a policy plus 2 for a capacity, those values, then each owner and limit.
    fn encode(&self) -> Vec<u8> {
        let policy_flag = if self.policy.is_some() { HAS_POLICY } else { 0 };
        let capacity_flag = if self.capacity.is_some() { HAS_CAPACITY } else { 0 };

        let mut bytes = vec![VERSION, policy_flag | capacity_flag];
        bytes.extend(self.policy.iter().flat_map(Policy::encode));
        bytes.extend(self.capacity.iter().flat_map(Capacity::encode));
        for (owner, limit) in &self.approvals {
            bytes.extend_from_slice(&owner.0);
            bytes.extend_from_slice(&limit.to_be_bytes());
        }
        bytes
    }

    /// Reads the stored form.
    pub fn decode(bytes: &[u8]) -> Result<Self, StorageError> {
        Self::read(Fields(bytes)).ok_or_else(|| corrupt("an owner's ballots"))
    }

    fn read(mut fields: Fields<'_>) -> Option<Self> {
        fields.version(VERSION)?;
        let flags = fields.u8().filter(|flags| *flags <= (HAS_POLICY | HAS_CAPACITY))?;
        let policy = if flags & HAS_POLICY == 0 { None } else { Some(Policy::decode(&fields.take()?)?) };
        let capacity = if flags & HAS_CAPACITY == 0 { None } else { Some(Capacity::decode(&fields.take()?)?) };

        let mut approvals = Vec::new();
        while !fields.is_empty() {
            approvals.push((Address(fields.take()?), fields.u64()?));
        }
        Some(Self { policy, capacity, approvals })
    }
}

/// Reads the stored policy.
pub fn decode_policy(bytes: &[u8]) -> Result<Policy, StorageError> {
    bytes.try_into().ok().and_then(Policy::decode).ok_or_else(|| corrupt("the policy"))
}

/// Reads the stored capacity.
pub fn decode_capacity(bytes: &[u8]) -> Result<Capacity, StorageError> {
    bytes.try_into().ok().and_then(Capacity::decode).ok_or_else(|| corrupt("the capacity"))
}

/// True if these voters hold more than two thirds of the set's power.
fn is_supermajority<'a>(set: &ValidatorSetRecord, voters: impl Iterator<Item = &'a Address>) -> bool {
    let power: u128 = voters.filter_map(|voter| set.of_owner(voter)).map(|member| u128::from(member.power)).sum();
    Thresholds::of(set.total_power()).is_quorum(power)
}

impl Registry {
    /// Records a ballot and the capacity that it includes. A vote for the value in force withdraws the voter's pending
    /// vote on that subject.
    pub fn vote(
        &mut self,
        ballot: Ballot,
        capacity: Option<Capacity>,
        voter: Address,
        entries: &mut impl Entries,
    ) -> Result<(), OperationError> {
        if self.latest()?.of_owner(&voter).is_none() {
            return Err(Failure::NotAValidator.into());
        }

        let mut ballots = self.ballots.get(&voter).cloned().unwrap_or_default();
        if let Some(capacity) = capacity {
            ballots.capacity = (capacity != self.capacity).then_some(capacity);
        }
        match ballot {
            Ballot::UpdatePolicy(policy) => ballots.policy = (policy != self.policy).then_some(policy),
            Ballot::ApproveValidator { .. } if self.policy.admission == Admission::Stake => {
                return Err(Failure::AdmissionByStake.into());
            }
            Ballot::ApproveValidator { owner, power_max } => {
                ballots.approvals.retain(|(candidate, _)| *candidate != owner);
                if power_max != self.standing(owner).power_limit {
                    ballots.approvals.push((owner, power_max));
                }
                let surplus = ballots.approvals.len().saturating_sub(APPROVALS_MAX);
                ballots.approvals.drain(..surplus);
            }
        }

        Ok(self.put_ballots(voter, ballots, entries)?)
    }

    fn put_ballots(
        &mut self,
        voter: Address,
        ballots: Ballots,
        entries: &mut impl Entries,
    ) -> Result<(), StorageError> {
        let key = EntryKey::of(Domain::Ballots, voter);
        if ballots == Ballots::default() {
            self.ballots.remove(&voter);
            return entries.set(key, None);
        }
        entries.set(key, Some(ballots.encode()))?;
        self.ballots.insert(voter, ballots);
        Ok(())
    }

    /// Changes the pending ballots of every voter.
    fn change_ballots(
        &mut self,
        entries: &mut impl Entries,
        change: impl Fn(Address, &mut Ballots),
    ) -> Result<(), StorageError> {
        for (voter, mut ballots) in std::mem::take(&mut self.ballots) {
            change(voter, &mut ballots);
            self.put_ballots(voter, ballots, entries)?;
        }
        Ok(())
    }

    /// Returns the value of a subject that has enough votes.
    fn agreed<T: PartialEq>(&self, latest: &ValidatorSetRecord, subject: fn(&Ballots) -> Option<T>) -> Option<T> {
        self.ballots.values().filter_map(subject).find(|wanted| {
            let voters = self.ballots.iter().filter(|(_, ballots)| subject(ballots).as_ref() == Some(wanted));
            is_supermajority(latest, voters.map(|(voter, _)| voter))
        })
    }

    /// Returns the owners and power limits that have enough votes, in ascending order.
    pub(super) fn agreed_limits(&self, latest: &ValidatorSetRecord) -> Vec<(Address, u64)> {
        let mut voters = BTreeMap::<(Address, u64), Vec<Address>>::new();
        for (voter, ballots) in &self.ballots {
            for approval in &ballots.approvals {
                voters.entry(*approval).or_default().push(*voter);
            }
        }
        voters.retain(|_, voters| is_supermajority(latest, voters.iter()));
        voters.into_keys().collect()
    }

    /// True if a cut-off would adopt a vote on any subject.
    pub(super) fn has_agreed_vote(&self, latest: &ValidatorSetRecord, rules: Rules) -> bool {
        self.agreed_parameters(latest, rules).is_some()
            || self.agreed(latest, |ballots| ballots.capacity).is_some()
            || self.agreed(latest, |ballots| ballots.policy).is_some()
            || !self.agreed_limits(latest).is_empty()
    }

    /// Adopts the capacity, the policy and the power limits that have enough votes, and returns those limits.
    pub(super) fn adopt_ballots(
        &mut self,
        latest: &ValidatorSetRecord,
        entries: &mut impl Entries,
    ) -> Result<Vec<(Address, u64)>, StorageError> {
        let capacity = self.agreed(latest, |ballots| ballots.capacity);
        if let Some(capacity) = capacity {
            self.set_capacity(capacity, entries)?;
        }

        let policy = self.agreed(latest, |ballots| ballots.policy);
        if let Some(policy) = policy {
            self.set_policy(policy, latest, entries)?;
        }

        let limits = self.agreed_limits(latest);
        for &(owner, limit) in &limits {
            self.change_standing(owner, entries, |standing| standing.power_limit = limit)?;
        }

        // Delete the votes on the subjects that are now decided, and all votes of owners outside the set.
        self.change_ballots(entries, |voter, ballots| {
            let is_member = latest.of_owner(&voter).is_some();
            if !is_member || policy.is_some() {
                ballots.policy = None;
            }
            if !is_member || capacity.is_some() {
                ballots.capacity = None;
            }
            let is_decided = |owner: &Address| limits.iter().any(|(decided, _)| decided == owner);
            ballots.approvals.retain(|(owner, _)| is_member && !is_decided(owner));
        })?;
        Ok(limits)
    }

    /// Puts a capacity in force. This also refills the reserves, so that a higher price can protect them.
    pub fn set_capacity(&mut self, capacity: Capacity, entries: &mut impl Entries) -> Result<(), StorageError> {
        self.capacity = capacity;
        let stored = (capacity != Capacity::DEFAULT).then(|| capacity.encode().to_vec());
        entries.set(EntryKey::single(Domain::Capacity), stored)?;
        refill_reserves(entries)
    }

    /// Puts a policy in force while `set` is the latest set.
    pub(super) fn set_policy(
        &mut self,
        policy: Policy,
        set: &ValidatorSetRecord,
        entries: &mut impl Entries,
    ) -> Result<(), StorageError> {
        let before = std::mem::replace(&mut self.policy, policy);
        let stored = (!policy.is_default()).then(|| policy.encode().to_vec());
        entries.set(EntryKey::single(Domain::Policy), stored)?;
        if before.admission == policy.admission { Ok(()) } else { self.reset_admission(set, entries) }
    }

    /// Ends every approval and pending approval. Under admission by approval, the power of each member of `set` becomes
    /// its limit. Probations continue, so that joining just before approval begins does not secure a seat.
    pub(super) fn reset_admission(
        &mut self,
        set: &ValidatorSetRecord,
        entries: &mut impl Entries,
    ) -> Result<(), StorageError> {
        let by_approval = self.policy.admission == Admission::Approval;
        let members = set.members.iter().map(|member| member.owner);
        for owner in self.standings.keys().copied().chain(members).collect::<Vec<_>>() {
            let limit = if by_approval { set.of_owner(&owner).map_or(0, |member| member.power) } else { 0 };
            self.change_standing(owner, entries, |standing| {
                standing.power_limit = limit;
                standing.is_vouched = false;
            })?;
        }
        self.change_ballots(entries, |_, ballots| ballots.approvals.clear())
    }

    /// Records a vote for parameters.
    pub(super) fn approve_parameters(
        &mut self,
        parameters: &Parameters,
        owner: Address,
        rules: Rules,
        entries: &mut impl Entries,
    ) -> Result<(), OperationError> {
        if self.latest()?.of_owner(&owner).is_none() {
            return Err(Failure::NotAValidator.into());
        }

        if parameters.protocol_version != self.parameters.protocol_version {
            // Owners cannot know which versions nodes support, so the nodes signal it themselves (P1).
            return Err(Failure::ProtocolVersionSignalled.into());
        }
        if parameters.epoch_blocks != self.parameters.epoch_blocks {
            // Consensus derives the scheduled cut-offs from this length before anything is executed.
            return Err(Failure::EpochLengthFixed.into());
        }
        if parameters.unbonding_epochs < self.unbonding_min && !rules.legacy.shortens_unbonding {
            return Err(Failure::UnbondingTooShort.into());
        }

        entries.set(EntryKey::of(Domain::Approval, owner), Some(parameters.encode().to_vec()))?;
        self.approvals.insert(owner, *parameters);
        Ok(())
    }

    /// Lets the stake of each member keep the power that it has at the current price. Without this, a new price would
    /// change all powers at once, which E3 would spread over epochs or never allow.
    fn keep_prices(&mut self, latest: &ValidatorSetRecord, entries: &mut impl Entries) -> Result<(), StorageError> {
        let price = self.parameters.stake_per_power;
        for member in &latest.members {
            let stake = read_stake(entries, member.owner)?.reserved;
            self.change_standing(member.owner, entries, |standing| {
                standing.kept = KeptPrice { stake, power: standing.staked_power(stake, price) };
            })?;
        }
        Ok(())
    }

    /// Returns the parameters that have enough votes.
    fn agreed_parameters(&self, latest: &ValidatorSetRecord, rules: Rules) -> Option<Parameters> {
        // An approval may predate the current protocol version and its rules.
        let unbonding_min = if rules.legacy.shortens_unbonding { 0 } else { self.unbonding_min };
        let updated = |approved: &Parameters| Parameters {
            protocol_version: self.parameters.protocol_version,
            unbonding_epochs: approved.unbonding_epochs.max(unbonding_min),
            ..*approved
        };

        self.approvals.values().map(updated).find(|wanted| {
            let approving = self.approvals.iter().filter(|(_, approved)| updated(approved) == *wanted);
            is_supermajority(latest, approving.map(|(owner, _)| owner))
        })
    }

    /// Adopts the parameters that have enough votes.
    pub(super) fn adopt_parameters(
        &mut self,
        latest: &ValidatorSetRecord,
        rules: Rules,
        entries: &mut impl Entries,
    ) -> Result<(), StorageError> {
        let adopted = self.agreed_parameters(latest, rules);
        if let Some(parameters) = adopted {
            if parameters.stake_per_power != self.parameters.stake_per_power && !rules.legacy.reprices_members {
                self.keep_prices(latest, entries)?;
            }
            entries.set(EntryKey::single(Domain::Parameters), Some(parameters.encode().to_vec()))?;
            self.parameters = parameters;
        }

        let is_settled = |owner: &Address| adopted.is_some() || latest.of_owner(owner).is_none();
        let settled: Vec<Address> = self.approvals.keys().copied().filter(is_settled).collect();
        for owner in settled {
            entries.set(EntryKey::of(Domain::Approval, owner), None)?;
            self.approvals.remove(&owner);
        }
        Ok(())
    }
}
