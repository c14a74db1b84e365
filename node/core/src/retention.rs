//! Prunes old data in small steps on a dedicated thread, so that consensus is not delayed.
//!
//! A node keeps the configured number of blocks, but at least [`ERAS_MIN`] eras, so that peers that are one
//! era behind or start from a snapshot find what they need. Older bodies, blocks, certificates, receipts, events
//! and historical values are removed. The current state is never pruned. When the volume runs short of space, `policy`
//! prunes further, as far as the configuration or an archive allows.
//!
//! [`bizra_simplex::schedule`] defines the terms *cut-off* and *era*.

mod policy;

use std::path::{Path, PathBuf};

use bizra_monitoring::Registry;
use bizra_simplex::schedule::Schedule;
use bizra_simplex::types::Height;
use prometheus::IntCounter;

use crate::block_store::BlockStore;
use crate::event_store::prune_events;
use crate::state::{LedgerReader, forget_history, prune_ledger};
use crate::storage::{Database, StorageError};
use crate::util::background::Periodic;
use crate::volume::Usage;
use policy::{INTERVAL, Pruning};
pub use policy::{MARGIN_DIVISOR, Retention};

/// Blocks removed in one write: about as much as consensus writes in a few seconds.
const BLOCKS_PER_STEP: u64 = 64;

/// Minimum eras kept, counted in scheduled cut-offs below the last one. A joining node uses a snapshot that is up to two
/// of them old, and may need another era to fetch it.
const ERAS_MIN: u64 = 3;

/// The eras that a node holds at most if it prunes all that it may: the minimum, and the era in progress.
pub const KEPT_ERAS_MAX: u64 = ERAS_MIN + 1;

/// Minimum blocks kept. Key proofs and checkpoint recomputation look back 116 blocks, from a height that a crash may
/// roll back by 32.
const BLOCKS_MIN: u64 = 256;

/// Estimated disk space of an empty block and of a transfer. They only size a round of pruning; the measured free space
/// decides whether another round follows.
const BLOCK_BYTES: u64 = 900;
const TRANSACTION_BYTES: u64 = 450;

/// Registers the counter of failed pruning attempts.
pub fn register_metrics(registry: &Registry) -> Result<IntCounter, prometheus::Error> {
    registry.counter("bizra_pruning_failures_total", "Pruning attempts that failed. Each is retried.")
}

/// The pruning thread. Dropping this stops the thread, and aborts the database's compactions to do so promptly.
pub struct Pruner {
    database: Database,
    _thread: Periodic,
}

impl Pruner {
    /// Starts the thread. It retries after every failure.
    pub fn start(retention: Retention, data_dir: PathBuf, failures: IntCounter) -> Result<Self, std::io::Error> {
        let database = retention.database.clone();
        let measured = retention.database.clone();
        let mut pruning = Pruning::new(retention);
        let thread = Periodic::start("pruning", move || {
            pruning.advance(|| Usage::measure(&data_dir, &measured)).unwrap_or_else(|error| {
                failures.inc();
                tracing::error!(%error, "pruning failed and will be retried");
                INTERVAL
            })
        })?;
        Ok(Self { database, _thread: thread })
    }

    /// Prunes until nothing is left to do, on the calling thread.
    pub fn catch_up(retention: &Retention, data_dir: &Path) -> Result<(), StorageError> {
        let mut pruning = Pruning::new(retention.clone());
        while pruning.advance(|| Usage::measure(data_dir, &retention.database))? < INTERVAL {}
        Ok(())
    }
}

impl Drop for Pruner {
    fn drop(&mut self) {
        self.database.cancel_compactions();
    }
}

/// The heights that determine what can be pruned.
struct Bounds {
    /// Everything below it is pruned.
    oldest: u64,
    executed: u64,
    /// The oldest cut-off for which a snapshot may still be created.
    snapshot_limit: u64,
    /// Nothing from this height on may be pruned.
    limit: u64,
}

impl Bounds {
    fn read(database: &Database, blocks: &BlockStore) -> Result<Self, StorageError> {
        let reader = LedgerReader::new(database.clone());
        let totals = reader.totals()?;
        let epoch_blocks = reader.parameters()?.epoch_blocks;

        let by_cutoff = totals.next_cutoff.saturating_sub(KEPT_ERAS_MAX.saturating_mul(epoch_blocks));
        // An epoch that cannot end for a long time still needs the snapshot before it.
        let era = blocks.era(Schedule { epoch_blocks })?;
        let by_consensus = era.saturating_sub(ERAS_MIN - 1).saturating_mul(epoch_blocks);
        let snapshot_limit = by_cutoff.min(by_consensus);

        let limit = totals.height.saturating_sub(BLOCKS_MIN).min(snapshot_limit);
        Ok(Self { oldest: reader.oldest()?, executed: totals.height, snapshot_limit, limit })
    }

    /// The oldest height after one more full step.
    fn next_step(&self) -> u64 {
        self.oldest + BLOCKS_PER_STEP
    }

    /// The oldest height of a node that keeps this many blocks.
    fn target(&self, keep: u64) -> u64 {
        self.executed.saturating_sub(keep).min(self.limit)
    }
}

/// Removes at most [`BLOCKS_PER_STEP`] blocks below `target`, and returns an estimate of their size in bytes.
fn prune(bounds: &Bounds, target: u64, database: &Database, blocks: &BlockStore) -> Result<u64, StorageError> {
    let before = bounds.oldest;
    let oldest = target.min(bounds.limit).min(bounds.next_step());
    if oldest <= before {
        return Ok(0);
    }

    let reader = LedgerReader::new(database.clone());
    let mut writes = database.writes();
    let mut bytes = 0;
    // Start one block lower: a database that started from a snapshot also holds the block at its cut-off.
    for height in before.saturating_sub(1).max(1)..oldest {
        bytes += BLOCK_BYTES + TRANSACTION_BYTES * u64::from(reader.block_transactions(height)?.unwrap_or(0));
        blocks.prune(&mut writes, Height(height))?;
    }
    prune_ledger(&mut writes, before, oldest)?;
    prune_events(&mut writes, before, oldest)?;
    writes.commit_unsynced()?;

    database.remove_unneeded_segments()?;
    forget_history(database, oldest, bounds.snapshot_limit)?;
    Ok(bytes)
}

/// Takes one step toward keeping `keep` blocks. Returns whether more blocks remain to be pruned.
#[cfg(test)]
pub(crate) fn step(keep: u64, database: &Database, blocks: &BlockStore) -> Result<bool, StorageError> {
    let bounds = Bounds::read(database, blocks)?;
    prune(&bounds, bounds.target(keep), database, blocks)?;
    Ok(bounds.next_step() < bounds.target(keep))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use bizra_chain::Batch;
    use bizra_ledger::PayloadBuilder;
    use bizra_proto::ceremony::Genesis;
    use bizra_proto::parameters::Parameters;
    use bizra_proto::policy::Policy;
    use bizra_simplex::block::Boundary;
    use bizra_simplex::types::{Digest, Epoch, Signature, ValidatorIndex, View};
    use bizra_simplex::{Block, Certificate, Checkpoint, Version, Vote, VoteKind};
    use bizra_transaction::{Address, ChainId, TraceId, Transfer};
    use bytes::Bytes;
    use ed25519_zebra::SigningKey;

    use super::*;
    use crate::event_store;
    use crate::state::{Ledger, LedgerMetrics};
    use crate::testing::chain::{EARLY_EPOCH_BLOCKS, TestChain};

    const BLOCKS: u64 = 700;

    fn payload(height: u64) -> Bytes {
        let chain = ChainId::new("demo-1").unwrap();
        let transfer = Transfer {
            chain,
            nonce: height,
            fee: 0,
            expiry_height: 1,
            recipient: Address([1; 32]),
            amount: 1,
            memo: b"",
        };
        let mut builder = PayloadBuilder::default();
        builder.push(TraceId::default(), &transfer.sign(&SigningKey::from([1; 32])).unwrap());
        builder.finish().unwrap()
    }

    /// Prunes as far as possible, and returns the oldest height.
    fn oldest_kept(chain: &TestChain) -> u64 {
        while step(1, &chain.database, &chain.blocks).unwrap() {}
        LedgerReader::new(chain.database.clone()).oldest().unwrap()
    }

    #[test]
    fn early_epochs_shorten_nothing_that_is_kept_also_while_an_epoch_cannot_end() {
        let mut chain = TestChain::with_early_epochs();
        chain.run_to(4 * EARLY_EPOCH_BLOCKS + 100);
        assert!(chain.blocks.epoch().unwrap() >= Epoch(4 + 3));
        assert_eq!(oldest_kept(&chain), EARLY_EPOCH_BLOCKS);

        chain.is_stuck = true;
        chain.run_to(7 * EARLY_EPOCH_BLOCKS);
        assert_eq!(oldest_kept(&chain), 2 * EARLY_EPOCH_BLOCKS);
    }

    #[test]
    fn old_blocks_are_pruned_in_steps_but_three_eras_and_boundaries_are_kept() {
        let folder = tempfile::tempdir().unwrap();
        let database = Database::open(folder.path()).unwrap();
        let genesis_block = Block::genesis(Digest([1; 32]), 0);
        let blocks = BlockStore::open(database.clone(), genesis_block.clone()).unwrap();
        let parameters = Parameters { epoch_blocks: 160, ..Parameters::default() };
        let chain_id = "demo-1".to_owned();
        let (validators, accounts) = (Vec::new(), Vec::new());
        let genesis = Genesis { version: 1, chain_id, time_milliseconds: 0, validators, accounts, parameters };
        let metrics = LedgerMetrics::new(&Registry::new()).unwrap();
        let mut ledger = Ledger::open(database.clone(), &genesis, Policy::default(), Digest([1; 32]), metrics).unwrap();
        let mut chain = vec![genesis_block];
        for height in 1..=BLOCKS {
            let (origin, sequence, payload) = (ValidatorIndex(0), height, payload(height));
            let epoch = Epoch((height - 1) / 160);
            let batch = Batch { epoch, origin, sequence, payload, signature: Signature([0; 64]) };
            let digest = batch.digest(Digest([1; 32]));
            let parent = chain[height as usize - 1].digest();
            let block = Block {
                epoch,
                height: Height(height),
                batches: vec![digest],
                checkpoint: Checkpoint { height: Height(height - height % 16), ..Checkpoint::default() },
                boundary: height.is_multiple_of(160).then_some(Boundary {
                    validators: Digest([2; 32]),
                    snapshot: Digest([3; 32]),
                    version: Version(1),
                }),
                ..Block::genesis(parent, height)
            };
            let vote =
                Vote { epoch: block.epoch, view: View(height), kind: VoteKind::Finalize, digest: block.digest() };
            let certificate = Certificate { vote, signatures: Vec::new() };
            let mut writes = database.writes();
            blocks.put_batch(&mut writes, digest, &batch).unwrap();
            blocks.finalize(&mut writes, std::slice::from_ref(&block), &certificate).unwrap();
            let outcome = ledger.execute(&block, &[batch], &mut writes).unwrap();
            event_store::append(&mut writes, &outcome).unwrap();
            writes.commit_unsynced().unwrap();
            blocks.finalized_to(&block);
            chain.push(block);
        }

        assert!(step(1, &database, &blocks).unwrap(), "one step does not do it all");
        assert_eq!(LedgerReader::new(database.clone()).oldest().unwrap(), BLOCKS_PER_STEP);
        while step(1, &database, &blocks).unwrap() {}
        // The last cut-off is at 640. Three epochs are kept, although the configuration asks for one block.
        assert_eq!(LedgerReader::new(database.clone()).oldest().unwrap(), 160);
        for (height, block) in (0..).zip(&chain).skip(1) {
            let body = blocks.batch(block.batches[0]).unwrap();
            assert_eq!(body.is_some(), height >= 160, "body of {height}");
            let boundary = height % 160 == 0;
            assert_eq!(blocks.get(Height(height)).unwrap().is_some(), height >= 160 || boundary, "block {height}");
            assert_eq!(blocks.finalization(Height(height)).unwrap().is_some(), height >= 160 || boundary);
            assert_eq!(event_store::stored_record(&database, height).unwrap().is_some(), height >= 160);
        }
        // The remaining data is enough to restart and continue.
        let metrics = LedgerMetrics::new(&Registry::new()).unwrap();
        drop(ledger);
        let mut ledger = Ledger::open(database.clone(), &genesis, Policy::default(), Digest([1; 32]), metrics).unwrap();
        crate::state::verify_commitment(&database).unwrap();
        let parent = chain[BLOCKS as usize].digest();
        let next = Block { height: Height(BLOCKS + 1), parent, batches: Vec::new(), ..chain[BLOCKS as usize].clone() };
        ledger.execute(&next, &[], &mut database.writes()).unwrap();
    }
}
