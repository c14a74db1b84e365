//! Executes a finalized block: decides which transactions are included, applies their changes and the block's own, and
//! computes the next validator set. The node, the simulator and block replay share this code; each supplies its own
//! [`State`].

use std::collections::VecDeque;
use std::sync::Arc;

use bizra_chain::Batch;
use bizra_simplex::block::CHECKPOINT_INTERVAL;
use bizra_simplex::planted::{Bug, planted};
use bizra_simplex::types::{Digest, Epoch, Height, ValidatorIndex};
use bizra_simplex::{Block, Protocol, Rules, Version};
use bizra_transaction::{AnyAction, AnyTransaction, Terms, TraceId, Transaction, TransactionId, Verify};
use bytes::Bytes;

use crate::accounts::BlockAccounts;
use crate::effect::{self, Effect, Moment, VotedValues};
use crate::execution::{ExecutionContext, Skip, Step, StepAction, Verdict, apply};
use crate::payload::Payload;
use crate::receipt::Receipt;
use crate::stored::StorageError;
use crate::validator::{
    Entries, OperationContext, ProofChecks, RECENT_BLOCKS, Registry, Report, SideEffects, StakeTotals,
};
use crate::{account_limit, atomic, legacy};

/// The storage that execution reads and changes, apart from the registry and the totals.
pub trait State {
    /// The storage type for stakes and validators.
    type Entries: Entries;

    /// Stakes and validators.
    fn entries(&mut self) -> &mut Self::Entries;

    /// Reads the accounts that a block mentions.
    fn load(&mut self, accounts: &mut BlockAccounts) -> Result<(), StorageError>;

    /// Counts all accounts as of the previous block. It is called for at most one block of a chain.
    fn count_accounts(&mut self) -> Result<u64, StorageError>;

    /// Returns, for each transaction, whether an earlier receipt prevents its execution at this height. Under rules
    /// that charge for failures, only a receipt written under older rules can do so.
    fn are_known(&mut self, ids: &[TransactionId], height: u64, rules: Rules) -> Result<Vec<bool>, StorageError>;
}

/// Ledger-wide totals that blocks change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sums {
    /// The fee pool, base units.
    pub fees: u64,
    /// Staked and slashed funds.
    pub money: StakeTotals,
    /// Height of the next scheduled cut-off.
    pub next_cutoff: u64,
}

/// Context that a block refers to but does not contain.
pub struct BlockEnvironment<'a> {
    /// Digests of the most recent blocks, ending with the parent.
    pub recent: &'a VecDeque<Digest>,
    /// Returns the signing domain for the votes of an epoch.
    pub domain: &'a dyn Fn(Epoch) -> Digest,
    /// Checks signatures.
    pub verify: Verify<'a>,
}

impl BlockEnvironment<'_> {
    /// Returns the digest of the block at `wanted`, if it is at most [`RECENT_BLOCKS`] below the block at `height`.
    fn recent_block(&self, height: u64, wanted: u64) -> Option<Digest> {
        let depth = height.checked_sub(wanted).filter(|depth| (1..=RECENT_BLOCKS).contains(depth))?;
        let index = self.recent.len().checked_sub(depth as usize)?;
        self.recent.get(index).copied()
    }
}

/// The validator that has signed a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin {
    /// The batch's epoch.
    pub epoch: Epoch,
    /// The validator's index in that epoch.
    pub index: ValidatorIndex,
}

impl Origin {
    /// The origin of a batch.
    pub fn of(batch: &Batch) -> Self {
        Self { epoch: batch.epoch, index: batch.origin }
    }
}

/// A transaction at its position in a block.
#[derive(Clone, Copy, Debug)]
pub struct Ordered<'a> {
    /// Position of its batch in the block.
    pub batch: u16,
    /// The origin of that batch.
    pub origin: Origin,
    /// Offset of the transaction in the batch's payload.
    pub offset: u32,
    /// Trace ID under which it was submitted.
    pub trace: TraceId,
    /// The encoded transaction.
    pub bytes: &'a [u8],
}

impl<'a> Ordered<'a> {
    /// Lists the transactions in a finalized block's batches, in block order.
    pub fn of(batches: &'a [Batch]) -> Result<Vec<Self>, StorageError> {
        let mut ordered = Vec::new();
        for (position, batch) in (0..).zip(batches) {
            let payload = Payload::parse(&batch.payload).map_err(|error| invalid(&error))?;
            ordered.reserve(payload.count());
            let entries = payload.entries();
            ordered.extend(entries.map(|entry| Self {
                batch: position,
                origin: Origin::of(batch),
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

/// The result of executing a block. The caller must still write the accounts.
#[derive(Debug)]
pub struct Executed {
    /// The accounts it touched.
    pub accounts: BlockAccounts,
    /// The number of accounts in the ledger after the block, under rules that limit it.
    pub account_count: Option<u64>,
    /// True if failed transactions used their nonce and paid their fee.
    pub charges_failures: bool,
    /// Number of views skipped between the parent's view and the block's.
    pub skipped_views: u64,
    /// Receipts in execution order, each with its transaction's index among the ordered transactions.
    pub receipts: Vec<(Receipt, usize)>,
    /// Index, ID and reason of each skipped transaction.
    pub skipped: Vec<(usize, TransactionId, Skip)>,
    /// Changes that the transactions do not imply, in the order in which they happened.
    pub effects: Vec<(Moment, Effect)>,
    /// Outcomes of the equivocations that the block reports.
    pub reports: Vec<Report>,
}

/// Returns the protocol version of an epoch. Consensus never enters an epoch whose version this build does not support
/// (P3).
fn protocol(registry: &Registry, epoch: Epoch) -> Result<Protocol, StorageError> {
    // Only an epoch of version 1 or 2 can last long enough for its validator set to be pruned.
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
    environment: &BlockEnvironment<'_>,
) -> Result<Executed, StorageError> {
    let height = block.height.0;
    let rules = protocol(registry, block.epoch)?.rules();

    let mut accounts = BlockAccounts::with_capacity(2 * transactions.len());
    let steps = plan(transactions, &mut accounts, state.entries())?;
    let ids: Vec<TransactionId> = transactions.iter().map(|transaction| TransactionId::of(transaction.bytes)).collect();
    let mut known = state.are_known(&ids, height, rules)?;
    if rules.legacy.failures_are_free {
        legacy::transactions::mark_copies(&ids, &mut known);
    }
    state.load(&mut accounts)?;
    let accounts_before = if rules.legacy.lacks_account_limit { None } else { Some(account_limit::read_count(state)?) };

    let recent_block = |wanted: u64| environment.recent_block(height, wanted);
    let mut context = ExecutionContext {
        fees: &mut sums.fees,
        money: &mut sums.money,
        registry,
        accounts_before,
        effects: Vec::new(),
        turn: OperationContext {
            rules,
            entries: state.entries(),
            height,
            recent_block: &recent_block,
            domain: environment.domain,
            verify: environment.verify,
            proof_checks: &mut ProofChecks::default(),
            notes: &mut SideEffects::default(),
        },
    };

    context.registry.note_signal(block, context.turn.entries)?;
    let skipped_views = context.registry.note_turns(block, context.turn.entries)?;
    let mut executed = Executed {
        accounts,
        account_count: None,
        charges_failures: !rules.legacy.failures_are_free,
        skipped_views,
        receipts: Vec::with_capacity(steps.len()),
        skipped: Vec::new(),
        effects: Vec::new(),
        reports: Vec::new(),
    };
    executed.apply_reports(block, &mut context)?;
    let allowances_before = context.registry.allowances.clone();
    executed.apply_transactions(transactions, &steps, ids, known, &mut context)?;
    if !rules.legacy.lacks_allowances {
        executed.settle_allowances(transactions, &steps, &mut context);
    }
    if context.registry.allowances != allowances_before {
        context.registry.allowances.write(context.turn.entries)?;
    }

    executed.account_count = context.account_count(&executed.accounts);
    if let Some(count) = executed.account_count
        && executed.accounts.growth() != 0
    {
        account_limit::write_count(state.entries(), count)?;
    }

    let before = VotedValues::of(registry);
    let cutoff = if height == sums.next_cutoff {
        sums.next_cutoff = height.saturating_add(registry.parameters().epoch_blocks);
        Some(registry.cut_off(height, block.epoch, rules, state.entries())?)
    } else {
        registry.cut_off_early(height, block.epoch, rules, state.entries())?
    };
    if let Some(cutoff) = cutoff {
        let effects = effect::of_cutoff(before, registry, height, cutoff);
        executed.effects.extend(effects.map(|effect| (Moment::AfterTransactions, effect)));
    }
    Ok(executed)
}

impl Executed {
    /// Executes the equivocation reports of the block itself.
    fn apply_reports<E: Entries>(
        &mut self,
        block: &Block,
        context: &mut ExecutionContext<'_, E>,
    ) -> Result<(), StorageError> {
        let ExecutionContext { registry, money, turn, .. } = context;
        for equivocation in &block.equivocations {
            if let Some(report) = registry.take_report(block.epoch.0, equivocation, money, turn)? {
                self.effects.push((Moment::BeforeTransactions, effect::of_report(report)));
                self.reports.push(report);
            }
        }
        Ok(())
    }

    /// Applies or skips each transaction. `steps`, `ids` and `known` have one element for each of `transactions`.
    fn apply_transactions<E: Entries>(
        &mut self,
        transactions: &[Ordered<'_>],
        steps: &[Step],
        ids: Vec<TransactionId>,
        known: Vec<bool>,
        context: &mut ExecutionContext<'_, E>,
    ) -> Result<(), StorageError> {
        let height = context.turn.height;
        let apply = if context.turn.rules.legacy.failures_are_free { legacy::transactions::apply } else { apply };

        for (position, ((step, id), is_known)) in steps.iter().zip(ids).zip(known).enumerate() {
            let totals_before = *context.money;
            let verdict = if is_known {
                Verdict::Skipped(legacy::transactions::skip_known(step, &self.accounts, context))
            } else {
                apply(step, height, &mut self.accounts, context)?
            };

            let failure = match verdict {
                Verdict::Applied => None,
                Verdict::Failed(failure) => Some(failure),
                Verdict::Skipped(reason) => {
                    self.skipped.push((position, id, reason));
                    continue;
                }
            };

            let index = self.receipts.len() as u32;
            let failed_action = match context.effects[..] {
                [.., Effect::ActionFailed { action }] => Some(action),
                _ => None,
            };
            self.effects.extend(context.effects.drain(..).map(|effect| (Moment::With(index), effect)));

            if let StepAction::Operation(_, operation) = &step.action {
                // The notes are taken after a failure too, so that the next operation starts without any.
                let notes = std::mem::take(context.turn.notes);
                if failure.is_none() {
                    let effects =
                        effect::of_operation(operation, totals_before, *context.money, notes, context.registry);
                    self.effects.extend(effects.into_iter().map(|effect| (Moment::With(index), effect)));
                }
            }

            let trace = transactions.get(position).map_or_default(|transaction| transaction.trace);
            self.receipts.push((Receipt { id, height, index, failure, failed_action, trace }, position));
        }
        Ok(())
    }

    /// D8: charges each skipped transaction to its origin's owner, and then restores the allowances.
    fn settle_allowances<E>(
        &self,
        transactions: &[Ordered<'_>],
        steps: &[Step],
        context: &mut ExecutionContext<'_, E>,
    ) {
        for (position, ..) in &self.skipped {
            let Origin { epoch, index } = transactions[*position].origin;
            // Test ledgers may have no validators.
            if let Some(owner) = context.registry.owner_of(epoch.0, index.0) {
                context.registry.allowances.charge_skipped(owner);
            }
        }

        let parties_of = |step: &Step| if planted(Bug::PartiesNotRefunded) { 1 } else { step.parties() };
        let parties: u64 = self.receipts.iter().map(|(_, position)| parties_of(&steps[*position])).sum();
        let is_checkpoint = context.turn.height.is_multiple_of(CHECKPOINT_INTERVAL);
        context.registry.allowances.restore(parties + u64::from(is_checkpoint));
    }
}

/// Decodes the transactions into execution steps, and announces the accounts and entries that they touch.
fn plan(
    transactions: &[Ordered<'_>],
    accounts: &mut BlockAccounts,
    entries: &mut impl Entries,
) -> Result<Vec<Step>, StorageError> {
    let mut mentions = atomic::Mentions::default();
    let mut steps = Vec::with_capacity(transactions.len());
    for ordered in transactions {
        let Transaction { sender, terms, action, capacity, envelope, .. } =
            AnyTransaction::decode_any(ordered.bytes).map_err(|error| invalid(&error))?;
        let slot = accounts.mention(sender);
        let action = match action {
            AnyAction::Transfer { recipient, amount, .. } => {
                StepAction::Transfer { recipient: accounts.mention(recipient), amount }
            }
            AnyAction::Operation(operation) => StepAction::Operation(sender, operation),
            AnyAction::Ballot(ballot) => StepAction::Ballot(sender, Box::new((ballot, capacity))),
            AnyAction::Atomic { actions, .. } => {
                atomic::mention(&actions, accounts, &mut mentions);
                StepAction::Atomic(sender, actions)
            }
        };
        let Terms { nonce, fee, expiry_height, .. } = terms;
        let step = Step { sender: slot, nonce, fee, expiry_height, action, envelope };

        if let Some(link) = step.tag() {
            accounts.mention(link.account);
            mentions.tagged_accounts.insert(link.account);
        }
        steps.push(step);
    }

    entries.prefetch(&mentions.into_keys())?;
    Ok(steps)
}

/// The outcome of executing one block. It is a pure function of the finalized chain, so it is the same on every node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockOutcome {
    /// Height of the block.
    pub height: Height,
    /// Its digest.
    pub hash: Digest,
    /// Digest of its parent.
    pub parent: Digest,
    /// Block time, in milliseconds since the Unix epoch; informational.
    pub time_milliseconds: u64,
    /// The batches it ordered.
    pub batches: Vec<Digest>,
    /// Receipts in the order of execution; `index` counts up from 0.
    pub receipts: Arc<Vec<Receipt>>,
    /// Skipped transactions, in block order.
    pub skipped: Vec<Skipped>,
    /// True if failed transactions consumed their nonce and paid their fee.
    pub charges_failures: bool,
    /// Number of views skipped between the parent's view and the block's.
    pub skipped_views: u64,
    /// Changes that the transactions do not imply, in the order in which they happened.
    pub effects: Vec<(Moment, Effect)>,
    /// Outcomes of the equivocation reports, in block order. Reports are processed before transactions.
    pub reports: Vec<Report>,
}

/// A transaction that a block ordered but skipped without effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Skipped {
    /// Index among the transactions that the block orders.
    pub position: u32,
    /// Transaction ID.
    pub id: TransactionId,
    /// Why it was skipped.
    pub reason: Skip,
    /// Trace ID under which it was submitted.
    pub trace: TraceId,
    /// The encoded transaction, kept because a later block may still include it.
    pub bytes: Bytes,
}
