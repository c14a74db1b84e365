//! The in-memory registry of validators, retained validator sets, parameters and votes, and the operations that
//! register, activate and jail a validator.
//!
//! Its size is bounded: at most [`REGISTERED_MAX`] validators, and the sets of the unbonding period.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use bizra_proto::capacity::Capacity;
use bizra_proto::parameters::Parameters;
use bizra_proto::policy::Policy;
use bizra_simplex::planted::{Bug, planted};
use bizra_simplex::types::{Digest, Epoch};
use bizra_simplex::{Rules, Thresholds};

use super::early::EarlyCutoffs;
use super::entry::{Domain, Entries, EntryKey};
use super::proof_checks::ProofChecks;
use super::record::{Member, Stake, Validator, ValidatorSetRecord, ValidatorStatus};
use super::reputation::TurnCounts;
use super::stake::{read_stake, slash, supply_exceeded, write_stake};
use super::standing::Standing;
use super::versions;
use super::voting::{Ballots, decode_capacity, decode_policy};
use crate::allowance::Allowances;
use crate::failure::Failure;
use crate::stored::StorageError;
use bizra_transaction::{Address, Equivocation, KeyProof, Operation, Verify};

/// Maximum number of registered validators. Bounds the work of a cut-off.
const REGISTERED_MAX: usize = 1_024;

/// How far back a key proof may refer (E3), in blocks.
pub const RECENT_BLOCKS: u64 = 100;

/// The cost of reading the stakes of all registered validators, in signature checks.
const STAKE_SCAN_COST_CHECKS: u32 = 16;

/// The signature checks of a key proof, and of the two votes of an equivocation.
const KEY_PROOF_CHECKS: u32 = 1;
const EVIDENCE_CHECKS: u32 = 2;

/// Why an operation has no effect.
#[derive(Debug)]
pub enum OperationError {
    /// The operation broke a rule.
    Failed(Failure),
    /// The database failed.
    Storage(StorageError),
}

impl OperationError {
    /// Separates a broken rule, which a receipt records, from a storage error, which stops execution.
    pub(crate) fn into_failure(self) -> Result<Failure, StorageError> {
        match self {
            Self::Failed(failure) => Ok(failure),
            Self::Storage(error) => Err(error),
        }
    }
}

impl From<StorageError> for OperationError {
    fn from(error: StorageError) -> Self {
        Self::Storage(error)
    }
}

impl From<Failure> for OperationError {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

/// Funds outside balances and the fee pool, in base units.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StakeTotals {
    /// Reserved and unbonding stakes.
    pub staked: u64,
    /// Slashed from equivocating validators. No account owns these funds.
    pub slashed: u64,
}

/// The context that an operation may read and change, apart from the registry.
pub struct OperationContext<'a, E> {
    /// The rules of the block's epoch.
    pub rules: Rules,
    /// State entries.
    pub entries: &'a mut E,
    /// Height of the block being executed.
    pub height: u64,
    /// Returns the digest of an earlier block, if it is at most [`RECENT_BLOCKS`] below this one.
    pub recent_block: &'a dyn Fn(u64) -> Option<Digest>,
    /// Returns the signing domain for an epoch's votes: the genesis hash, unless owners have restarted the chain.
    pub domain: &'a dyn Fn(Epoch) -> Digest,
    /// How signatures are checked.
    pub verify: Verify<'a>,
    /// Signature checks made in this block.
    pub proof_checks: &'a mut ProofChecks,
    /// Collects side effects for the event log.
    pub notes: &'a mut SideEffects,
}

/// Side effects of an operation or report that cannot be derived from its contents.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SideEffects {
    /// The owner whose registration the operation displaced.
    pub displaced: Option<Address>,
    /// The part of a slashed amount that was reserved stake, in base units. The rest was unbonding.
    pub slashed_reserved: u64,
    /// The earliest epoch in which stake that was released is paid out.
    pub matures: Option<u64>,
}

/// The registered validators, retained validator sets, parameters, policy and votes.
#[derive(Clone, Debug)]
pub struct Registry {
    pub(super) validators: BTreeMap<Address, Validator>,
    pub(super) standings: BTreeMap<Address, Standing>,
    sets: BTreeMap<u64, Arc<ValidatorSetRecord>>,
    /// The owners of each key in `sets`. Without this index, any failing activation would scan thousands of sets.
    key_owners: OnceLock<BTreeMap<[u8; 32], BTreeSet<Address>>>,
    /// The parameters that each owner votes for.
    pub(super) approvals: BTreeMap<Address, Parameters>,
    pub(super) ballots: BTreeMap<Address, Ballots>,
    pub(super) parameters: Parameters,
    pub(super) policy: Policy,
    pub(super) capacity: Capacity,
    /// The unbonding period that the genesis guarantees, in eras.
    pub(super) unbonding_min: u32,
    /// The version that each consensus key last signaled.
    pub(super) signals: BTreeMap<[u8; 32], u32>,
    /// Leader turns since the last scheduled cut-off.
    pub(super) turn_counts: TurnCounts,
    pub(super) early: EarlyCutoffs,
    pub(crate) allowances: Allowances,
}

fn missing(what: &str) -> StorageError {
    StorageError::Corrupt(format!("the validator registry has no {what}"))
}

fn decode_parameters(bytes: &[u8]) -> Result<Parameters, StorageError> {
    let fixed =
        bytes.try_into().map_err(|_| StorageError::Corrupt("stored parameters cannot be decoded".to_owned()))?;
    Ok(Parameters::decode(fixed))
}

impl Registry {
    fn empty(genesis: &Parameters) -> Self {
        Self {
            validators: BTreeMap::new(),
            standings: BTreeMap::new(),
            sets: BTreeMap::new(),
            key_owners: OnceLock::new(),
            approvals: BTreeMap::new(),
            ballots: BTreeMap::new(),
            parameters: *genesis,
            policy: Policy::default(),
            capacity: Capacity::DEFAULT,
            unbonding_min: genesis.unbonding_epochs,
            signals: BTreeMap::new(),
            turn_counts: TurnCounts::default(),
            early: EarlyCutoffs::default(),
            allowances: Allowances::default(),
        }
    }

    /// Creates the genesis registry from members and their stakes, and writes its entries to `entries`.
    pub fn genesis(
        staked: Vec<(Member, u64)>,
        parameters: Parameters,
        policy: Policy,
        entries: &mut impl Entries,
    ) -> Result<Self, StorageError> {
        let mut registry = Self::empty(&parameters);
        let mut members = Vec::with_capacity(staked.len());
        for (member, reserved) in staked {
            let validator = Validator {
                name: member.name.clone(),
                status: ValidatorStatus::Active,
                consensus_key: Some(member.consensus_key),
                granted_power: member.power.saturating_sub(reserved / parameters.stake_per_power.max(1)),
                queued_at: 0,
            };
            if reserved > 0 {
                let stake = Stake { reserved, unbonding: Vec::new() };
                entries.set(EntryKey::of(Domain::Stake, member.owner), Some(stake.encode()))?;
            }
            registry.put(member.owner, validator, entries)?;
            members.push(member);
        }

        let version = parameters.protocol_version;
        let set = ValidatorSetRecord { epoch: 0, cutoff: 0, version, members };
        entries.set(EntryKey::numbered(Domain::ValidatorSet, 0), Some(set.encode()))?;
        entries.set(EntryKey::single(Domain::Parameters), Some(parameters.encode().to_vec()))?;
        registry.set_policy(policy, &set, entries)?;
        registry.sets.insert(0, Arc::new(set));
        Ok(registry)
    }

    /// Loads the registry from stored entries. `genesis` holds the chain's initial parameters.
    pub fn load(
        genesis: &Parameters,
        entries: impl Iterator<Item = Result<(EntryKey, Vec<u8>), StorageError>>,
    ) -> Result<Self, StorageError> {
        let mut registry = Self::empty(genesis);
        let mut parameters = None;
        let Self {
            validators,
            standings,
            sets,
            approvals,
            ballots,
            policy,
            capacity,
            signals,
            turn_counts,
            early,
            allowances,
            ..
        } = &mut registry;

        for entry in entries {
            let (key, value) = entry?;
            let owner = Address(key.id());
            match key.0[0] {
                domain if domain == Domain::Validator as u8 => {
                    validators.insert(owner, Validator::decode(&value)?);
                }
                domain if domain == Domain::ValidatorSet as u8 => {
                    let set = ValidatorSetRecord::decode(&value)?;
                    sets.insert(set.epoch, Arc::new(set));
                }
                domain if domain == Domain::Approval as u8 => {
                    approvals.insert(owner, decode_parameters(&value)?);
                }
                domain if domain == Domain::Standing as u8 => {
                    standings.insert(owner, Standing::decode(&value)?);
                }
                domain if domain == Domain::Ballots as u8 => {
                    ballots.insert(owner, Ballots::decode(&value)?);
                }
                domain if domain == Domain::Policy as u8 => *policy = decode_policy(&value)?,
                domain if domain == Domain::Capacity as u8 => *capacity = decode_capacity(&value)?,
                domain if domain == Domain::EarlyCutoffs as u8 => *early = EarlyCutoffs::decode(&value)?,
                domain if domain == Domain::Allowances as u8 => *allowances = Allowances::decode(&value)?,
                domain if domain == Domain::Signal as u8 => {
                    signals.insert(key.id(), versions::decode(&value)?);
                }
                domain if domain == Domain::Turns as u8 => turn_counts.load_turns(owner, &value)?,
                domain if domain == Domain::LastView as u8 => turn_counts.load_last(&value)?,
                domain if domain == Domain::Parameters as u8 => parameters = Some(decode_parameters(&value)?),
                _ => {}
            }
        }

        registry.parameters = parameters.ok_or_else(|| missing("parameters"))?;
        registry.latest()?;
        Ok(registry)
    }

    /// The policy in force.
    pub fn policy(&self) -> Policy {
        self.policy
    }

    /// The capacity in force.
    pub fn capacity(&self) -> Capacity {
        self.capacity
    }

    /// The owners' allowances.
    pub fn allowances(&self) -> &Allowances {
        &self.allowances
    }

    /// The parameters in force.
    pub fn parameters(&self) -> &Parameters {
        &self.parameters
    }

    /// Returns the most recently computed set: the current epoch's, or the next epoch's between cut-off and boundary.
    pub fn latest(&self) -> Result<&Arc<ValidatorSetRecord>, StorageError> {
        self.sets.last_key_value().map(|(_, set)| set).ok_or_else(|| missing("validator set"))
    }

    /// The retained set of an epoch.
    pub fn set(&self, epoch: u64) -> Option<&Arc<ValidatorSetRecord>> {
        self.sets.get(&epoch)
    }

    /// The number of retained sets.
    pub(super) fn set_count(&self) -> usize {
        self.sets.len()
    }

    /// Returns the set that was the latest one after the block at this height, if it is retained.
    pub(super) fn latest_at(&self, height: u64) -> Option<&Arc<ValidatorSetRecord>> {
        self.sets.values().rev().find(|set| set.cutoff <= height)
    }

    /// Returns the retained set of the epoch before this set's.
    pub(super) fn set_before(&self, set: &ValidatorSetRecord) -> Option<&Arc<ValidatorSetRecord>> {
        self.set(set.epoch.checked_sub(1)?)
    }

    /// Returns the retained sets of this epoch and all later ones.
    pub(super) fn sets_from(&self, epoch: u64) -> impl Iterator<Item = &Arc<ValidatorSetRecord>> {
        self.sets.range(epoch..).map(|(_, set)| set)
    }

    /// The retained sets, for a change.
    pub(super) fn sets_mut(&mut self) -> &mut BTreeMap<u64, Arc<ValidatorSetRecord>> {
        self.key_owners.take();
        &mut self.sets
    }

    /// True if a retained set has this key for another owner.
    fn has_voted_for_other(&self, key: &[u8; 32], owner: Address) -> bool {
        let index = self.key_owners.get_or_init(|| self.index_key_owners());
        index.get(key).is_some_and(|owners| owners.iter().any(|other| *other != owner))
    }

    fn index_key_owners(&self) -> BTreeMap<[u8; 32], BTreeSet<Address>> {
        let mut index = BTreeMap::<_, BTreeSet<_>>::new();
        for member in self.sets.values().flat_map(|set| &set.members) {
            index.entry(member.consensus_key).or_default().insert(member.owner);
        }
        index
    }

    fn member(&self, epoch: u64, index: u16) -> Option<&Member> {
        self.sets.get(&epoch)?.members.get(usize::from(index))
    }

    /// Returns the consensus key at an index of a retained set.
    pub(super) fn key_of(&self, epoch: u64, index: u16) -> Option<[u8; 32]> {
        self.member(epoch, index).map(|member| member.consensus_key)
    }

    /// Returns the owner at an index of a retained set.
    pub(crate) fn owner_of(&self, epoch: u64, index: u16) -> Option<Address> {
        self.member(epoch, index).map(|member| member.owner)
    }

    /// Returns the retained set that was chosen at this height.
    pub fn set_at_cutoff(&self, height: u64) -> Option<&Arc<ValidatorSetRecord>> {
        self.sets.values().rev().find(|set| set.cutoff == height)
    }

    /// Executes an operation of `owner`, and may change the owner's balance. An error changes nothing, except that a
    /// storage failure may leave entries partly written.
    pub fn execute<E: Entries>(
        &mut self,
        operation: &Operation,
        owner: Address,
        balance: &mut u64,
        totals: &mut StakeTotals,
        context: &mut OperationContext<'_, E>,
    ) -> Result<(), OperationError> {
        match operation {
            Operation::ReserveStake { amount } => self.reserve(owner, *amount, balance, totals, context),
            Operation::ReleaseStake { amount } => self.release(owner, *amount, balance, totals, context),
            Operation::RegisterValidator { name } => self.register(owner, name, context),
            Operation::DeregisterValidator => self.deregister(owner, context),
            Operation::ActivateValidator(proof) => {
                let validator = self.validator(owner)?;
                match validator.status {
                    ValidatorStatus::Inactive => self.activate_with_key(owner, proof, context),
                    ValidatorStatus::Active => Err(Failure::AlreadyActive.into()),
                    ValidatorStatus::Jailed => Err(Failure::Jailed.into()),
                }
            }
            Operation::RotateConsensusKey(proof) => {
                self.require_active(owner)?;
                self.activate_with_key(owner, proof, context)
            }
            Operation::DeactivateValidator => {
                let validator = self.require_active(owner)?;
                let inactive =
                    Validator { status: ValidatorStatus::Inactive, queued_at: context.height, ..validator.clone() };
                Ok(self.put(owner, inactive, context.entries)?)
            }
            Operation::ReportEquivocation(evidence) => self.report(evidence, Some(owner), totals, context),
            Operation::UpdateParameters(parameters) => {
                self.approve_parameters(parameters, owner, context.rules, context.entries)
            }
        }
    }

    fn validator(&self, owner: Address) -> Result<&Validator, OperationError> {
        self.validators.get(&owner).ok_or_else(|| Failure::NotRegistered.into())
    }

    fn require_active(&self, owner: Address) -> Result<&Validator, OperationError> {
        let validator = self.validator(owner)?;
        match validator.status {
            ValidatorStatus::Active => Ok(validator),
            ValidatorStatus::Inactive => Err(Failure::NotActive.into()),
            ValidatorStatus::Jailed => Err(Failure::Jailed.into()),
        }
    }

    pub(super) fn put(
        &mut self,
        owner: Address,
        validator: Validator,
        entries: &mut impl Entries,
    ) -> Result<(), StorageError> {
        entries.set(EntryKey::of(Domain::Validator, owner), Some(validator.encode()))?;
        self.validators.insert(owner, validator);
        Ok(())
    }

    /// Deletes a registration, and with it the owner's approval.
    fn remove(&mut self, owner: Address, entries: &mut impl Entries) -> Result<(), StorageError> {
        entries.set(EntryKey::of(Domain::Validator, owner), None)?;
        self.validators.remove(&owner);
        self.change_standing(owner, entries, |standing| *standing = Standing::default())
    }

    /// Counts signature checks for a transaction of `sender`, or for a report in the block itself.
    fn count_checks<E>(
        &self,
        sender: Option<Address>,
        checks: u32,
        context: &mut OperationContext<'_, E>,
    ) -> Result<(), Failure> {
        let has_own_shares = !context.rules.legacy.pools_proof_checks && !planted(Bug::ProofChecksShared);
        let share_owner = match sender {
            Some(sender) if has_own_shares && self.is_privileged(sender) => Some(sender),
            _ => None,
        };
        context.proof_checks.count(share_owner, checks)
    }

    fn register<E: Entries>(
        &mut self,
        owner: Address,
        name: &str,
        context: &mut OperationContext<'_, E>,
    ) -> Result<(), OperationError> {
        if self.validators.contains_key(&owner) {
            return Err(Failure::AlreadyRegistered.into());
        }
        if self.running_members()?.any(|member| member.name == name) {
            return Err(Failure::NameTaken.into());
        }

        let stake = read_stake(context.entries, owner)?;
        let displaced = self.registration_to_displace(owner, name, &stake, context)?;
        let validator = Validator {
            name: name.to_owned(),
            status: ValidatorStatus::Inactive,
            consensus_key: None,
            granted_power: 0,
            queued_at: context.height,
        };
        if self.power(owner, &validator, &stake) == 0 {
            return Err(Failure::InsufficientStake.into());
        }

        if let Some(idle) = displaced {
            self.remove(idle, context.entries)?;
            context.notes.displaced = displaced;
        }
        Ok(self.put(owner, validator, context.entries)?)
    }

    /// Returns the owner whose registration must be removed for a new one with this name and stake. A small, refundable
    /// stake must not be enough to squat on a name or a registry slot, so a validator that was never active is
    /// displaced by a registration with more stake. An approved owner displaces any unapproved validator outside the
    /// set, whatever its stake, and is never displaced.
    fn registration_to_displace<E: Entries>(
        &self,
        owner: Address,
        name: &str,
        stake: &Stake,
        context: &mut OperationContext<'_, E>,
    ) -> Result<Option<Address>, OperationError> {
        let is_named = |validator: &Validator| validator.name == name;
        let failure = match self.validators.values().any(is_named) {
            true => Failure::NameTaken,
            false if self.validators.len() >= REGISTERED_MAX => Failure::RegistryFull,
            false => return Ok(None),
        };
        if context.rules.legacy.keeps_idle_registrations {
            return Err(failure.into());
        }

        // If the registry is full, removing any validator makes room. Otherwise, only the one with the name does.
        let is_full = failure == Failure::RegistryFull;
        let mut conflicting = self
            .validators
            .iter()
            .filter(|(other, validator)| (is_full || is_named(validator)) && !self.is_approved(**other));
        if self.is_approved(owner) {
            let running: BTreeSet<Address> = self.running_members()?.map(|member| member.owner).collect();
            let (outside, _) = conflicting.find(|(other, _)| !running.contains(other)).ok_or(failure)?;
            return Ok(Some(*outside));
        }

        if is_full {
            self.count_checks(None, STAKE_SCAN_COST_CHECKS, context)?;
        }
        let mut poorest = None;
        let mut least_reserved = stake.reserved;
        for (&idle, _) in conflicting.filter(|(_, validator)| validator.consensus_key.is_none()) {
            let reserved = read_stake(context.entries, idle)?.reserved;
            if reserved < least_reserved {
                poorest = Some(idle);
                least_reserved = reserved;
            }
        }
        Ok(Some(poorest.ok_or(failure)?))
    }

    /// Returns the members of the two latest sets, which cover the current epoch and the next one, if chosen.
    fn running_members(&self) -> Result<impl Iterator<Item = &Member>, StorageError> {
        let latest = self.latest()?;
        Ok(self.set_before(latest).into_iter().chain([latest]).flat_map(|set| &set.members))
    }

    fn deregister<E: Entries>(
        &mut self,
        owner: Address,
        context: &mut OperationContext<'_, E>,
    ) -> Result<(), OperationError> {
        let validator = self.validator(owner)?;
        let is_member = self.running_members()?.any(|member| member.owner == owner);
        if validator.status == ValidatorStatus::Active || is_member {
            return Err(Failure::StillValidating.into());
        }
        Ok(self.remove(owner, context.entries)?)
    }

    /// Activates the validator with this consensus key from the next epoch.
    fn activate_with_key<E: Entries>(
        &mut self,
        owner: Address,
        proof: &KeyProof,
        context: &mut OperationContext<'_, E>,
    ) -> Result<(), OperationError> {
        let validator = self.validator(owner)?.clone();
        let key = proof.public_key;

        let is_taken = self.validators.iter().any(|(other, known)| *other != owner && known.consensus_key == Some(key));
        if is_taken || self.has_voted_for_other(&key, owner) {
            return Err(Failure::KeyInUse.into());
        }
        if context.entries.get(&EntryKey::new(Domain::Punished, key))?.is_some() {
            return Err(Failure::Jailed.into());
        }
        let stake = read_stake(context.entries, owner)?;
        if self.power(owner, &validator, &stake) == 0 {
            return Err(Failure::InsufficientStake.into());
        }

        let signs_genesis = proof.height == 0 && proof.block == (context.domain)(Epoch(0));
        let is_fresh = (signs_genesis && !context.rules.legacy.refuses_genesis_proofs)
            || (context.recent_block)(proof.height) == Some(proof.block);
        if !is_fresh {
            return Err(Failure::StaleKeyProof.into());
        }
        self.count_checks(Some(owner), KEY_PROOF_CHECKS, context)?;
        if !proof.is_valid_by(owner, context.verify) {
            return Err(Failure::InvalidKeyProof.into());
        }

        if planted(Bug::RotationTooEarly) {
            self.rotate_at_once(owner, key);
        }
        let status = ValidatorStatus::Active;
        let active = Validator { status, consensus_key: Some(key), queued_at: context.height, ..validator };
        Ok(self.put(owner, active, context.entries)?)
    }

    /// Implements the injected bug [`Bug::RotationTooEarly`].
    fn rotate_at_once(&mut self, owner: Address, key: [u8; 32]) {
        if let Some((_, set)) = self.sets_mut().iter_mut().next_back() {
            let members = &mut Arc::make_mut(set).members;
            members.iter_mut().filter(|member| member.owner == owner).for_each(|member| member.consensus_key = key);
        }
    }

    /// Jails the validator that signed both votes and takes a part of its stake.
    pub(super) fn report<E: Entries>(
        &mut self,
        evidence: &Equivocation,
        reporter: Option<Address>,
        totals: &mut StakeTotals,
        context: &mut OperationContext<'_, E>,
    ) -> Result<(), OperationError> {
        let (first_vote, _) = &evidence.first;
        let epoch = first_vote.epoch.0;
        let set = self.sets.get(&epoch).ok_or(Failure::EvidenceOutOfRange)?;
        let member = set.members.iter().find(|member| member.consensus_key == evidence.public_key);
        let owner = member.ok_or(Failure::InvalidEvidence)?.owner;

        let punished = EntryKey::new(Domain::Punished, evidence.public_key);
        if context.entries.get(&punished)?.is_some() {
            return Err(Failure::AlreadyPunished.into());
        }
        self.count_checks(reporter, EVIDENCE_CHECKS, context)?;
        if !evidence.is_valid_by((context.domain)(first_vote.epoch), context.verify) {
            return Err(Failure::InvalidEvidence.into());
        }
        if !self.may_jail(owner)? {
            tracing::error!(%owner, epoch, "equivocating validator not jailed: a third of the power would be jailed");
            return Err(Failure::JailingStopped.into());
        }

        let mut stake = read_stake(context.entries, owner)?;
        let reserved = stake.reserved;
        let taken = slash(&mut stake, self.parameters.slash_per_mille);
        context.notes.slashed_reserved = reserved - stake.reserved;
        let kept = if planted(Bug::SlashedLost) { 0 } else { taken };
        let staked = totals.staked.checked_sub(taken).ok_or_else(supply_exceeded)?;
        let slashed = totals.slashed.checked_add(kept).ok_or_else(supply_exceeded)?;
        *totals = StakeTotals { staked, slashed };
        write_stake(context.entries, owner, &stake)?;

        context.entries.set(punished, Some(context.height.to_be_bytes().to_vec()))?;
        if let Some(validator) = self.validators.get(&owner) {
            let jailed = Validator { status: ValidatorStatus::Jailed, queued_at: context.height, ..validator.clone() };
            self.put(owner, jailed, context.entries)?;
        }
        Ok(())
    }

    pub(super) fn is_jailed(&self, owner: &Address) -> bool {
        self.validators.get(owner).is_some_and(|validator| validator.status == ValidatorStatus::Jailed)
    }

    /// E4: jailing stops before the jailed power of a set reaches a third of it.
    fn may_jail(&self, owner: Address) -> Result<bool, StorageError> {
        let latest = self.latest()?;
        if latest.of_owner(&owner).is_none() {
            return Ok(true);
        }
        let jailed = latest.members.iter().filter(|member| member.owner == owner || self.is_jailed(&member.owner));
        let power: u128 = jailed.map(|member| u128::from(member.power)).sum();
        Ok(!Thresholds::of(latest.total_power()).can_halt(power))
    }
}

#[cfg(test)]
#[path = "registry_tests.rs"]
mod tests;
