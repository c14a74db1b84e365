//! The in-memory registry of validators, retained validator sets and parameters, and the rules that change them.
//!
//! Its size is bounded: at most [`REGISTERED_MAX`] validators, and the sets of the unbonding period. Stakes grow with
//! the number of owners, so they stay in the database.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bizra_proto::parameters::Parameters;
use bizra_simplex::Rules;
use bizra_simplex::block::CONTRADICTION_EPOCHS;
use bizra_simplex::planted::{Bug, planted};
use bizra_simplex::types::{Digest, Epoch};

use super::entry::{Domain, Entries, EntryKey};
use super::next_set::{self, RequestedChange};
use super::record::{Member, Stake, Unbonding, Validator, ValidatorSetRecord, ValidatorStatus};
use super::reputation::TurnCounts;
use super::versions;
use crate::failure::Failure;
use crate::stored::StorageError;
use bizra_transaction::{Address, Equivocation, KeyProof, Operation, Verify};

/// Maximum number of registered validators. Bounds the work of a cut-off.
const REGISTERED_MAX: usize = 1_024;

/// Maximum number of parts of one stake that unbond at the same time. Bounds the size of a stake.
const UNBONDING_MAX: usize = 32;

/// How far back a key proof may refer (E3), in blocks.
pub const RECENT_BLOCKS: u64 = 100;

/// Maximum number of signature checks per block, at 50 µs each. If an attacker orders more, the excess operations fail.
const SIGNATURE_CHECKS_MAX: u32 = 64;

/// The cost of reading the stakes of all registered validators, in signature checks.
const STAKE_SCAN_COST_CHECKS: u32 = 16;

/// Why an operation has no effect.
#[derive(Debug)]
pub enum OperationError {
    /// The operation broke a rule.
    Failed(Failure),
    /// The database failed.
    Storage(StorageError),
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
    pub signature_checks: &'a mut u32,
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
    /// The epoch from which stake that was released is paid out.
    pub matures: Option<u64>,
}

/// The registered validators, retained validator sets, parameters and parameter approvals.
#[derive(Clone, Debug)]
pub struct Registry {
    validators: BTreeMap<Address, Validator>,
    sets: BTreeMap<u64, Arc<ValidatorSetRecord>>,
    approvals: BTreeMap<Address, Parameters>,
    parameters: Parameters,
    /// The unbonding period that the genesis guarantees, in epochs.
    unbonding_min: u32,
    /// The version that each consensus key last signaled.
    pub(super) signals: BTreeMap<[u8; 32], u32>,
    /// Leader turns since the last cut-off.
    pub(super) turn_counts: TurnCounts,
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
    /// Creates the genesis registry from members and their stakes, and writes its entries to `entries`.
    pub fn genesis(
        staked: Vec<(Member, u64)>,
        parameters: Parameters,
        entries: &mut impl Entries,
    ) -> Result<Self, StorageError> {
        let mut validators = BTreeMap::new();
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
            entries.set(EntryKey::of(Domain::Validator, member.owner), Some(validator.encode()))?;
            validators.insert(member.owner, validator);
            members.push(member);
        }
        let version = parameters.protocol_version;
        let set = ValidatorSetRecord { epoch: 0, cutoff: 0, version, members };
        entries.set(EntryKey::numbered(Domain::ValidatorSet, 0), Some(set.encode()))?;
        entries.set(EntryKey::single(Domain::Parameters), Some(parameters.encode().to_vec()))?;
        let sets = BTreeMap::from([(0, Arc::new(set))]);
        let (approvals, signals, turn_counts) = (BTreeMap::new(), BTreeMap::new(), TurnCounts::default());
        let unbonding_min = parameters.unbonding_epochs;
        Ok(Self { validators, sets, approvals, parameters, unbonding_min, signals, turn_counts })
    }

    /// Loads the registry from stored entries. `genesis` holds the chain's initial parameters.
    pub fn load(
        genesis: &Parameters,
        entries: impl Iterator<Item = Result<(EntryKey, Vec<u8>), StorageError>>,
    ) -> Result<Self, StorageError> {
        let (mut validators, mut sets, mut approvals) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        let (mut parameters, mut signals, mut turn_counts) = (None, BTreeMap::new(), TurnCounts::default());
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
                domain if domain == Domain::Signal as u8 => {
                    signals.insert(key.id(), versions::decode(&value)?);
                }
                domain if domain == Domain::Turns as u8 => turn_counts.load_turns(owner, &value)?,
                domain if domain == Domain::LastView as u8 => turn_counts.load_last(&value)?,
                domain if domain == Domain::Parameters as u8 => parameters = Some(decode_parameters(&value)?),
                _ => {}
            }
        }
        let parameters = parameters.ok_or_else(|| missing("parameters"))?;
        if sets.is_empty() {
            return Err(missing("validator set"));
        }
        let unbonding_min = genesis.unbonding_epochs;
        Ok(Self { validators, sets, approvals, parameters, unbonding_min, signals, turn_counts })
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

    fn member(&self, epoch: u64, index: u16) -> Option<&Member> {
        self.sets.get(&epoch)?.members.get(usize::from(index))
    }

    /// Returns the consensus key at an index of a retained set.
    pub(super) fn key_of(&self, epoch: u64, index: u16) -> Option<[u8; 32]> {
        self.member(epoch, index).map(|member| member.consensus_key)
    }

    /// Returns the owner at an index of a retained set.
    pub(super) fn owner_of(&self, epoch: u64, index: u16) -> Option<Address> {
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
        money: &mut StakeTotals,
        turn: &mut OperationContext<'_, E>,
    ) -> Result<(), OperationError> {
        match operation {
            Operation::ReserveStake { amount } => self.reserve(owner, *amount, balance, money, turn),
            Operation::ReleaseStake { amount } => self.release(owner, *amount, balance, money, turn),
            Operation::RegisterValidator { name } => self.register(owner, name, turn),
            Operation::DeregisterValidator => self.deregister(owner, turn),
            Operation::ActivateValidator(proof) => {
                let validator = self.validator(owner)?;
                match validator.status {
                    ValidatorStatus::Inactive => self.activate_with_key(owner, proof, turn),
                    ValidatorStatus::Active => Err(Failure::AlreadyActive.into()),
                    ValidatorStatus::Jailed => Err(Failure::Jailed.into()),
                }
            }
            Operation::RotateConsensusKey(proof) => {
                self.active(owner)?;
                self.activate_with_key(owner, proof, turn)
            }
            Operation::DeactivateValidator => {
                let validator = self.active(owner)?;
                let inactive =
                    Validator { status: ValidatorStatus::Inactive, queued_at: turn.height, ..validator.clone() };
                self.put(owner, inactive, turn.entries)
            }
            Operation::ReportEquivocation(evidence) => self.report(evidence, money, turn),
            Operation::UpdateParameters(parameters) => {
                if self.latest()?.of_owner(&owner).is_none() {
                    return Err(Failure::NotAValidator.into());
                }
                if parameters.protocol_version != self.parameters.protocol_version {
                    // Owners cannot know which versions nodes support, so the nodes signal it themselves (P1).
                    return Err(Failure::ProtocolVersionSignalled.into());
                }
                if parameters.epoch_blocks != self.parameters.epoch_blocks {
                    // Consensus derives epochs from this length before anything is executed.
                    return Err(Failure::EpochLengthFixed.into());
                }
                if turn.rules.keeps_unbonding && parameters.unbonding_epochs < self.unbonding_min {
                    return Err(Failure::UnbondingTooShort.into());
                }
                turn.entries.set(EntryKey::of(Domain::Approval, owner), Some(parameters.encode().to_vec()))?;
                self.approvals.insert(owner, *parameters);
                Ok(())
            }
        }
    }

    fn validator(&self, owner: Address) -> Result<&Validator, OperationError> {
        self.validators.get(&owner).ok_or_else(|| Failure::NotRegistered.into())
    }

    fn active(&self, owner: Address) -> Result<&Validator, OperationError> {
        let validator = self.validator(owner)?;
        match validator.status {
            ValidatorStatus::Active => Ok(validator),
            ValidatorStatus::Inactive => Err(Failure::NotActive.into()),
            ValidatorStatus::Jailed => Err(Failure::Jailed.into()),
        }
    }

    fn put(&mut self, owner: Address, validator: Validator, entries: &mut impl Entries) -> Result<(), OperationError> {
        entries.set(EntryKey::of(Domain::Validator, owner), Some(validator.encode()))?;
        self.validators.insert(owner, validator);
        Ok(())
    }

    fn reserve<E: Entries>(
        &self,
        owner: Address,
        amount: u64,
        balance: &mut u64,
        money: &mut StakeTotals,
        turn: &mut OperationContext<'_, E>,
    ) -> Result<(), OperationError> {
        let mut stake = read_stake(turn.entries, owner)?;
        let mature = take_mature(&mut stake, self.latest()?.epoch, self.bound_stake(owner, turn.rules)?);
        let available = balance.checked_add(mature).ok_or_else(exceeded)?;
        let rest = available.checked_sub(amount).ok_or(Failure::InsufficientBalance)?;
        stake.reserved = stake.reserved.checked_add(amount).ok_or_else(exceeded)?;
        let staked = money.staked.checked_sub(mature).and_then(|staked| staked.checked_add(amount));
        (*balance, money.staked) = (rest, staked.ok_or_else(exceeded)?);
        write_stake(turn.entries, owner, &stake)
    }

    fn release<E: Entries>(
        &self,
        owner: Address,
        amount: u64,
        balance: &mut u64,
        money: &mut StakeTotals,
        turn: &mut OperationContext<'_, E>,
    ) -> Result<(), OperationError> {
        let mut stake = read_stake(turn.entries, owner)?;
        let latest = self.latest()?;
        let mature = take_mature(&mut stake, latest.epoch, self.bound_stake(owner, turn.rules)?);
        stake.reserved = stake.reserved.checked_sub(amount).ok_or(Failure::InsufficientStake)?;
        if let Some(validator) = self.validators.get(&owner)
            && amount > 0
            && self.power(validator, &stake) == 0
        {
            // A registration without power would occupy a name and a registry slot for free.
            return Err(Failure::StakeInUse.into());
        }
        if amount > 0 {
            // The stake still counts in the latest set, so its unbonding period starts in the following epoch.
            let epoch = latest.epoch.saturating_add(1).saturating_add(self.parameters.unbonding_epochs.into());
            match stake.unbonding.last_mut() {
                Some(last) if last.epoch >= epoch => {
                    last.amount = last.amount.checked_add(amount).ok_or_else(exceeded)?;
                }
                _ => stake.unbonding.push(Unbonding { epoch, amount }),
            }
            if stake.unbonding.len() > UNBONDING_MAX {
                return Err(Failure::TooManyReleases.into());
            }
            turn.notes.matures = Some(epoch);
        }
        let paid = if planted(Bug::ReleasePaidTwice) { mature + amount } else { mature };
        let paid = balance.checked_add(paid).zip(money.staked.checked_sub(mature));
        (*balance, money.staked) = paid.ok_or_else(exceeded)?;
        write_stake(turn.entries, owner, &stake)
    }

    /// Returns the stake that backs an owner's power in the latest set. A power reduction may be deferred to a later
    /// epoch (E3, E4), and the stake must remain slashable while the validator has the higher power.
    fn bound_stake(&self, owner: Address, rules: Rules) -> Result<u64, StorageError> {
        let power = self.latest()?.of_owner(&owner).map_or(0, |member| member.power);
        let granted = self.validators.get(&owner).map_or(0, |validator| validator.granted_power);
        let bound = power.saturating_sub(granted).saturating_mul(self.parameters.stake_per_power);
        Ok(if rules.binds_voting_stake { bound } else { 0 })
    }

    fn power(&self, validator: &Validator, stake: &Stake) -> u64 {
        let power = validator.power(stake, self.parameters.stake_per_power);
        if planted(Bug::PowerCountedTwice) { power.saturating_mul(2) } else { power }
    }

    fn register<E: Entries>(
        &mut self,
        owner: Address,
        name: &str,
        turn: &mut OperationContext<'_, E>,
    ) -> Result<(), OperationError> {
        if self.validators.contains_key(&owner) {
            return Err(Failure::AlreadyRegistered.into());
        }
        if self.running_members()?.any(|member| member.name == name) {
            return Err(Failure::NameTaken.into());
        }
        let stake = read_stake(turn.entries, owner)?;
        let displaced = self.registration_to_displace(name, &stake, turn)?;
        let validator = Validator {
            name: name.to_owned(),
            status: ValidatorStatus::Inactive,
            consensus_key: None,
            granted_power: 0,
            queued_at: turn.height,
        };
        if self.power(&validator, &stake) == 0 {
            return Err(Failure::InsufficientStake.into());
        }
        if let Some(idle) = displaced {
            turn.entries.set(EntryKey::of(Domain::Validator, idle), None)?;
            self.validators.remove(&idle);
            turn.notes.displaced = displaced;
        }
        self.put(owner, validator, turn.entries)
    }

    /// Returns the owner whose registration must be removed for a new one with this name and stake. A small, refundable
    /// stake must not be enough to squat on a name or a registry slot, so a validator that was never active is
    /// displaced by a registration with more stake.
    fn registration_to_displace<E: Entries>(
        &self,
        name: &str,
        stake: &Stake,
        turn: &mut OperationContext<'_, E>,
    ) -> Result<Option<Address>, OperationError> {
        let is_named = |validator: &Validator| validator.name == name;
        let failure = match self.validators.values().any(is_named) {
            true => Failure::NameTaken,
            false if self.validators.len() >= REGISTERED_MAX => Failure::RegistryFull,
            false => return Ok(None),
        };
        if !turn.rules.idle_gives_way {
            return Err(failure.into());
        }
        if failure == Failure::RegistryFull {
            count_checks(turn.signature_checks, STAKE_SCAN_COST_CHECKS)?;
        }
        let conflicts = |validator: &Validator| failure == Failure::RegistryFull || is_named(validator);
        let mut poorest = None;
        for (&idle, validator) in &self.validators {
            if validator.consensus_key.is_some() || !conflicts(validator) {
                continue;
            }
            let reserved = read_stake(turn.entries, idle)?.reserved;
            if reserved < poorest.map_or(stake.reserved, |(least, _)| least) {
                poorest = Some((reserved, idle));
            }
        }
        poorest.map(|(_, idle)| Some(idle)).ok_or_else(|| failure.into())
    }

    /// Returns the members of the two latest sets, which cover the current epoch and the next one, if chosen.
    fn running_members(&self) -> Result<impl Iterator<Item = &Member>, StorageError> {
        let latest = self.latest()?;
        let before = latest.epoch.checked_sub(1).and_then(|epoch| self.sets.get(&epoch));
        Ok(before.into_iter().chain([latest]).flat_map(|set| &set.members))
    }

    fn deregister<E: Entries>(
        &mut self,
        owner: Address,
        turn: &mut OperationContext<'_, E>,
    ) -> Result<(), OperationError> {
        let validator = self.validator(owner)?;
        let votes = self.running_members()?.any(|member| member.owner == owner);
        if validator.status == ValidatorStatus::Active || votes {
            return Err(Failure::StillValidating.into());
        }
        turn.entries.set(EntryKey::of(Domain::Validator, owner), None)?;
        self.validators.remove(&owner);
        Ok(())
    }

    /// Activates the validator with this consensus key from the next epoch.
    fn activate_with_key<E: Entries>(
        &mut self,
        owner: Address,
        proof: &KeyProof,
        turn: &mut OperationContext<'_, E>,
    ) -> Result<(), OperationError> {
        let validator = self.validator(owner)?.clone();
        let key = proof.public_key;
        let taken = self.validators.iter().any(|(other, known)| *other != owner && known.consensus_key == Some(key));
        let voted = self.sets.values().flat_map(|set| &set.members);
        if taken || voted.into_iter().any(|member| member.owner != owner && member.consensus_key == key) {
            return Err(Failure::KeyInUse.into());
        }
        if turn.entries.get(&EntryKey::new(Domain::Punished, key))?.is_some() {
            return Err(Failure::Jailed.into());
        }
        if self.power(&validator, &read_stake(turn.entries, owner)?) == 0 {
            return Err(Failure::InsufficientStake.into());
        }
        if (turn.recent_block)(proof.height) != Some(proof.block) {
            return Err(Failure::StaleKeyProof.into());
        }
        count_checks(turn.signature_checks, 1)?;
        if !proof.is_valid_by(owner, turn.verify) {
            return Err(Failure::InvalidKeyProof.into());
        }
        if planted(Bug::RotationTooEarly) {
            self.rotate_at_once(owner, key);
        }
        let status = ValidatorStatus::Active;
        let active = Validator { status, consensus_key: Some(key), queued_at: turn.height, ..validator };
        self.put(owner, active, turn.entries)
    }

    /// Implements the injected bug [`Bug::RotationTooEarly`].
    fn rotate_at_once(&mut self, owner: Address, key: [u8; 32]) {
        if let Some((_, set)) = self.sets.iter_mut().next_back() {
            let members = &mut Arc::make_mut(set).members;
            members.iter_mut().filter(|member| member.owner == owner).for_each(|member| member.consensus_key = key);
        }
    }

    /// Jails the validator that signed both votes and takes a part of its stake.
    pub(super) fn report<E: Entries>(
        &mut self,
        evidence: &Equivocation,
        money: &mut StakeTotals,
        turn: &mut OperationContext<'_, E>,
    ) -> Result<(), OperationError> {
        let epoch = evidence.first.0.epoch.0;
        let set = self.sets.get(&epoch).ok_or(Failure::EvidenceOutOfRange)?;
        let member = set.members.iter().find(|member| member.consensus_key == evidence.public_key);
        let owner = member.ok_or(Failure::InvalidEvidence)?.owner;
        let punished = EntryKey::new(Domain::Punished, evidence.public_key);
        if turn.entries.get(&punished)?.is_some() {
            return Err(Failure::AlreadyPunished.into());
        }
        count_checks(turn.signature_checks, 2)?;
        if !evidence.is_valid_by((turn.domain)(evidence.first.0.epoch), turn.verify) {
            return Err(Failure::InvalidEvidence.into());
        }
        if !self.may_jail(owner)? {
            tracing::error!(%owner, epoch, "equivocating validator not jailed: a third of the power would be jailed");
            return Err(Failure::JailingStopped.into());
        }
        let mut stake = read_stake(turn.entries, owner)?;
        let reserved = stake.reserved;
        let taken = slash(&mut stake, self.parameters.slash_per_mille);
        turn.notes.slashed_reserved = reserved - stake.reserved;
        let kept = if planted(Bug::SlashedLost) { 0 } else { taken };
        let sums = money.staked.checked_sub(taken).zip(money.slashed.checked_add(kept));
        (money.staked, money.slashed) = sums.ok_or_else(exceeded)?;
        write_stake(turn.entries, owner, &stake)?;
        turn.entries.set(punished, Some(turn.height.to_be_bytes().to_vec()))?;
        if let Some(validator) = self.validators.get(&owner) {
            let jailed = Validator { status: ValidatorStatus::Jailed, queued_at: turn.height, ..validator.clone() };
            self.put(owner, jailed, turn.entries)?;
        }
        Ok(())
    }

    fn is_jailed(&self, owner: &Address) -> bool {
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
        Ok(3 * power < u128::from(latest.total()))
    }

    /// Processes an epoch's cut-off: adopts sufficiently approved parameters and computes the next set. `epoch` and
    /// `rules` are those of the block at `height`. Returns the owners whose change did not fit.
    pub fn cut_off(
        &mut self,
        height: u64,
        (epoch, rules): (Epoch, Rules),
        entries: &mut impl Entries,
    ) -> Result<Vec<Address>, StorageError> {
        let latest = Arc::clone(self.latest()?);
        self.adopt_parameters(&latest, rules, entries)?;
        let mut wanted = Vec::new();
        let mut jailed = BTreeSet::new();
        for (&owner, validator) in &self.validators {
            let stake = read_stake(entries, owner)?;
            let power = self.power(validator, &stake);
            let key = validator.consensus_key.filter(|_| validator.status == ValidatorStatus::Active && power > 0);
            if validator.status == ValidatorStatus::Jailed {
                jailed.insert(owner);
                continue;
            }
            let conduct = latest.of_owner(&owner).map(|member| member.conduct).unwrap_or_default();
            let name = validator.name.clone();
            let member = key.map(|consensus_key| Member { owner, name, consensus_key, power, conduct });
            wanted.push(RequestedChange { owner, queued_at: validator.queued_at, member });
        }
        let next_set::NextMembers { mut members, queued } = next_set::next_members(&latest, &jailed, wanted);
        self.update_reputations(&mut members, entries)?;
        let version = self.next_version(&latest, &members);
        if version != self.parameters.protocol_version {
            self.parameters.protocol_version = version;
            entries.set(EntryKey::single(Domain::Parameters), Some(self.parameters.encode().to_vec()))?;
        }
        self.prune_signals(&members, entries)?;
        let set = ValidatorSetRecord { epoch: latest.epoch.saturating_add(1), cutoff: height, version, members };
        entries.set(EntryKey::numbered(Domain::ValidatorSet, set.epoch), Some(set.encode()))?;
        // Evidence for an epoch remains valid as long as the stakes that backed that epoch are unbonding.
        let oldest = set.epoch.saturating_sub(u64::from(self.parameters.unbonding_epochs) + 2);
        let needed = epoch.0.saturating_sub(CONTRADICTION_EPOCHS);
        let oldest = if rules.keeps_running_set { oldest.min(needed) } else { oldest };
        self.sets.insert(set.epoch, Arc::new(set));
        while let Some((&epoch, _)) = self.sets.first_key_value().filter(|(epoch, _)| **epoch < oldest) {
            entries.set(EntryKey::numbered(Domain::ValidatorSet, epoch), None)?;
            self.sets.remove(&epoch);
        }
        Ok(queued)
    }

    /// Applies the owners' restart of the chain with this validator set, after a block of epoch `ended` (E6). Sets of
    /// epochs that have not begun are removed. A validator that is not in the set is inactive until its owner activates
    /// it again. A member has the power given in the set, unless its stake alone gives more at the next cut-off.
    pub fn restart(
        &mut self,
        set: ValidatorSetRecord,
        ended: u64,
        entries: &mut impl Entries,
    ) -> Result<(), StorageError> {
        // Turns of the interrupted epoch are irrelevant to the new leaders.
        self.update_reputations(&mut [], entries)?;
        let never_begun: Vec<u64> = self.sets.keys().copied().filter(|epoch| *epoch > ended).collect();
        for epoch in never_begun {
            entries.set(EntryKey::numbered(Domain::ValidatorSet, epoch), None)?;
            self.sets.remove(&epoch);
        }
        if self.parameters.protocol_version != set.version {
            self.parameters.protocol_version = set.version;
            entries.set(EntryKey::single(Domain::Parameters), Some(self.parameters.encode().to_vec()))?;
        }
        let height = set.cutoff;
        let mut next = BTreeMap::new();
        for (owner, known) in std::mem::take(&mut self.validators) {
            if set.of_owner(&owner).is_some() {
                continue;
            }
            if set.members.iter().any(|member| member.name == known.name) {
                // Another owner's node has the name now.
                entries.set(EntryKey::of(Domain::Validator, owner), None)?;
                continue;
            }
            let taken = |key: &[u8; 32]| set.members.iter().any(|member| member.consensus_key == *key);
            let status = match known.status {
                ValidatorStatus::Active => ValidatorStatus::Inactive,
                status => status,
            };
            let consensus_key = known.consensus_key.filter(|key| !taken(key));
            next.insert(owner, Validator { status, consensus_key, queued_at: height, ..known });
        }
        for member in &set.members {
            let stake = read_stake(entries, member.owner)?;
            let staked = stake.reserved / self.parameters.stake_per_power.max(1);
            let validator = Validator {
                name: member.name.clone(),
                status: ValidatorStatus::Active,
                consensus_key: Some(member.consensus_key),
                granted_power: member.power.saturating_sub(staked),
                queued_at: height,
            };
            next.insert(member.owner, validator);
        }
        for (owner, validator) in &next {
            entries.set(EntryKey::of(Domain::Validator, *owner), Some(validator.encode()))?;
        }
        self.validators = next;
        entries.set(EntryKey::numbered(Domain::ValidatorSet, set.epoch), Some(set.encode()))?;
        self.sets.insert(set.epoch, Arc::new(set));
        Ok(())
    }

    fn adopt_parameters(
        &mut self,
        latest: &ValidatorSetRecord,
        rules: Rules,
        entries: &mut impl Entries,
    ) -> Result<(), StorageError> {
        let power = |owner: &Address| latest.of_owner(owner).map_or(0, |member| u128::from(member.power));
        // An approval may predate the current protocol version and its rules.
        let protocol_version = self.parameters.protocol_version;
        let unbonding_min = if rules.keeps_unbonding { self.unbonding_min } else { 0 };
        for approved in self.approvals.values_mut() {
            approved.protocol_version = protocol_version;
            approved.unbonding_epochs = approved.unbonding_epochs.max(unbonding_min);
        }
        let adopted = self.approvals.values().copied().find(|wanted| {
            let approving = self.approvals.iter().filter(|(_, approved)| *approved == wanted);
            3 * approving.map(|(owner, _)| power(owner)).sum::<u128>() > 2 * u128::from(latest.total())
        });
        if let Some(parameters) = adopted {
            entries.set(EntryKey::single(Domain::Parameters), Some(parameters.encode().to_vec()))?;
            self.parameters = parameters;
        }
        let done = |owner: &Address| adopted.is_some() || latest.of_owner(owner).is_none();
        let settled: Vec<Address> = self.approvals.keys().copied().filter(done).collect();
        for owner in settled {
            entries.set(EntryKey::of(Domain::Approval, owner), None)?;
            self.approvals.remove(&owner);
        }
        Ok(())
    }
}

fn exceeded() -> OperationError {
    OperationError::Storage(StorageError::Corrupt("stakes exceed the supply".to_owned()))
}

fn count_checks(checks: &mut u32, more: u32) -> Result<(), Failure> {
    *checks = checks.saturating_add(more);
    if *checks > SIGNATURE_CHECKS_MAX { Err(Failure::BlockBusy) } else { Ok(()) }
}

pub(super) fn read_stake(entries: &impl Entries, owner: Address) -> Result<Stake, StorageError> {
    let value = entries.get(&EntryKey::of(Domain::Stake, owner))?;
    value.map_or(Ok(Stake::default()), |bytes| Stake::decode(&bytes))
}

fn write_stake(entries: &mut impl Entries, owner: Address, stake: &Stake) -> Result<(), OperationError> {
    let value = (*stake != Stake::default()).then(|| stake.encode());
    Ok(entries.set(EntryKey::of(Domain::Stake, owner), value)?)
}

/// Withdraws the stake that has unbonded by `epoch`, but leaves at least `bound`.
fn take_mature(stake: &mut Stake, epoch: u64, bound: u64) -> u64 {
    let free = stake.total().saturating_sub(bound);
    let mut taken = 0;
    for part in stake.unbonding.iter_mut().filter(|part| part.epoch <= epoch) {
        let paid = part.amount.min(free - taken);
        part.amount -= paid;
        taken += paid;
    }
    // A part that was slashed to zero also stays until its epoch, because it is part of the state.
    stake.unbonding.retain(|part| part.amount > 0 || part.epoch > epoch);
    taken
}

/// Slashes `per_mille` thousandths of every part, rounded down, and returns the total.
fn slash(stake: &mut Stake, per_mille: u16) -> u64 {
    let before = stake.total();
    let keep = |amount: u64| amount - (u128::from(amount) * u128::from(per_mille.min(1_000)) / 1_000) as u64;
    stake.reserved = keep(stake.reserved);
    stake.unbonding.iter_mut().for_each(|part| part.amount = keep(part.amount));
    before - stake.total()
}

#[cfg(test)]
#[path = "registry_tests.rs"]
mod tests;
