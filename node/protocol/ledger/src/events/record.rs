//! The stored encoding of a block's event record. Integers are big-endian, and the encoding is canonical.
//!
//! | width | field |
//! | --- | --- |
//! | 1 | version: 3, or 4 if the number of effects needs four bytes. [Older records](legacy::records) omit the next two fields |
//! | 1 | 1 if failed transactions used their nonce and paid their fee |
//! | 8 | views skipped between the parent's view and the block's |
//! | 4 | number of runs |
//! | 5 each | verdict (1: 0 applied, 255 skipped, else the failure code), number of consecutive transactions (4) |
//! | 2 or 4 | number of effects |
//! | each | moment (4): 0 before the transactions, 2^32 - 1 after them, else the index of a receipt plus 1; kind (1), body |
//!
//! | kind | body |
//! | --- | --- |
//! | 1 stake paid out | amount (8) |
//! | 2 validator jailed, before version 3 | owner (32), consensus key (32), slashed (8) |
//! | 3 parameters updated | parameters (26) |
//! | 4 validator set chosen, before version 3 | epoch (8), hash (32), members (2), power (8), number of waiting owners (2), each (32) |
//! | 5 report refused | owner (32), consensus key (32), failure code (1) |
//! | 6 registration displaced | owner (32) |
//! | 7 validator jailed | as 2, then the reserved part of the slashed amount (8) |
//! | 8 validator set chosen | as 4, then each member in its stored form: owner (32), consensus key (32), power (8), reputation (2), turns led (8) and missed (8), length of the name (1), name |
//! | 9 stake matures | epoch (8) |
//! | 10 policy updated | policy (9) |
//! | 11 power limit updated | owner (32), limit (8) |
//! | 12 probation failed | owner (32) |
//! | 13 action failed | index (1) |
//! | 14 entries charged | amount (8) |
//! | 15 asset created | number (4) |
//! | 16 capacity updated | capacity (17) |
//! | 17 fee paid | amount (8) |
//!
//! Adjacent runs have different verdicts, no run is empty, and effects are in the order in which they happened.

use bizra_proto::capacity::Capacity;
use bizra_proto::parameters::Parameters;
use bizra_proto::policy::Policy;
use bizra_simplex::block::BATCHES_PER_BLOCK_MAX;
use bizra_simplex::types::Digest;

use bizra_transaction::{Address, AssetId};

use crate::block::BlockOutcome;
use crate::effect::{Effect, Moment};
use crate::failure::Failure;
use crate::legacy;
use crate::payload::PAYLOAD_TRANSACTIONS_MAX;
use crate::stored::Fields;
use crate::validator::Member;

const VERSION: u8 = 3;
/// Every stake release has an effect, so a block can have more effects than two bytes can count.
const VERSION_MANY_EFFECTS: u8 = 4;
const APPLIED: u8 = 0;
const SKIPPED: u8 = u8::MAX;
const BEFORE: u32 = 0;
const AFTER: u32 = u32::MAX;
/// Maximum number of transactions in a block.
const TRANSACTIONS_MAX: u32 = (BATCHES_PER_BLOCK_MAX * PAYLOAD_TRANSACTIONS_MAX) as u32;

/// The numbers of the effects in the stored form.
mod kind {
    pub(super) const STAKE_PAID_OUT: u8 = 1;
    pub(super) const VALIDATOR_JAILED_BEFORE_V3: u8 = 2;
    pub(super) const PARAMETERS_UPDATED: u8 = 3;
    pub(super) const SET_CHOSEN_BEFORE_V3: u8 = 4;
    pub(super) const REPORT_REFUSED: u8 = 5;
    pub(super) const REGISTRATION_DISPLACED: u8 = 6;
    pub(super) const VALIDATOR_JAILED: u8 = 7;
    pub(super) const SET_CHOSEN: u8 = 8;
    pub(super) const STAKE_MATURES: u8 = 9;
    pub(super) const POLICY_UPDATED: u8 = 10;
    pub(super) const POWER_LIMIT_UPDATED: u8 = 11;
    pub(super) const PROBATION_FAILED: u8 = 12;
    pub(super) const ACTION_FAILED: u8 = 13;
    pub(super) const ENTRIES_CHARGED: u8 = 14;
    pub(super) const ASSET_CREATED: u8 = 15;
    pub(super) const CAPACITY_UPDATED: u8 = 16;
    pub(super) const FEE_PAID: u8 = 17;
}

/// The outcome of a transaction that a block orders.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It took effect.
    Applied,
    /// It failed.
    Failed(Failure),
    /// It was skipped without effect.
    Skipped,
}

impl Verdict {
    fn number(self) -> u8 {
        match self {
            Self::Applied => APPLIED,
            Self::Failed(failure) => failure as u8,
            Self::Skipped => SKIPPED,
        }
    }

    fn from_number(number: u8) -> Option<Self> {
        match number {
            APPLIED => Some(Self::Applied),
            SKIPPED => Some(Self::Skipped),
            number => Failure::from_number(number).map(Self::Failed),
        }
    }
}

/// The event data of a block that cannot be derived from the block and its batch bodies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BlockRecord {
    /// Failed transactions used their nonce and paid their fee.
    pub charges_failures: bool,
    /// Number of views skipped between the parent's view and the block's. Earlier versions did not record it.
    pub skipped_views: Option<u64>,
    /// Run-length encoded verdicts of the transactions, in block order.
    pub runs: Vec<(Verdict, u32)>,
    /// Changes that cannot be derived from the transactions alone.
    pub effects: Vec<(Moment, Effect)>,
}

impl BlockRecord {
    /// The record of an executed block.
    pub fn of(outcome: &BlockOutcome) -> Self {
        let mut runs: Vec<(Verdict, u32)> = Vec::new();
        let mut skipped = outcome.skipped.iter().map(|skipped| skipped.position).peekable();
        let mut receipts = outcome.receipts.iter();
        for position in 0..(outcome.receipts.len() + outcome.skipped.len()) as u32 {
            let verdict = match skipped.next_if_eq(&position) {
                Some(_) => Verdict::Skipped,
                None => receipts.next().and_then(|receipt| receipt.failure).map_or(Verdict::Applied, Verdict::Failed),
            };
            match runs.last_mut() {
                Some((last, count)) if *last == verdict => *count += 1,
                _ => runs.push((verdict, 1)),
            }
        }

        Self {
            charges_failures: outcome.charges_failures,
            skipped_views: Some(outcome.skipped_views),
            runs,
            effects: outcome.effects.clone(),
        }
    }

    /// The stored form.
    pub fn encode(&self) -> Vec<u8> {
        let few_effects = u16::try_from(self.effects.len()).ok();
        let mut bytes = match self.skipped_views {
            None => vec![legacy::records::version(self)],
            Some(_) if few_effects.is_none() => vec![VERSION_MANY_EFFECTS, self.charges_failures.into()],
            Some(_) => vec![VERSION, self.charges_failures.into()],
        };
        bytes.extend(self.skipped_views.into_iter().flat_map(u64::to_be_bytes));

        bytes.extend_from_slice(&(self.runs.len() as u32).to_be_bytes());
        for (verdict, count) in &self.runs {
            bytes.push(verdict.number());
            bytes.extend_from_slice(&count.to_be_bytes());
        }

        match few_effects {
            Some(count) => bytes.extend_from_slice(&count.to_be_bytes()),
            None => bytes.extend_from_slice(&(self.effects.len() as u32).to_be_bytes()),
        }
        for (moment, effect) in &self.effects {
            let moment = match moment {
                Moment::BeforeTransactions => BEFORE,
                // A block has fewer than 2^20 transactions.
                Moment::With(receipt) => receipt.saturating_add(1),
                Moment::AfterTransactions => AFTER,
            };
            bytes.extend_from_slice(&moment.to_be_bytes());
            write_effect(&mut bytes, effect);
        }
        bytes
    }

    /// Decodes the stored form. Never panics, and a decoded record encodes to the same bytes.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let mut fields = Fields(bytes);
        let version = fields.u8()?;
        let mut record = match version {
            VERSION | VERSION_MANY_EFFECTS => {
                let charges_failures = fields.u8().filter(|flag| *flag <= 1)? == 1;
                Self { charges_failures, skipped_views: Some(fields.u64()?), ..Self::default() }
            }
            _ => legacy::records::empty_record(version)?,
        };

        let mut transactions: u32 = 0;
        for _ in 0..fields.u32()? {
            let verdict = Verdict::from_number(fields.u8()?)?;
            let count = fields.u32().filter(|count| *count > 0)?;
            transactions = transactions.checked_add(count).filter(|sum| *sum <= TRANSACTIONS_MAX)?;
            if record.runs.last().is_some_and(|(last, _)| *last == verdict) {
                return None;
            }
            record.runs.push((verdict, count));
        }

        let mut last = Moment::BeforeTransactions;
        let effects = match version {
            VERSION_MANY_EFFECTS => fields.u32().filter(|count| *count > u16::MAX.into())?,
            _ => fields.u16()?.into(),
        };
        for _ in 0..effects {
            let moment = match fields.u32()? {
                BEFORE => Moment::BeforeTransactions,
                AFTER => Moment::AfterTransactions,
                place => Moment::With(place.checked_sub(1).filter(|receipt| *receipt < transactions)?),
            };
            if moment < last {
                return None;
            }
            last = moment;
            record.effects.push((moment, read_effect(&mut fields)?));
        }

        fields.end()?;
        Some(record)
    }
}

fn write_effect(bytes: &mut Vec<u8>, effect: &Effect) {
    match effect {
        Effect::StakePaidOut { amount } => {
            bytes.push(kind::STAKE_PAID_OUT);
            bytes.extend_from_slice(&amount.to_be_bytes());
        }
        Effect::ValidatorJailed { owner, consensus_key, slashed, slashed_reserved } => {
            let has_reserved = slashed_reserved.is_some();
            bytes.push(if has_reserved { kind::VALIDATOR_JAILED } else { kind::VALIDATOR_JAILED_BEFORE_V3 });
            bytes.extend_from_slice(&owner.0);
            bytes.extend_from_slice(consensus_key);
            bytes.extend_from_slice(&slashed.to_be_bytes());
            bytes.extend(slashed_reserved.iter().flat_map(|reserved| reserved.to_be_bytes()));
        }
        Effect::ParametersUpdated(parameters) => {
            bytes.push(kind::PARAMETERS_UPDATED);
            bytes.extend_from_slice(&parameters.encode());
        }
        Effect::ValidatorSetChosen { epoch, hash, members, power, waiting, named } => {
            bytes.push(if named.is_empty() { kind::SET_CHOSEN_BEFORE_V3 } else { kind::SET_CHOSEN });
            bytes.extend_from_slice(&epoch.to_be_bytes());
            bytes.extend_from_slice(&hash.0);
            bytes.extend_from_slice(&members.to_be_bytes());
            bytes.extend_from_slice(&power.to_be_bytes());
            write_owners(bytes, waiting);
            for member in named {
                member.write(bytes);
            }
        }
        Effect::ReportRefused { owner, consensus_key, failure } => {
            bytes.push(kind::REPORT_REFUSED);
            bytes.extend_from_slice(&owner.0);
            bytes.extend_from_slice(consensus_key);
            bytes.push(*failure as u8);
        }
        Effect::RegistrationDisplaced { owner } => {
            bytes.push(kind::REGISTRATION_DISPLACED);
            bytes.extend_from_slice(&owner.0);
        }
        Effect::StakeMatures { epoch } => {
            bytes.push(kind::STAKE_MATURES);
            bytes.extend_from_slice(&epoch.to_be_bytes());
        }
        Effect::PolicyUpdated(policy) => {
            bytes.push(kind::POLICY_UPDATED);
            bytes.extend_from_slice(&policy.encode());
        }
        Effect::PowerLimitUpdated { owner, power_max } => {
            bytes.push(kind::POWER_LIMIT_UPDATED);
            bytes.extend_from_slice(&owner.0);
            bytes.extend_from_slice(&power_max.to_be_bytes());
        }
        Effect::ProbationFailed { owner } => {
            bytes.push(kind::PROBATION_FAILED);
            bytes.extend_from_slice(&owner.0);
        }
        Effect::ActionFailed { action } => bytes.extend_from_slice(&[kind::ACTION_FAILED, *action]),
        Effect::FeePaid { amount } => {
            bytes.push(kind::FEE_PAID);
            bytes.extend_from_slice(&amount.to_be_bytes());
        }
        Effect::EntriesCharged { amount } => {
            bytes.push(kind::ENTRIES_CHARGED);
            bytes.extend_from_slice(&amount.to_be_bytes());
        }
        Effect::AssetCreated { asset } => {
            bytes.push(kind::ASSET_CREATED);
            bytes.extend_from_slice(&asset.0.to_be_bytes());
        }
        Effect::CapacityUpdated(capacity) => {
            bytes.push(kind::CAPACITY_UPDATED);
            bytes.extend_from_slice(&capacity.encode());
        }
    }
}

fn write_owners(bytes: &mut Vec<u8>, owners: &[Address]) {
    // Bounded by the number of registered validators.
    bytes.extend_from_slice(&(owners.len() as u16).to_be_bytes());
    for owner in owners {
        bytes.extend_from_slice(&owner.0);
    }
}

fn read_effect(fields: &mut Fields<'_>) -> Option<Effect> {
    let number = fields.u8()?;
    Some(match number {
        kind::STAKE_PAID_OUT => Effect::StakePaidOut { amount: fields.u64()? },
        kind::VALIDATOR_JAILED_BEFORE_V3 | kind::VALIDATOR_JAILED => {
            let owner = Address(fields.take()?);
            let consensus_key = fields.take()?;
            let slashed = fields.u64()?;
            let slashed_reserved = if number == kind::VALIDATOR_JAILED { Some(fields.u64()?) } else { None };
            Effect::ValidatorJailed { owner, consensus_key, slashed, slashed_reserved }
        }
        kind::PARAMETERS_UPDATED => {
            let encoded = fields.take()?;
            let parameters = Parameters::decode(&encoded);
            let is_canonical = parameters.encode() == encoded;
            is_canonical.then_some(Effect::ParametersUpdated(parameters))?
        }
        kind::SET_CHOSEN_BEFORE_V3 | kind::SET_CHOSEN => read_set_chosen(number, fields)?,
        kind::REPORT_REFUSED => {
            let owner = Address(fields.take()?);
            let consensus_key = fields.take()?;
            let failure = Failure::from_number(fields.u8()?)?;
            Effect::ReportRefused { owner, consensus_key, failure }
        }
        kind::REGISTRATION_DISPLACED => Effect::RegistrationDisplaced { owner: Address(fields.take()?) },
        kind::STAKE_MATURES => Effect::StakeMatures { epoch: fields.u64()? },
        kind::POLICY_UPDATED => Effect::PolicyUpdated(Policy::decode(&fields.take()?)?),
        kind::POWER_LIMIT_UPDATED => {
            Effect::PowerLimitUpdated { owner: Address(fields.take()?), power_max: fields.u64()? }
        }
        kind::PROBATION_FAILED => Effect::ProbationFailed { owner: Address(fields.take()?) },
        kind::ACTION_FAILED => Effect::ActionFailed { action: fields.u8()? },
        kind::FEE_PAID => Effect::FeePaid { amount: fields.u64()? },
        kind::ENTRIES_CHARGED => Effect::EntriesCharged { amount: fields.u64()? },
        kind::ASSET_CREATED => Effect::AssetCreated { asset: AssetId(fields.u32()?) },
        kind::CAPACITY_UPDATED => Effect::CapacityUpdated(Capacity::decode(&fields.take()?)?),
        _ => return None,
    })
}

fn read_set_chosen(number: u8, fields: &mut Fields<'_>) -> Option<Effect> {
    let epoch = fields.u64()?;
    let hash = Digest(fields.take()?);
    let members = fields.u16()?;
    let power = fields.u64()?;
    let waiting = (0..fields.u16()?).map(|_| fields.take().map(Address)).collect::<Option<_>>()?;

    let named_count = match (number, members) {
        (kind::SET_CHOSEN_BEFORE_V3, _) => 0,
        // Without members, the effect would be encoded as the older kind.
        (_, 0) => return None,
        (_, members) => members,
    };
    let named = (0..named_count).map(|_| Member::read(fields)).collect::<Option<_>>()?;
    Some(Effect::ValidatorSetChosen { epoch, hash, members, power, waiting, named })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_full_of_stake_releases_has_a_readable_record() {
        for releases in [u32::from(u16::MAX), u32::from(u16::MAX) + 1] {
            let effects = (0..releases).map(|index| (Moment::With(index), Effect::StakeMatures { epoch: 9 })).collect();
            let runs = vec![(Verdict::Applied, releases)];
            let record = BlockRecord { charges_failures: true, skipped_views: Some(0), runs, effects };
            assert!(BlockRecord::decode(&record.encode()) == Some(record), "{releases} releases");
        }
    }
}
