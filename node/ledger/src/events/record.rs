//! The stored encoding of a block's event record. Integers are big-endian, and the encoding is canonical.
//!
//! | width | field |
//! | --- | --- |
//! | 1 | version: 3, or 4 if the number of effects needs four bytes. Older records have 1, or 2 if failed transactions used their nonce and paid their fee, and omit the next two fields |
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
use crate::payload::PAYLOAD_TRANSACTIONS_MAX;
use crate::stored::Fields;
use crate::validator::Member;

const VERSION_1: u8 = 1;
const VERSION_2: u8 = 2;
const VERSION: u8 = 3;
/// Every stake release has an effect, so a block can have more effects than two bytes can count.
const VERSION_MANY_EFFECTS: u8 = 4;
const APPLIED: u8 = 0;
const SKIPPED: u8 = u8::MAX;
const BEFORE: u32 = 0;
const AFTER: u32 = u32::MAX;
/// Maximum number of transactions in a block.
const TRANSACTIONS_MAX: u32 = (BATCHES_PER_BLOCK_MAX * PAYLOAD_TRANSACTIONS_MAX) as u32;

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

    /// Reduces the record to the data that record versions 1 and 2 stored.
    #[must_use]
    pub fn of_earlier_versions(mut self) -> Self {
        self.skipped_views = None;
        self.effects.retain(|(_, effect)| !matches!(effect, Effect::StakeMatures { .. }));
        for (_, effect) in &mut self.effects {
            match effect {
                Effect::ValidatorJailed { slashed_reserved, .. } => *slashed_reserved = None,
                Effect::ValidatorSetChosen { named, .. } => named.clear(),
                _ => {}
            }
        }
        self
    }

    /// The stored form.
    pub fn encode(&self) -> Vec<u8> {
        let few_effects = u16::try_from(self.effects.len()).ok();
        let mut bytes = match (self.skipped_views, self.charges_failures) {
            (None, false) => vec![VERSION_1],
            (None, true) => vec![VERSION_2],
            (Some(_), charges_failures) if few_effects.is_none() => vec![VERSION_MANY_EFFECTS, charges_failures.into()],
            (Some(_), charges_failures) => vec![VERSION, charges_failures.into()],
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
        let (charges_failures, skipped_views) = match version {
            VERSION_1 => (false, None),
            VERSION_2 => (true, None),
            VERSION | VERSION_MANY_EFFECTS => match fields.u8()? {
                charged @ 0..=1 => (charged == 1, Some(fields.u64()?)),
                _ => return None,
            },
            _ => return None,
        };
        let mut record = Self { charges_failures, skipped_views, ..Self::default() };
        let mut transactions: u32 = 0;
        for _ in 0..fields.u32()? {
            let (verdict, count) = (Verdict::from_number(fields.u8()?)?, fields.u32()?);
            transactions = transactions.checked_add(count).filter(|sum| count > 0 && *sum <= TRANSACTIONS_MAX)?;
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
        fields.end().map(|()| record)
    }
}

fn write_effect(bytes: &mut Vec<u8>, effect: &Effect) {
    match effect {
        Effect::StakePaidOut { amount } => {
            bytes.push(1);
            bytes.extend_from_slice(&amount.to_be_bytes());
        }
        Effect::ValidatorJailed { owner, consensus_key, slashed, slashed_reserved } => {
            bytes.push(if slashed_reserved.is_some() { 7 } else { 2 });
            bytes.extend_from_slice(&owner.0);
            bytes.extend_from_slice(consensus_key);
            bytes.extend_from_slice(&slashed.to_be_bytes());
            bytes.extend(slashed_reserved.iter().flat_map(|reserved| reserved.to_be_bytes()));
        }
        Effect::ParametersUpdated(parameters) => {
            bytes.push(3);
            bytes.extend_from_slice(&parameters.encode());
        }
        Effect::ValidatorSetChosen { epoch, hash, members, power, waiting, named } => {
            bytes.push(if named.is_empty() { 4 } else { 8 });
            bytes.extend_from_slice(&epoch.to_be_bytes());
            bytes.extend_from_slice(&hash.0);
            bytes.extend_from_slice(&members.to_be_bytes());
            bytes.extend_from_slice(&power.to_be_bytes());
            // Bounded by the number of registered validators.
            bytes.extend_from_slice(&(waiting.len() as u16).to_be_bytes());
            for owner in waiting {
                bytes.extend_from_slice(&owner.0);
            }
            for member in named {
                member.write(bytes);
            }
        }
        Effect::ReportRefused { owner, consensus_key, failure } => {
            bytes.push(5);
            bytes.extend_from_slice(&owner.0);
            bytes.extend_from_slice(consensus_key);
            bytes.push(*failure as u8);
        }
        Effect::RegistrationDisplaced { owner } => {
            bytes.push(6);
            bytes.extend_from_slice(&owner.0);
        }
        Effect::StakeMatures { epoch } => {
            bytes.push(9);
            bytes.extend_from_slice(&epoch.to_be_bytes());
        }
        Effect::PolicyUpdated(policy) => {
            bytes.push(10);
            bytes.extend_from_slice(&policy.encode());
        }
        Effect::PowerLimitUpdated { owner, power_max } => {
            bytes.push(11);
            bytes.extend_from_slice(&owner.0);
            bytes.extend_from_slice(&power_max.to_be_bytes());
        }
        Effect::ProbationFailed { owner } => {
            bytes.push(12);
            bytes.extend_from_slice(&owner.0);
        }
        Effect::ActionFailed { action } => bytes.extend_from_slice(&[13, *action]),
        Effect::EntriesCharged { amount } => {
            bytes.push(14);
            bytes.extend_from_slice(&amount.to_be_bytes());
        }
        Effect::AssetCreated { asset } => {
            bytes.push(15);
            bytes.extend_from_slice(&asset.0.to_be_bytes());
        }
        Effect::CapacityUpdated(capacity) => {
            bytes.push(16);
            bytes.extend_from_slice(&capacity.encode());
        }
    }
}

fn read_effect(fields: &mut Fields<'_>) -> Option<Effect> {
    Some(match fields.u8()? {
        1 => Effect::StakePaidOut { amount: fields.u64()? },
        kind @ (2 | 7) => {
            let (owner, consensus_key) = (Address(fields.take()?), fields.take()?);
            let slashed = fields.u64()?;
            let slashed_reserved = if kind == 7 { Some(fields.u64()?) } else { None };
            Effect::ValidatorJailed { owner, consensus_key, slashed, slashed_reserved }
        }
        3 => {
            let encoded = fields.take()?;
            let parameters = Parameters::decode(&encoded);
            Effect::ParametersUpdated(Some(parameters).filter(|parameters| parameters.encode() == encoded)?)
        }
        kind @ (4 | 8) => {
            let (epoch, hash) = (fields.u64()?, Digest(fields.take()?));
            let (members, power) = (fields.u16()?, fields.u64()?);
            let waiting = (0..fields.u16()?).map(|_| fields.take().map(Address)).collect::<Option<_>>()?;
            let named = match (kind, members) {
                (4, _) => 0,
                (_, 0) => return None,
                (_, members) => members,
            };
            let named = (0..named).map(|_| Member::read(fields)).collect::<Option<_>>()?;
            Effect::ValidatorSetChosen { epoch, hash, members, power, waiting, named }
        }
        5 => {
            let (owner, consensus_key) = (Address(fields.take()?), fields.take()?);
            Effect::ReportRefused { owner, consensus_key, failure: Failure::from_number(fields.u8()?)? }
        }
        6 => Effect::RegistrationDisplaced { owner: Address(fields.take()?) },
        9 => Effect::StakeMatures { epoch: fields.u64()? },
        10 => Effect::PolicyUpdated(Policy::decode(&fields.take()?)?),
        11 => Effect::PowerLimitUpdated { owner: Address(fields.take()?), power_max: fields.u64()? },
        12 => Effect::ProbationFailed { owner: Address(fields.take()?) },
        13 => Effect::ActionFailed { action: fields.u8()? },
        14 => Effect::EntriesCharged { amount: fields.u64()? },
        15 => Effect::AssetCreated { asset: AssetId(fields.u32()?) },
        16 => Effect::CapacityUpdated(Capacity::decode(&fields.take()?)?),
        _ => return None,
    })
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
