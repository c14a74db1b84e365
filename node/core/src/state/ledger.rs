//! Executes finalized blocks in height order, exactly once: the executed height is written atomically with the block's
//! effects.
//!
//! [`bizra_simplex::schedule`] defines the terms *cut-off* and *era*.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bizra_chain::Batch;
use bizra_ledger::{
    Allowances, BlockAccounts, BlockEnvironment, BlockOutcome, Executed, Moment, Ordered, RECEIPT_BLOCKS,
    RECENT_BLOCKS, Receipt, Registry, Report, Skip, Skipped, Sums, ValidatorSetRecord,
};
use bizra_proto::capacity::Capacity;
use bizra_proto::ceremony::Genesis;
use bizra_proto::parameters::Parameters;
use bizra_proto::policy::Policy;
use bizra_simplex::block::{Block, CHECKPOINT_INTERVAL};
use bizra_simplex::types::{Digest, Height};
use bizra_simplex::{Checkpoint, Rules};
use bizra_transaction::{ChainId, TransactionId};

use super::accounts::{self, Unwritten};
use super::checkpoint::{BlockSummary, checkpoint_key, decode_checkpoint, summary_key};
use super::history::{Change, Value, encode_log, log_key};
use super::legacy::failures;
use super::metrics::LedgerMetrics;
use super::record::{STATE_KEY, State, TransactionRecord, superseded_key, totals_key};
use super::restart::LedgerRestart;
use super::sealing::{BlockChanges, Sealer};
use super::state_entries::StateEntries;
use super::{genesis, sealing};
use crate::storage::{Database, Family, Slice, StorageError, Writes};

/// The ledger could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum LedgerError {
    /// Reading or writing failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The genesis does not pass `Genesis::check`.
    #[error("cannot initialize the ledger from the genesis: {0}")]
    Genesis(String),
    /// The database belongs to another chain.
    #[error(
        "the database holds the ledger of chain {found} with supply {found_supply}, but the genesis is for \
         chain {wanted} with supply {supply}"
    )]
    AnotherChain {
        /// Chain of the database.
        found: ChainId,
        /// Supply of the database.
        found_supply: u64,
        /// Chain of the genesis.
        wanted: ChainId,
        /// Supply of the genesis.
        supply: u64,
    },
}

/// Maximum number of checkpoints kept in memory. It exceeds the number that one write can include.
const CACHED_CHECKPOINTS_MAX: usize = 64;

/// The ledger's state and the only writer of its families.
pub struct Ledger {
    pub(super) database: Database,
    metrics: LedgerMetrics,
    genesis_hash: Digest,
    pub(super) unwritten: Unwritten,
    pub(super) entries: StateEntries,
    pub(super) state: State,
    pub(super) registry: Registry,
    /// The restarts of the chain, in order.
    pub(super) restarts: Arc<Vec<LedgerRestart>>,
    sealer: Sealer,
    /// True if a transaction failed under an older protocol version recently enough that its receipt still blocks it.
    /// The database is checked only at startup, because later it may lack the latest blocks.
    old_failures: bool,
    /// Digests of the most recent blocks, oldest first.
    pub(super) recent: VecDeque<Digest>,
    checkpoints: BTreeMap<u64, Checkpoint>,
}

/// The result of applying the ledger's rules to a block.
struct Execution {
    executed: Executed,
    /// The totals after the block.
    sums: Sums,
    /// See [`BlockState::receipts`].
    earlier_receipts: Vec<Option<Slice>>,
}

/// The state that the executing block reads, other than validators and totals.
struct BlockState<'a> {
    entries: &'a mut StateEntries,
    database: &'a Database,
    unwritten: &'a Unwritten,
    old_failures: bool,
    /// Stored receipts of the block's transactions, in block order. Empty if they are not needed.
    receipts: Vec<Option<Slice>>,
}

impl bizra_ledger::State for BlockState<'_> {
    type Entries = StateEntries;

    fn entries(&mut self) -> &mut StateEntries {
        self.entries
    }

    fn load(&mut self, accounts: &mut BlockAccounts) -> Result<(), StorageError> {
        accounts::load(accounts, self.unwritten, self.database)
    }

    fn count_accounts(&mut self) -> Result<u64, StorageError> {
        accounts::count(self.unwritten, self.database)
    }

    fn are_known(&mut self, ids: &[TransactionId], height: u64, rules: Rules) -> Result<Vec<bool>, StorageError> {
        if rules.legacy.failures_are_free || self.old_failures {
            self.receipts = self.database.get_many(Family::Transactions, ids.iter().map(|id| id.0.as_slice()))?;
        }

        // Every other transaction with a receipt has consumed its nonce.
        let blocks_reexecution = |place: usize| {
            let receipt = self.receipts.get(place).and_then(Option::as_ref);
            receipt.is_some_and(|receipt| blocks_reexecution(receipt, height))
        };
        Ok((0..).zip(ids).map(|(place, id)| self.unwritten.has_executed(id) || blocks_reexecution(place)).collect())
    }
}

impl Ledger {
    /// Opens the ledger. On a new database, writes the genesis state durably before returning. The genesis hash
    /// identifies the chain, as it does in votes.
    pub fn open(
        database: Database,
        genesis: &Genesis,
        policy: Policy,
        genesis_hash: Digest,
        metrics: LedgerMetrics,
    ) -> Result<Self, LedgerError> {
        let (state, registry) = match database.get(Family::Ledger, STATE_KEY)? {
            Some(bytes) => {
                let state = genesis::existing_state(&bytes, genesis)?;
                (state, Registry::load(&genesis.parameters, super::state_entries::for_registry(&database)?)?)
            }
            None => genesis::write(&database, genesis, policy, genesis_hash)?,
        };

        metrics.executed_height.set(state.executed.cast_signed());
        failures::index(&database, state.executed)?;
        let sealer = sealing::recover(&database, state.executed)?;
        let recent = sealing::recent_blocks(&database, state.executed)?;

        Ok(Self {
            old_failures: failures::remain(&database, state.executed)?,
            entries: StateEntries::new(database.clone()),
            database,
            metrics,
            genesis_hash,
            unwritten: Unwritten::default(),
            state,
            registry,
            restarts: Arc::default(),
            sealer,
            recent,
            checkpoints: BTreeMap::new(),
        })
    }

    /// Height of the last executed block; 0 after the genesis.
    pub fn executed(&self) -> Height {
        Height(self.state.executed)
    }

    /// The commitment at an executed checkpoint height, even if it is not committed yet. Returns `None` for other
    /// heights, heights above the executed one, and pruned heights. The genesis commitment is zero because the genesis
    /// file defines that state.
    pub fn checkpoint(&self, height: u64) -> Result<Option<Checkpoint>, StorageError> {
        if let Some(checkpoint) = self.checkpoints.get(&height) {
            return Ok(Some(*checkpoint));
        }
        let value = self.database.get(Family::Ledger, &checkpoint_key(height))?;
        value.map(|bytes| decode_checkpoint(height, &bytes)).transpose()
    }

    /// The sealer, which needs the changes that [`Self::execute_unsealed`] returns.
    pub fn sealer(&self) -> &Sealer {
        &self.sealer
    }

    /// Commitment to the state after the executed block, also between checkpoints. The sealer must have all blocks.
    pub fn state_commitment(&self) -> Digest {
        sealing::commitment(&self.sealer.lattice(), &self.state, &self.recent)
    }

    /// The validator set that the state at a cut-off height chose for the next epoch, or the genesis set at height 0.
    /// Returns `None` for other heights, heights above the executed one, and heights older than the unbonding period.
    pub fn validators_at_cutoff(&self, height: u64) -> Option<Arc<ValidatorSetRecord>> {
        self.registry.set_at_cutoff(height).cloned()
    }

    /// The set of an epoch, if its cut-off is executed and it is within the unbonding period.
    pub fn validators_of_epoch(&self, epoch: u64) -> Option<Arc<ValidatorSetRecord>> {
        self.registry.set(epoch).cloned()
    }

    /// Voting power in the latest computed set that has signaled this protocol version or a higher one (P1).
    pub fn power_signalling(&self, version: u32) -> u64 {
        self.registry.power_signalling(version)
    }

    /// The policy in force.
    pub fn policy(&self) -> Policy {
        self.registry.policy()
    }

    /// The owners' allowances.
    pub fn allowances(&self) -> &Allowances {
        self.registry.allowances()
    }

    /// The validator set that the last cut-off, restart or genesis determined.
    pub fn latest_validators(&self) -> Result<&Arc<ValidatorSetRecord>, StorageError> {
        self.registry.latest()
    }

    /// The capacity in force.
    pub fn capacity(&self) -> Capacity {
        self.registry.capacity()
    }

    /// True if a block of this epoch must not report this consensus key any more (V7).
    pub fn is_reported(&self, key: [u8; 32], epoch: u64) -> Result<bool, StorageError> {
        bizra_ledger::is_reported(&self.entries, key, epoch)
    }

    /// The first scheduled cut-off that is not executed yet.
    pub fn next_cutoff(&self) -> u64 {
        self.state.next_cutoff
    }

    /// The parameters in force after the executed block.
    pub fn parameters(&self) -> &Parameters {
        self.registry.parameters()
    }

    /// Executes the block after the last executed one. `batches` are the verified bodies of `block.batches`, in the
    /// same order. All effects go into `writes`, which may also hold the effects of earlier blocks, and the caller
    /// commits them. The caller must stop after any error or failed commit, because the in-memory ledger may be ahead
    /// of the one on disk.
    pub fn execute(
        &mut self,
        block: &Block,
        batches: &[Batch],
        writes: &mut Writes<'_>,
    ) -> Result<BlockOutcome, StorageError> {
        let (outcome, changes) = self.execute_unsealed(block, batches, writes)?;
        self.seal(changes, writes).map(|()| outcome)
    }

    /// Passes a block's changes to the sealer on this thread.
    pub fn seal(&mut self, changes: BlockChanges, writes: &mut Writes<'_>) -> Result<(), StorageError> {
        if let Some(checkpoint) = self.sealer.add(changes, writes)? {
            self.checkpoints.insert(checkpoint.height.0, checkpoint);
            if self.checkpoints.len() > CACHED_CHECKPOINTS_MAX {
                self.checkpoints.pop_first();
            }
        }
        Ok(())
    }

    /// Like [`Self::execute`], but the caller passes the changes to the sealer. If `writes` includes the deferred
    /// effects afterward, it must do so before the commit.
    pub fn execute_unsealed(
        &mut self,
        block: &Block,
        batches: &[Batch],
        writes: &mut Writes<'_>,
    ) -> Result<(BlockOutcome, BlockChanges), StorageError> {
        let _timer = self.metrics.execution_seconds.start_timer();
        let height = block.height.0;
        self.check_is_next(block, batches)?;

        self.clear_committed()?;
        let restarted = self.begin_restarted(block)?;
        let transactions = Ordered::of(batches)?;
        let Execution { mut executed, sums, earlier_receipts } = self.run(block, &transactions)?;
        executed.effects.splice(0..0, restarted.map(|effect| (Moment::BeforeTransactions, effect)));
        for Report { owner, failure, .. } in &executed.reports {
            tracing::warn!(height, %owner, ?failure, "a block reports a validator for equivocation");
        }

        let receipts = self.write_receipts(&executed, &transactions, &earlier_receipts, height, writes)?;
        if height == self.state.next_cutoff && executed.charges_failures {
            failures::mark_cutoff(writes, height)?;
        }
        let changes = self.write_changes(&executed.accounts, height, writes)?;

        let hash = block.digest();
        let summary = BlockSummary::of(hash, &receipts);
        let leaf = BlockSummary::leaf(height, summary.transactions_root, summary.receipts_root);
        let state = State {
            executed: height,
            transactions: self.state.transactions.saturating_add(receipts.len() as u64),
            fees: sums.fees,
            money: sums.money,
            next_cutoff: sums.next_cutoff,
            ..self.state
        };
        self.advance(block, state, &summary, writes)?;
        let checkpoint = height.is_multiple_of(CHECKPOINT_INTERVAL).then(|| (state, self.recent.clone()));

        let skipped = with_bytes(executed.skipped, &transactions, batches);
        self.observe(&receipts, skipped.len(), executed.account_count);
        let outcome = BlockOutcome {
            height: block.height,
            hash,
            parent: block.parent,
            time_milliseconds: block.time_milliseconds,
            batches: block.batches.clone(),
            receipts: Arc::new(receipts),
            skipped,
            charges_failures: executed.charges_failures,
            skipped_views: executed.skipped_views,
            effects: executed.effects,
            reports: executed.reports,
        };
        Ok((outcome, BlockChanges { changes, leaf, checkpoint }))
    }

    /// Fails unless the block follows the executed one and has all its batches.
    fn check_is_next(&self, block: &Block, batches: &[Batch]) -> Result<(), StorageError> {
        let follows = Some(self.executed()) == block.height.previous();
        if follows && batches.len() == block.batches.len() {
            return Ok(());
        }
        Err(StorageError::Corrupt(format!(
            "block {} with {} of {} batches cannot follow executed block {}",
            block.height.0,
            batches.len(),
            block.batches.len(),
            self.state.executed,
        )))
    }

    /// Applies the ledger's rules to a block. This changes the registry and the entries in memory, and writes nothing.
    fn run(&mut self, block: &Block, transactions: &[Ordered<'_>]) -> Result<Execution, StorageError> {
        let mut sums = Sums { fees: self.state.fees, money: self.state.money, next_cutoff: self.state.next_cutoff };
        let restarts = Arc::clone(&self.restarts);
        let genesis_hash = self.genesis_hash;
        let environment = BlockEnvironment {
            recent: &self.recent,
            domain: &|epoch| Self::domain(&restarts, genesis_hash, epoch),
            verify: &bizra_transaction::verify,
        };
        let mut context = BlockState {
            entries: &mut self.entries,
            database: &self.database,
            unwritten: &self.unwritten,
            old_failures: self.old_failures,
            receipts: Vec::new(),
        };

        let executed =
            bizra_ledger::execute(block, transactions, &mut sums, &mut self.registry, &mut context, &environment)?;
        Ok(Execution { executed, sums, earlier_receipts: context.receipts })
    }

    /// Writes a block's receipts, and returns them in execution order.
    fn write_receipts(
        &mut self,
        executed: &Executed,
        transactions: &[Ordered<'_>],
        earlier_receipts: &[Option<Slice>],
        height: u64,
        writes: &mut Writes<'_>,
    ) -> Result<Vec<Receipt>, StorageError> {
        let mut receipts = Vec::with_capacity(executed.receipts.len());
        for &(receipt, place) in &executed.receipts {
            if let Some(Some(earlier)) = earlier_receipts.get(place) {
                // A snapshot at an earlier cut-off may still need the replaced receipt.
                writes.put(Family::Ledger, &superseded_key(height, &receipt.id), earlier)?;
            }

            let Some(Ordered { batch, offset, bytes, .. }) = transactions.get(place).copied() else { continue };
            let record = TransactionRecord { receipt, batch, offset, length: bytes.len() as u16 };
            writes.put(Family::Transactions, &receipt.id.0, &record.encode())?;

            // Under these rules a failure uses no nonce, so only its receipt prevents another execution.
            if !executed.charges_failures {
                self.unwritten.add_executed(receipt.id);
                if receipt.failure.is_some() {
                    failures::note(writes, &record)?;
                    self.old_failures = true;
                }
            }
            receipts.push(receipt);
        }
        Ok(receipts)
    }

    /// Writes a block's changed accounts and entries, and its change log. Returns each change with its new value.
    fn write_changes(
        &mut self,
        accounts: &BlockAccounts,
        height: u64,
        writes: &mut Writes<'_>,
    ) -> Result<Vec<(Change, Value)>, StorageError> {
        let mut changes = Vec::with_capacity(accounts.touched().len());
        accounts::write(accounts, writes, height, &mut changes)?;
        self.entries.write(writes, height, &mut changes)?;
        writes.put(Family::Ledger, &log_key(height), &encode_log(changes.iter().map(|(change, _)| change)))?;
        accounts::remember(accounts, &mut self.unwritten);
        Ok(changes)
    }

    /// Makes `block` the executed block, and writes its summary and the totals after it.
    fn advance(
        &mut self,
        block: &Block,
        state: State,
        summary: &BlockSummary,
        writes: &mut Writes<'_>,
    ) -> Result<(), StorageError> {
        let height = block.height.0;
        self.recent.push_back(summary.hash);
        if self.recent.len() > RECENT_BLOCKS as usize {
            self.recent.pop_front();
        }

        writes.put(Family::Ledger, STATE_KEY, &state.encode())?;
        failures::mark_indexed(writes, height)?;
        writes.put(Family::Ledger, &summary_key(height), &summary.encode())?;
        let is_cutoff = self.registry.set_at_cutoff(height).is_some();
        if is_cutoff {
            writes.put(Family::Ledger, &totals_key(height), &state.encode())?;
        }
        self.state = state;

        // The effects of an epoch's last block are not deferred. The light client link to the next epoch is written
        // with them. Startup also needs the validators of the last finalized block, and those that a restart names are
        // known only after this block is executed. A snapshot reads its cut-off from the database.
        let ends_epoch = block.boundary.is_some() || self.restarts.iter().any(|restart| restart.height == height);
        if is_cutoff || ends_epoch {
            writes.include_deferred();
        }
        Ok(())
    }

    /// Clears the unwritten effects once they are committed.
    fn clear_committed(&mut self) -> Result<(), StorageError> {
        let written = self.database.get(Family::Ledger, STATE_KEY)?.map(|bytes| State::decode(&bytes)).transpose()?;
        if written == Some(self.state) {
            self.unwritten.clear();
            self.entries.clear();
        }
        Ok(())
    }

    fn observe(&self, receipts: &[Receipt], skipped: usize, account_count: Option<u64>) {
        self.metrics.executed_height.set(self.state.executed.cast_signed());
        self.metrics.skipped.inc_by(skipped as u64);

        let mut applied = 0;
        for receipt in receipts {
            match receipt.failure {
                Some(failure) => self.metrics.count_receipt(Some(failure), 1),
                None => applied += 1,
            }
        }
        self.metrics.count_receipt(None, applied);

        self.metrics.accounts.set(account_count.unwrap_or_default().cast_signed());
        self.metrics.accounts_max.set(self.capacity().entries_max.get().try_into().unwrap_or(i64::MAX));
    }
}

/// Adds to each skipped transaction its bytes, which share the memory of its batch.
fn with_bytes(
    skipped: Vec<(usize, TransactionId, Skip)>,
    transactions: &[Ordered<'_>],
    batches: &[Batch],
) -> Vec<Skipped> {
    let skipped = skipped.into_iter().filter_map(|(place, id, reason)| {
        let Ordered { batch, offset, trace, bytes, .. } = *transactions.get(place)?;
        let payload = &batches.get(usize::from(batch))?.payload;
        let start = offset as usize;
        let bytes = payload.slice(start..start + bytes.len());
        Some(Skipped { position: place as u32, id, reason, trace, bytes })
    });
    skipped.collect()
}

/// True if an earlier receipt prevents a transaction from being executed again at this height. A receipt that is not
/// from an earlier height belongs to a turn that a power loss rolled back. It can remain if the disk loses synced data.
fn blocks_reexecution(record: &[u8], height: u64) -> bool {
    TransactionRecord::height(record).is_ok_and(|executed| executed < height && height - executed <= RECEIPT_BLOCKS)
}

#[cfg(test)]
#[path = "ledger_tests.rs"]
mod tests;
