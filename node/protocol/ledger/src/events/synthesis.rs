//! Derives a block's events from the block, its batch bodies and its record, in the order that the parent module
//! documents.

use bizra_simplex::Block;
use bizra_simplex::types::Digest;
use bizra_transaction::{
    Address, AnyAction, AnyTransaction, AssetId, Ballot, Operation, PartyAction, Terms, Transaction, TransactionId,
};
use bytes::Bytes;

use super::actions::event_of;
use super::event::{Event, EventData, Position, ProposalInfo, Request, TransactionRef};
use super::record::{BlockRecord, Verdict};
use crate::effect::{Effect, Moment};
use crate::payload::Payload;
use crate::stored::StorageError;

/// Why the next events of a block cannot be derived.
#[derive(Debug)]
pub enum SynthesisError {
    /// A batch body is missing, possibly because it was pruned.
    MissingBody(Digest),
    /// A read failed, or the stored data is inconsistent.
    Storage(StorageError),
}

impl From<StorageError> for SynthesisError {
    fn from(error: StorageError) -> Self {
        Self::Storage(error)
    }
}

/// Produces the events of one block in parts. A part holds the events of one batch body, or the block-level events
/// before or after execution. At most one body is in memory, regardless of block size.
#[derive(Debug)]
pub struct BlockEvents {
    block: Block,
    hash: Digest,
    record: BlockRecord,
    /// Index of the next part. The parts are: each body (submissions), the block, each body again (results), and the
    /// end.
    part: usize,
    /// Index of the next event.
    index: u32,
    cursor: Cursor,
    failed: u32,
}

/// The transaction that caused an effect.
#[derive(Clone, Copy)]
struct Cause {
    transaction: TransactionRef,
    sender: Address,
}

/// A cursor over the transactions of a block and their verdicts.
#[derive(Clone, Copy, Debug, Default)]
struct Cursor {
    /// Index of the current run of verdicts.
    run: usize,
    /// Number of transactions of that run that were already visited.
    used: u32,
    /// Index of the next receipt.
    receipt: u32,
    /// Index of the next effect.
    effect: usize,
}

impl Cursor {
    fn verdict(&mut self, record: &BlockRecord) -> Option<Verdict> {
        let (verdict, count) = record.runs.get(self.run)?;
        self.used += 1;
        if self.used == *count {
            self.run += 1;
            self.used = 0;
        }
        Some(*verdict)
    }

    /// Returns the next effect if it belongs to this moment.
    fn effect<'r>(&mut self, record: &'r BlockRecord, moment: Moment) -> Option<&'r Effect> {
        let (_, effect) = record.effects.get(self.effect).filter(|(of, _)| *of == moment)?;
        self.effect += 1;
        Some(effect)
    }

    /// Consumes the next effect if it belongs to this transaction and `read` accepts it.
    fn detail<T>(&mut self, record: &BlockRecord, of: TransactionRef, read: fn(&Effect) -> Option<T>) -> Option<T> {
        let (_, effect) = record.effects.get(self.effect).filter(|(moment, _)| *moment == Moment::With(of.index))?;
        let detail = read(effect)?;
        self.effect += 1;
        Some(detail)
    }
}

fn failed_action(effect: &Effect) -> Option<u8> {
    if let Effect::ActionFailed { action } = effect { Some(*action) } else { None }
}

fn paid_fee(effect: &Effect) -> Option<u64> {
    if let Effect::FeePaid { amount } = effect { Some(*amount) } else { None }
}

fn entry_charge(effect: &Effect) -> Option<u64> {
    if let Effect::EntriesCharged { amount } = effect { Some(*amount) } else { None }
}

fn created_asset(effect: &Effect) -> Option<AssetId> {
    if let Effect::AssetCreated { asset } = effect { Some(*asset) } else { None }
}

fn maturity_epoch(effect: &Effect) -> Option<u64> {
    if let Effect::StakeMatures { epoch } = effect { Some(*epoch) } else { None }
}

impl BlockEvents {
    /// Starts at the first event of a block. `hash` is the block's digest.
    pub fn new(block: Block, hash: Digest, record: BlockRecord) -> Self {
        Self { block, hash, record, part: 0, index: 0, cursor: Cursor::default(), failed: 0 }
    }

    /// Height of the block.
    pub fn height(&self) -> u64 {
        self.block.height.0
    }

    /// Index of the next event. After the last part, this is the number of events in the block.
    pub fn index(&self) -> u32 {
        self.index
    }

    /// The next events; `None` after the last. `body` reads the payload of a batch.
    pub fn part(
        &mut self,
        body: impl FnOnce(&Digest) -> Result<Option<Bytes>, StorageError>,
    ) -> Result<Option<Vec<Event>>, SynthesisError> {
        let bodies = self.block.batches.len();
        let part = self.part;
        let mut events = Vec::new();
        match part {
            part if part < bodies => self.submitted(part, body, &mut events)?,
            part if part == bodies => {
                self.check_verdicts_consumed()?;
                self.cursor = Cursor::default();
                self.consensus_events(&mut events)?;
            }
            part if part <= 2 * bodies => self.executed(part - bodies - 1, body, &mut events)?,
            part if part == 2 * bodies + 1 => self.closing_events(&mut events)?,
            _ => return Ok(None),
        }
        self.part += 1;
        Ok(Some(events))
    }

    fn push(&mut self, events: &mut Vec<Event>, transaction: Option<TransactionRef>, data: EventData) {
        let position = Position { height: self.block.height.0, index: self.index };
        self.index += 1;
        let time_milliseconds = self.block.time_milliseconds;
        events.push(Event { position, block: self.hash, time_milliseconds, transaction, data });
    }

    fn corrupt_record(&self, what: &str) -> StorageError {
        StorageError::Corrupt(format!("the event record of block {} {what}", self.block.height))
    }

    /// Calls `each` for every transaction of a body that was executed, with its verdict.
    fn walk(
        &mut self,
        batch: usize,
        body: impl FnOnce(&Digest) -> Result<Option<Bytes>, StorageError>,
        mut each: impl FnMut(&mut Self, Verdict, TransactionRef, AnyTransaction<'_>) -> Result<(), StorageError>,
    ) -> Result<(), SynthesisError> {
        let Some(&digest) = self.block.batches.get(batch) else { return Ok(()) };
        let payload = body(&digest)?.ok_or(SynthesisError::MissingBody(digest))?;
        let invalid = |what: &dyn std::fmt::Display| {
            StorageError::Corrupt(format!("batch {digest} of a finalized block is invalid: {what}"))
        };

        for entry in Payload::parse(&payload).map_err(|error| invalid(&error))?.entries() {
            let transaction = AnyTransaction::decode_any(entry.transaction).map_err(|error| invalid(&error))?;
            let verdict = self.cursor.verdict(&self.record);
            let verdict =
                verdict.ok_or_else(|| self.corrupt_record("counts fewer transactions than the block orders"))?;
            if verdict != Verdict::Skipped {
                let id = TransactionId::of(entry.transaction);
                let index = self.cursor.receipt;
                self.cursor.receipt += 1;
                each(self, verdict, TransactionRef { id, index, action: None, trace: entry.trace }, transaction)?;
            }
        }
        Ok(())
    }

    fn submitted(
        &mut self,
        batch: usize,
        body: impl FnOnce(&Digest) -> Result<Option<Bytes>, StorageError>,
        events: &mut Vec<Event>,
    ) -> Result<(), SynthesisError> {
        self.walk(batch, body, |this, _, of, Transaction { sender, terms, action, .. }| {
            let Terms { nonce, fee, expiry_height, .. } = terms;
            let request = Request::of(sender, &action);
            let data = EventData::TransactionSubmitted { sender, nonce, fee, expiry_height, request };
            this.push(events, Some(of), data);
            Ok(())
        })
    }

    fn consensus_events(&mut self, events: &mut Vec<Event>) -> Result<(), StorageError> {
        let Block { parent, epoch, proposer, view, signals, .. } = self.block;
        let made = ProposalInfo { proposer, view, skipped_views: self.record.skipped_views, signals };
        let batches = self.block.batches.len() as u32;
        self.push(events, None, EventData::BlockCreated { parent, epoch, batches, made });
        self.push(events, None, EventData::BlockValidated { epoch });
        self.push(events, None, EventData::ConsensusReached { epoch });
        self.effects(events, Moment::BeforeTransactions, None)
    }

    fn executed(
        &mut self,
        batch: usize,
        body: impl FnOnce(&Digest) -> Result<Option<Bytes>, StorageError>,
        events: &mut Vec<Event>,
    ) -> Result<(), SynthesisError> {
        self.walk(batch, body, |this, verdict, of, transaction| this.outcome(events, verdict, of, transaction))
    }

    /// Emits the failure of a transaction, or its success and its changes.
    fn outcome(
        &mut self,
        events: &mut Vec<Event>,
        verdict: Verdict,
        of: TransactionRef,
        transaction: AnyTransaction<'_>,
    ) -> Result<(), StorageError> {
        let Transaction { sender, terms, action, capacity, .. } = transaction;
        let request = Request::of(sender, &action);
        let paid = self.cursor.detail(&self.record, of, paid_fee).unwrap_or(terms.fee);

        if let Verdict::Failed(failure) = verdict {
            self.failed += 1;
            let charged = self.record.charges_failures.then_some((terms.nonce, paid));
            let of = TransactionRef { action: self.cursor.detail(&self.record, of, failed_action), ..of };
            self.push(events, Some(of), EventData::TransactionFailed { sender, failure, charged, request });
            return Ok(());
        }

        let charge = self.cursor.detail(&self.record, of, entry_charge).unwrap_or_default();
        let fee = paid.saturating_add(charge);
        let applied = EventData::TransactionApplied { sender, nonce: terms.nonce, fee, kind: request.kind };
        self.push(events, Some(of), applied);

        let data = match action {
            AnyAction::Atomic { actions, memo } => return self.atomic(events, of, actions, memo),
            AnyAction::Operation(operation) => return self.operation(events, of, sender, *operation),
            AnyAction::Transfer { recipient, amount, .. } => {
                EventData::Transferred { sender, recipient, amount, memo: request.memo }
            }
            AnyAction::Ballot(Ballot::UpdatePolicy(policy)) => {
                EventData::PolicyApproved { voter: sender, policy, capacity }
            }
            AnyAction::Ballot(Ballot::ApproveValidator { owner, power_max }) => {
                EventData::PowerLimitApproved { voter: sender, owner, power_max }
            }
        };
        self.push(events, Some(of), data);
        Ok(())
    }

    fn atomic(
        &mut self,
        events: &mut Vec<Event>,
        of: TransactionRef,
        actions: Vec<PartyAction>,
        memo: &[u8],
    ) -> Result<(), StorageError> {
        for (index, action) in (0..).zip(actions) {
            let data = event_of(action, memo, || self.cursor.detail(&self.record, of, created_asset));
            let data = data.ok_or_else(|| self.corrupt_record("lacks the number of a new asset"))?;
            self.push(events, Some(TransactionRef { action: Some(index), ..of }), data);
        }
        Ok(())
    }

    fn operation(
        &mut self,
        events: &mut Vec<Event>,
        of: TransactionRef,
        owner: Address,
        operation: Operation,
    ) -> Result<(), StorageError> {
        let implied = match operation {
            Operation::ReserveStake { amount } => Some(EventData::StakeReserved { owner, amount }),
            Operation::ReleaseStake { amount: 0 } | Operation::ReportEquivocation(_) => None,
            Operation::ReleaseStake { amount } => {
                let matures = self.cursor.detail(&self.record, of, maturity_epoch);
                Some(EventData::StakeReleased { owner, amount, matures })
            }
            Operation::RegisterValidator { name } => Some(EventData::ValidatorRegistered { owner, node_name: name }),
            Operation::DeregisterValidator => Some(EventData::ValidatorDeregistered { owner }),
            Operation::ActivateValidator(proof) => {
                Some(EventData::ValidatorActivated { owner, consensus_key: proof.public_key })
            }
            Operation::DeactivateValidator => Some(EventData::ValidatorDeactivated { owner }),
            Operation::RotateConsensusKey(proof) => {
                Some(EventData::ConsensusKeyRotated { owner, consensus_key: proof.public_key })
            }
            Operation::UpdateParameters(parameters) => Some(EventData::ParametersApproved { owner, parameters }),
        };
        if let Some(data) = implied {
            self.push(events, Some(of), data);
        }

        self.effects(events, Moment::With(of.index), Some(Cause { transaction: of, sender: owner }))
    }

    /// Emits the effects of a moment.
    fn effects(&mut self, events: &mut Vec<Event>, moment: Moment, cause: Option<Cause>) -> Result<(), StorageError> {
        use Moment::{AfterTransactions, BeforeTransactions, With};
        while let Some(effect) = self.cursor.effect(&self.record, moment).cloned() {
            let data = match (moment, effect, cause) {
                (With(_), Effect::StakePaidOut { amount }, Some(Cause { sender: owner, .. })) => {
                    EventData::StakePaidOut { owner, amount }
                }
                (With(_), Effect::RegistrationDisplaced { owner }, _) => EventData::ValidatorDeregistered { owner },
                (
                    BeforeTransactions | With(_),
                    Effect::ValidatorJailed { owner, consensus_key, slashed, slashed_reserved },
                    _,
                ) => EventData::ValidatorJailed { owner, consensus_key, slashed, slashed_reserved },
                (BeforeTransactions, Effect::ReportRefused { owner, consensus_key, failure }, _) => {
                    EventData::ReportRefused { owner, consensus_key, failure }
                }
                (AfterTransactions, Effect::ParametersUpdated(parameters), _) => {
                    EventData::ParametersUpdated { parameters }
                }
                (AfterTransactions, Effect::PolicyUpdated(policy), _) => EventData::PolicyUpdated { policy },
                (AfterTransactions, Effect::CapacityUpdated(capacity), _) => EventData::CapacityUpdated { capacity },
                (AfterTransactions, Effect::PowerLimitUpdated { owner, power_max }, _) => {
                    EventData::PowerLimitUpdated { owner, power_max }
                }
                (AfterTransactions, Effect::ProbationFailed { owner }, _) => {
                    self.push(events, None, EventData::ProbationFailed { owner });
                    EventData::ValidatorDeactivated { owner }
                }
                (
                    BeforeTransactions | AfterTransactions,
                    Effect::ValidatorSetChosen { epoch, hash, members, power, waiting, named },
                    _,
                ) => EventData::ValidatorSetChosen { epoch, hash, members, power, waiting, named },
                _ => {
                    return Err(self.corrupt_record(match moment {
                        BeforeTransactions => "contains an effect that cannot precede its transactions",
                        With(_) => "contains an effect that a transaction cannot have",
                        AfterTransactions => "contains an effect that cannot follow its transactions",
                    }));
                }
            };
            self.push(events, cause.map(|cause| cause.transaction), data);
        }
        Ok(())
    }

    fn closing_events(&mut self, events: &mut Vec<Event>) -> Result<(), StorageError> {
        self.effects(events, Moment::AfterTransactions, None)?;
        self.check_verdicts_consumed()?;
        self.check_effects_consumed()?;

        let epoch = self.block.epoch;
        if let Some(boundary) = self.block.boundary {
            self.push(events, None, EventData::EpochEnded { epoch, next_validators: boundary.validators });
        }

        let transactions = self.cursor.receipt;
        let failed = self.failed;
        let skipped_runs = self.record.runs.iter().filter(|(verdict, _)| *verdict == Verdict::Skipped);
        let skipped = skipped_runs.map(|(_, count)| count).sum();
        self.push(events, None, EventData::BlockFinalized { epoch, transactions, failed, skipped });
        Ok(())
    }

    fn check_verdicts_consumed(&self) -> Result<(), StorageError> {
        if self.cursor.run < self.record.runs.len() {
            return Err(self.corrupt_record("counts more transactions than the block orders"));
        }
        Ok(())
    }

    fn check_effects_consumed(&self) -> Result<(), StorageError> {
        if self.cursor.effect < self.record.effects.len() {
            return Err(self.corrupt_record("contains an effect of a transaction that was not applied"));
        }
        Ok(())
    }
}
