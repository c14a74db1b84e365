//! The executor thread applies finalized blocks to the ledger and publishes their receipts, so that votes do not wait
//! for it (ADR 0068). It passes each block's changes to the sealer thread.
//!
//! A few blocks are sealed on this thread instead, because their effects must not be readable before they are written:
//! a cut-off, and the last block of an epoch.

use std::sync::Arc;

use bizra_chain::{Batch, BlockResult};
use bizra_driver::{DiskError, Executable, Input, Owner};
use bizra_ledger::{ALLOWANCE_MAX, Member, ValidatorSetRecord};
use bizra_proto::capacity::Capacity;
use bizra_proto::policy::Policy;
use bizra_simplex::block::CHECKPOINT_INTERVAL;
use bizra_simplex::types::{Digest, Height};
use bizra_simplex::{Block, Version};
use parking_lot::Mutex;
use tokio::sync::mpsc::UnboundedSender;

use super::disk::disk_error;
use super::metrics::ConsensusMetrics;
use super::runtime::ConsensusError;
use super::stage::{Failure, Stage};
use crate::chain_store::ChainStore;
use crate::mempool::{OwnExecution, TransactionPool};
use crate::snapshot::SnapshotMaker;
use crate::state::{BlockChanges, BlockOutcome, RecentOutcomes, RestartError};
use crate::storage::FrozenEffects;

/// Called with every executed block, in height order, after its effects are readable.
pub type ExecutedBlocks = Box<dyn FnMut(Arc<BlockOutcome>) + Send>;

/// What the driver needs from the ledger and cannot read from the database.
#[derive(Clone, Default)]
pub(super) struct LedgerSummary {
    pub(super) policy: Policy,
    pub(super) capacity: Capacity,
    /// Voting power in the latest computed set that signals a version that this node does not support (P1).
    pub(super) newer_power: u64,
    /// The owners whose allowance is negative (D8).
    pub(super) overdrawn: Vec<Owner>,
    /// The validators that the last restart names, once the block before it is executed (E6).
    pub(super) restarted: Option<Arc<ValidatorSetRecord>>,
}

/// The summary after the last executed block.
pub(super) type SharedSummary = Arc<Mutex<LedgerSummary>>;

/// Dependencies of the executor.
pub(super) struct ExecutorSetup {
    pub(super) store: ChainStore,
    pub(super) executed: ExecutedBlocks,
    pub(super) outcomes: RecentOutcomes,
    /// Learns the results of this validator's own batches.
    pub(super) pool: TransactionPool,
    /// This node's consensus key.
    pub(super) key: [u8; 32],
    pub(super) maker: SnapshotMaker,
    /// The lowest protocol version that this node does not support.
    pub(super) newer_version: Version,
    /// Receives the responses to the driver.
    pub(super) inputs: UnboundedSender<Input>,
    pub(super) metrics: ConsensusMetrics,
}

struct SealerJob {
    height: Height,
    changes: BlockChanges,
    /// The effects to write, if the block is a checkpoint.
    effects: Option<FrozenEffects>,
}

fn start_sealer(setup: &ExecutorSetup, failure: Failure) -> std::io::Result<Stage<SealerJob>> {
    let inputs = setup.inputs.clone();
    let sealer = setup.store.ledger().sealer().clone();
    let database = setup.store.database();
    let seconds = setup.metrics.seal_seconds.clone();

    Stage::start("sealer", failure, move |SealerJob { height, changes, effects }| {
        let Some(effects) = effects else {
            return sealer.add(changes, &mut database.writes()).map(drop).map_err(disk_error);
        };

        let _timer = seconds.start_timer();
        let mut writes = database.writes_with(effects);
        sealer.add(changes, &mut writes).and_then(|_| writes.commit_synced()).map_err(disk_error)?;

        // The receiver is gone if the node is stopping.
        let _ = inputs.send(Input::Sealed(height));
        Ok(())
    })
}

/// Handle to both threads. Dropping it waits for the queued blocks.
pub(super) struct Executor {
    stage: Stage<Vec<Executable>>,
    failure: Failure,
    pub(super) summary: SharedSummary,
}

impl Executor {
    /// Starts the threads. Fails if a restart that follows the executed block contradicts the ledger.
    pub(super) fn start(setup: ExecutorSetup) -> Result<Self, ConsensusError> {
        let failure = Failure::new(setup.inputs.clone());
        let sealer = start_sealer(&setup, failure.clone())?;

        let summary = SharedSummary::default();
        let mut worker = Worker { setup, sealer, summary: summary.clone() };
        worker.summarize().map_err(bizra_driver::Halt::Disk)?;
        worker.report_own(OwnExecution::default()).map_err(bizra_driver::Halt::Disk)?;

        let stage = Stage::start("executor", failure.clone(), move |blocks: Vec<_>| worker.run(&blocks))?;
        Ok(Self { stage, failure, summary })
    }

    /// Queues blocks. The driver limits their number.
    pub(super) fn execute(&self, blocks: Vec<Executable>) -> Result<(), DiskError> {
        if blocks.is_empty() { self.failure.check() } else { self.stage.submit(blocks) }
    }

    /// Waits until the queued blocks are executed.
    pub(super) fn wait(&self) -> Result<(), DiskError> {
        self.stage.wait()
    }

    /// Executes and seals the queued blocks, and stops both threads.
    pub(super) fn finish(self) -> Result<(), DiskError> {
        drop(self.stage);
        self.failure.check()
    }
}

struct Worker {
    setup: ExecutorSetup,
    sealer: Stage<SealerJob>,
    summary: SharedSummary,
}

impl Worker {
    fn run(&mut self, blocks: &[Executable]) -> Result<(), DiskError> {
        blocks.iter().try_for_each(|executable| self.execute(executable))
    }

    fn execute(&mut self, Executable { block, batches }: &Executable) -> Result<(), DiskError> {
        let height = block.height;
        let ends_era = height.0 == self.setup.store.ledger().next_cutoff();
        let database = self.setup.store.database();
        let mut writes = database.writes_deferring_effects();
        let (outcome, changes) =
            self.setup.store.apply_unsealed(&mut writes, block, batches, &[]).map_err(disk_error)?;
        let leaf = changes.leaf();
        self.count_stored(batches);

        if writes.includes_deferred() {
            self.sealer.wait()?;
            self.setup.store.seal(changes, &mut writes).and_then(|()| writes.commit_synced()).map_err(disk_error)?;
            self.publish(block, batches, outcome, leaf)?;
            if ends_era {
                self.setup.maker.cutoff_executed();
            }
            self.respond(Input::Sealed(height));
            return Ok(());
        }

        writes.commit_unsynced().map_err(disk_error)?;
        self.publish(block, batches, outcome, leaf)?;
        let effects = changes.is_checkpoint().then(|| database.freeze_effects());
        self.sealer.submit(SealerJob { height, changes, effects })
    }

    /// Reports a block whose effects are readable to clients and the driver.
    fn publish(
        &mut self,
        block: &Block,
        batches: &[Batch],
        outcome: BlockOutcome,
        leaf: Digest,
    ) -> Result<(), DiskError> {
        let height = block.height;
        self.setup.outcomes.add(&outcome, block.checkpoint.height);
        if !outcome.receipts.is_empty() {
            self.respond(Input::Result(BlockResult { epoch: block.epoch, height, leaf }));
        }

        let is_own = |batch: &Batch| self.origin(batch, |origin| origin.consensus_key) == Some(self.setup.key);
        self.report_own(OwnExecution::of(&outcome, batches, is_own))?;
        if height.0.is_multiple_of(CHECKPOINT_INTERVAL) {
            self.measure_allowances()?;
        }

        (self.setup.executed)(Arc::new(outcome));
        self.summarize()?;
        self.respond(Input::Executed(height));
        Ok(())
    }

    /// Tells the mempool about its own batches. Either of the two latest sets may be voting.
    fn report_own(&self, own: OwnExecution) -> Result<(), DiskError> {
        let ledger = self.setup.store.ledger();
        let latest = ledger.latest_validators().map_err(disk_error)?;
        let previous = latest.epoch.checked_sub(1).and_then(|epoch| ledger.validators_of_epoch(epoch));

        let mut members = latest.members.iter().chain(previous.iter().flat_map(|set| &set.members));
        let own_member = members.find(|member| member.consensus_key == self.setup.key);
        let allowance = own_member.map_or(ALLOWANCE_MAX, |member| ledger.allowances().of(member.owner));
        self.setup.pool.on_own_executed(own, allowance);
        Ok(())
    }

    fn measure_allowances(&self) -> Result<(), DiskError> {
        let ledger = self.setup.store.ledger();
        let gauges = &self.setup.metrics.allowances;
        gauges.reset();
        for Member { owner, .. } in &ledger.latest_validators().map_err(disk_error)?.members {
            gauges.with_label_values(&[owner.to_bech32m()]).set(ledger.allowances().of(*owner));
        }
        Ok(())
    }

    /// Reads a field of the member that has signed a batch.
    fn origin<T>(&self, batch: &Batch, field: impl FnOnce(&Member) -> T) -> Option<T> {
        let set = self.setup.store.ledger().validators_of_epoch(batch.epoch.0)?;
        set.members.get(usize::from(batch.origin.0)).map(field)
    }

    fn respond(&self, input: Input) {
        // The receiver is gone if the node is stopping.
        let _ = self.setup.inputs.send(input);
    }

    fn summarize(&self) -> Result<(), DiskError> {
        let ledger = self.setup.store.ledger();
        let restarted = ledger.restarted_validators().map_err(|error| match error {
            RestartError::Storage(error) => disk_error(error),
            error => DiskError::Restart(error.to_string()),
        })?;
        let newer_power = ledger.power_signalling(self.setup.newer_version.0);

        let mut summary = self.summary.lock();
        summary.policy = ledger.policy();
        summary.capacity = ledger.capacity();
        summary.newer_power = newer_power;
        summary.overdrawn = ledger.allowances().overdrawn().map(|owner| Owner(owner.0)).collect();
        summary.restarted = restarted.or(summary.restarted.take());
        Ok(())
    }

    fn count_stored(&self, batches: &[Batch]) {
        for batch in batches {
            let owner = self.origin(batch, |origin| origin.owner.to_bech32m()).unwrap_or_else(|| "unknown".to_owned());
            self.setup.metrics.stored_bytes.with_label_values(&[owner]).inc_by(batch.payload.len() as u64);
        }
    }
}
