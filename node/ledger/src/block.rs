//! Everything that a finalised block does: which of its transactions are included, what they and the block itself change, and who
//! validates next. One place for the node, the simulator and whoever executes blocks again; beneath it lies a [`State`].

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

use bizra_simplex::types::{Digest, Epoch, Height};
use bizra_simplex::{Block, Protocol, Rules, Version};
use bizra_transaction::{Action, TraceId, Transaction, TransactionId, Verify};
use bytes::Bytes;

use crate::accounts::BlockAccounts;
use crate::effect::{self, Effect, Moment};
use crate::execution::{Ground, Skip, Step, StepAction, Verdict, apply};
use crate::payload::Payload;
use crate::receipt::Receipt;
use crate::stored::StorageError;
use crate::validator::{Entries, Money, Notes, RECENT_BLOCKS, Registry, Report, Turn};

/// What execution reads and changes beside validators and sums.
pub trait State {
    /// Where stakes and validators are.
    type Entries: Entries;

    /// Stakes and validators.
    fn entries(&mut self) -> &mut Self::Entries;

    /// Reads the accounts that a block mentions.
    fn load(&mut self, accounts: &mut BlockAccounts) -> Result<(), StorageError>;

    /// Which of these transactions an earlier receipt keeps from being executed in a block of this height. Under rules that charge
    /// failures that can only be a receipt of older ones.
    fn are_known(&mut self, ids: &[TransactionId], height: u64, rules: Rules) -> Result<Vec<bool>, StorageError>;
}

/// Sums that blocks change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sums {
    /// The fee pool, base units.
    pub fees: u64,
    /// Money in stakes, and what was slashed.
    pub money: Money,
    /// Height of the next cut-off.
    pub next_cutoff: u64,
}

/// What a block refers to and does not hold.
pub struct Surroundings<'a> {
    /// Digests of the last blocks, the parent last.
    pub recent: &'a VecDeque<Digest>,
    /// What votes of an epoch are signed with.
    pub domain: &'a dyn Fn(Epoch) -> Digest,
    /// Checks signatures.
    pub verify: Verify<'a>,
}

/// A transaction as a block orders it.
#[derive(Clone, Copy, Debug)]
pub struct Ordered<'a> {
    /// Position of its batch in the block.
    pub batch: u16,
    /// Where its bytes start in the payload of that batch.
    pub offset: u32,
    /// Trace id of its submit.
    pub trace: TraceId,
    /// Its bytes.
    pub bytes: &'a [u8],
}

impl<'a> Ordered<'a> {
    /// The transactions of a finalised block's payloads, in its order.
    pub fn of(payloads: impl Iterator<Item = &'a [u8]>) -> Result<Vec<Self>, StorageError> {
        let mut ordered = Vec::new();
        for (batch, payload) in (0..).zip(payloads) {
            let payload = Payload::parse(payload).map_err(|error| invalid(&error))?;
            ordered.reserve(payload.count());
            let entries = payload.entries();
            ordered.extend(entries.map(|entry| Self {
                batch,
                offset: entry.offset,
                trace: entry.trace,
                bytes: entry.transaction,
            }));
        }
        Ok(ordered)
    }
}

fn invalid(what: &dyn std::fmt::Display) -> StorageError {
    StorageError::Corrupt(format!("a finalized batch contains an invalid payload: {what}"))
}

/// What executing a block has come to. Accounts are still to be written.
#[derive(Debug)]
pub struct Executed {
    /// The accounts it touched.
    pub accounts: BlockAccounts,
    /// True if failed transactions used their nonce and paid their fee.
    pub charges_failures: bool,
    /// Views that were given up between the parent's and the block's own.
    pub skipped_views: u64,
    /// Receipts in the order of execution, each with the place of its transaction among the ordered ones.
    pub receipts: Vec<(Receipt, usize)>,
    /// Places of transactions that left no trace.
    pub skipped: Vec<(usize, TransactionId, Skip)>,
    /// What changed beyond what the transactions say, in the order in which it happened.
    pub effects: Vec<(Moment, Effect)>,
    /// What came of the contradictions that the block reports.
    pub reports: Vec<Report>,
}

/// The version of the rules that a block was made by. Consensus enters no epoch of one that this build does not know (P3).
fn protocol(registry: &Registry, epoch: Epoch) -> Result<Protocol, StorageError> {
    // Only an epoch of version 1 or 2 can last so long that its validators are forgotten.
    let Some(set) = registry.set(epoch.0) else { return Ok(Protocol::V1) };
    let version = Version(set.version);
    Protocol::known(version).ok_or_else(|| {
        StorageError::Failed(format!("epoch {epoch} uses protocol version {version}, which requires a newer node"))
    })
}

/// Executes the block after the last executed one.
pub fn execute<S: State>(
    block: &Block,
    transactions: &[Ordered<'_>],
    sums: &mut Sums,
    registry: &mut Registry,
    state: &mut S,
    surroundings: &Surroundings<'_>,
) -> Result<Executed, StorageError> {
    let height = block.height.0;
    let rules = protocol(registry, block.epoch)?.rules();
    let mut accounts = BlockAccounts::default();
    let steps = plan(transactions, &mut accounts)?;
    let ids: Vec<TransactionId> = transactions.iter().map(|transaction| TransactionId::of(transaction.bytes)).collect();
    let known = state.are_known(&ids, height, rules)?;
    state.load(&mut accounts)?;

    let recent = surroundings.recent;
    let recent_block = |wanted: u64| {
        let below = height.checked_sub(wanted).filter(|below| (1..=RECENT_BLOCKS).contains(below))?;
        recent.get(recent.len().checked_sub(below as usize)?).copied()
    };
    let mut ground = Ground {
        fees: &mut sums.fees,
        money: &mut sums.money,
        registry,
        turn: Turn {
            rules,
            entries: state.entries(),
            height,
            recent_block: &recent_block,
            domain: surroundings.domain,
            verify: surroundings.verify,
            signature_checks: &mut 0,
            notes: &mut Notes::default(),
        },
    };
    ground.registry.note_signal(block, ground.turn.entries)?;
    let skipped_views = ground.registry.note_turns(block, ground.turn.entries)?;
    let (mut effects, mut reports) = (Vec::new(), Vec::new());
    for told in &block.contradictions {
        let Ground { registry, money, turn, .. } = &mut ground;
        let report = registry.take_report(block.epoch.0, told, money, turn)?;
        effects.extend(report.map(|report| (Moment::BeforeTransactions, effect::of_report(report))));
        reports.extend(report);
    }
    let (mut receipts, mut skipped) = (Vec::with_capacity(steps.len()), Vec::new());
    // Where a failure uses no nonce, only this tells the same bytes apart from others.
    let mut executed = HashSet::new();
    for (place, ((step, id), known)) in steps.iter().zip(ids).zip(known).enumerate() {
        let money = *ground.money;
        let verdict = if known || !rules.charges_failures && !executed.insert(id) {
            // As if nobody had looked: others may have had no reason to.
            let used = rules.charges_failures && step.is_used(&accounts);
            Verdict::Skipped(if used { Skip::Used } else { Skip::Known })
        } else {
            apply(step, height, &mut accounts, &mut ground)?
        };
        let failure = match verdict {
            Verdict::Applied => None,
            Verdict::Failed(failure) => Some(failure),
            Verdict::Skipped(reason) => {
                skipped.push((place, id, reason));
                continue;
            }
        };
        let index = receipts.len() as u32;
        if let StepAction::Operation(_, operation) = &step.action {
            let notes = std::mem::take(ground.turn.notes);
            if failure.is_none() {
                let of_operation = effect::of_operation(operation, (money, *ground.money), notes, ground.registry);
                effects.extend(of_operation.into_iter().map(|effect| (Moment::With(index), effect)));
            }
        }
        let trace = transactions.get(place).map(|transaction| transaction.trace).unwrap_or_default();
        receipts.push((Receipt { id, height, index, failure, trace }, place));
    }
    if height == sums.next_cutoff {
        let before = *registry.parameters();
        let waiting = registry.cut_off(height, (block.epoch, rules), state.entries())?;
        let cutoff = effect::of_cutoff(&before, registry, height, waiting);
        effects.extend(cutoff.map(|effect| (Moment::AfterTransactions, effect)));
        sums.next_cutoff = height.saturating_add(registry.parameters().epoch_blocks);
    }
    let charges_failures = rules.charges_failures;
    Ok(Executed { accounts, charges_failures, skipped_views, receipts, skipped, effects, reports })
}

/// What execution needs of the transactions, and the accounts that they touch.
fn plan(transactions: &[Ordered<'_>], accounts: &mut BlockAccounts) -> Result<Vec<Step>, StorageError> {
    let mut steps = Vec::with_capacity(transactions.len());
    for ordered in transactions {
        let Transaction { sender, terms, action, .. } =
            Transaction::decode(ordered.bytes).map_err(|error| invalid(&error))?;
        let slot = accounts.mention(sender);
        let action = match action {
            Action::Transfer { recipient, amount, .. } => {
                StepAction::Transfer { recipient: accounts.mention(recipient), amount }
            }
            Action::Operation(operation) => StepAction::Operation(sender, operation),
        };
        let (nonce, fee, expiry_height) = (terms.nonce, terms.fee, terms.expiry_height);
        steps.push(Step { sender: slot, nonce, fee, expiry_height, action });
    }
    Ok(steps)
}

/// What executing one block brought about. A pure function of the finalised chain: the same on every node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockOutcome {
    /// Height of the block.
    pub height: Height,
    /// Its digest.
    pub hash: Digest,
    /// Digest of its parent.
    pub parent: Digest,
    /// Its time, milliseconds since 1970; informational.
    pub time_milliseconds: u64,
    /// The batches it ordered.
    pub batches: Vec<Digest>,
    /// Receipts in the order of execution; `index` counts up from 0.
    pub receipts: Arc<Vec<Receipt>>,
    /// Transactions that left no trace, in the block's order.
    pub skipped: Vec<Skipped>,
    /// True if failed ones used their nonce and paid their fee.
    pub charges_failures: bool,
    /// Views that were given up between the parent's and the block's own.
    pub skipped_views: u64,
    /// What changed beyond what the transactions say, in the order in which it happened.
    pub effects: Vec<(Moment, Effect)>,
    /// What came of the contradictions that it reports, before its transactions; in its order.
    pub reports: Vec<Report>,
}

/// A transaction that a block orders and that left no trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Skipped {
    /// Its place among the transactions that the block orders.
    pub position: u32,
    /// Its id.
    pub id: TransactionId,
    /// Why.
    pub reason: Skip,
    /// Trace id of its submit.
    pub trace: TraceId,
    /// Its bytes: it may still be included.
    pub bytes: Bytes,
}
