//! Prunes old data in small steps on a dedicated thread, so that consensus is not delayed.
//!
//! A node keeps the configured number of blocks, but at least [`EPOCHS_MIN`] epochs, so that peers that are one
//! boundary behind or start from a snapshot find what they need. Older bodies, blocks, certificates, receipts, events
//! and historical values are removed. The current state is never pruned.

use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use bizra_simplex::types::Height;

use crate::block_store::BlockStore;
use crate::configuration::RetentionConfiguration;
use crate::event_store::prune_events;
use crate::history::History;
use crate::state::{LedgerReader, forget_history, prune_ledger};
use crate::storage::{Database, StorageError};

/// Interval between checks for data to prune.
const INTERVAL: Duration = Duration::from_secs(1);

/// Blocks removed in one write: about as much as consensus writes in a second.
const BLOCKS_PER_STEP: u64 = 64;

/// Pause between steps, so that a large backlog does not fill the disk's queue.
const STEP_PAUSE: Duration = Duration::from_millis(20);

/// Minimum epochs kept, counted in cut-offs below the last one. A joining node uses a snapshot that is up to two
/// cut-offs old, and may need another epoch to fetch it.
const EPOCHS_MIN: u64 = 3;

/// Minimum blocks kept. Key proofs and checkpoint recomputation look back 116 blocks, from a height that a crash may
/// roll back by 15.
const BLOCKS_MIN: u64 = 256;

/// The pruning thread. Dropping this stops the thread after its current step.
pub struct Pruner {
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Pruner {
    /// Starts the thread, unless `archive` is set.
    pub fn start(
        configuration: RetentionConfiguration,
        database: Database,
        blocks: BlockStore,
        history: History,
    ) -> Result<Self, std::io::Error> {
        if configuration.archive {
            return Ok(Self { stop: None, thread: None });
        }
        let (stop, stopped) = channel();
        let keep = configuration.blocks;
        let thread = std::thread::Builder::new().name("pruning".to_owned()).spawn(move || {
            if let Err(error) = run(keep, &database, &blocks, &history, &stopped) {
                tracing::error!(%error, "pruning stopped; the disk will fill");
            }
        })?;
        Ok(Self { stop: Some(stop), thread: Some(thread) })
    }
}

impl Drop for Pruner {
    fn drop(&mut self) {
        self.stop = None;
        if let Some(thread) = self.thread.take() {
            // A panic there was logged, and nothing here depends on the thread.
            let _ = thread.join();
        }
    }
}

fn run(
    keep: u64,
    database: &Database,
    blocks: &BlockStore,
    history: &History,
    stopped: &Receiver<()>,
) -> Result<(), StorageError> {
    let mut pause = Duration::ZERO;
    while stopped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
        pause = if step(keep, history.prunable_height(), database, blocks)? { STEP_PAUSE } else { INTERVAL };
    }
    Ok(())
}

/// Removes at most [`BLOCKS_PER_STEP`] blocks, none above `prunable`. Returns whether more remain to be pruned.
pub(crate) fn step(keep: u64, prunable: u64, database: &Database, blocks: &BlockStore) -> Result<bool, StorageError> {
    let reader = LedgerReader::new(database.clone());
    let totals = reader.totals()?;
    let executed = totals.height;
    let pruned_below = reader.oldest()?;
    let epoch_blocks = reader.parameters()?.epoch_blocks;
    let epoch_limit = totals.next_cutoff.saturating_sub((EPOCHS_MIN + 1).saturating_mul(epoch_blocks));
    // An epoch that cannot end for a long time still needs the snapshot before it.
    let epoch_limit = epoch_limit.min(blocks.epoch()?.0.saturating_sub(EPOCHS_MIN - 1).saturating_mul(epoch_blocks));
    // Restore the compaction filter's horizon after a restart, even if there is nothing new to prune.
    forget_history(database, pruned_below, epoch_limit)?;
    let target = executed.saturating_sub(keep.max(BLOCKS_MIN)).min(epoch_limit).min(prunable);
    if target <= pruned_below {
        return Ok(false);
    }
    let oldest = target.min(pruned_below + BLOCKS_PER_STEP);
    let mut writes = database.writes();
    // Start one block lower: a database that started from a snapshot also holds the block at its cut-off.
    for height in pruned_below.saturating_sub(1).max(1)..oldest {
        blocks.prune(&mut writes, Height(height))?;
    }
    prune_ledger(&mut writes, pruned_below, oldest)?;
    prune_events(&mut writes, pruned_below, oldest)?;
    writes.commit_unsynced()?;
    database.remove_unneeded_segments()?;
    forget_history(database, oldest, epoch_limit)?;
    Ok(oldest < target)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use bizra_driver::batch::Batch;
    use bizra_ledger::PayloadBuilder;
    use bizra_proto::ceremony::Genesis;
    use bizra_proto::parameters::Parameters;
    use bizra_proto::policy::Policy;
    use bizra_simplex::block::Boundary;
    use bizra_simplex::types::{Digest, Epoch, Signature, ValidatorIndex, View};
    use bizra_simplex::{Block, Certificate, Version, Vote, VoteKind};
    use bizra_transaction::{Address, ChainId, TraceId, Transfer};
    use bytes::Bytes;
    use ed25519_zebra::SigningKey;

    use super::*;
    use crate::event_store;
    use crate::state::{Ledger, LedgerMetrics};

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

    #[test]
    fn old_blocks_are_pruned_in_steps_but_three_epochs_and_boundaries_are_kept() {
        let folder = tempfile::tempdir().unwrap();
        let database = Database::open(folder.path()).unwrap();
        let genesis_block = Block::genesis(Digest([1; 32]), 0);
        let blocks = BlockStore::open(database.clone(), genesis_block.clone()).unwrap();
        let parameters = Parameters { epoch_blocks: 160, ..Parameters::default() };
        let chain_id = "demo-1".to_owned();
        let (validators, accounts) = (Vec::new(), Vec::new());
        let genesis = Genesis { version: 1, chain_id, time_milliseconds: 0, validators, accounts, parameters };
        let metrics = LedgerMetrics::new(&bizra_monitoring::Registry::new()).unwrap();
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

        assert!(step(1, u64::MAX, &database, &blocks).unwrap(), "one step does not do it all");
        assert_eq!(LedgerReader::new(database.clone()).oldest().unwrap(), BLOCKS_PER_STEP);
        while step(1, u64::MAX, &database, &blocks).unwrap() {}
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
        let metrics = LedgerMetrics::new(&bizra_monitoring::Registry::new()).unwrap();
        drop(ledger);
        let mut ledger = Ledger::open(database.clone(), &genesis, Policy::default(), Digest([1; 32]), metrics).unwrap();
        crate::state::verify_commitment(&database).unwrap();
        let parent = chain[BLOCKS as usize].digest();
        let next = Block { height: Height(BLOCKS + 1), parent, batches: Vec::new(), ..chain[BLOCKS as usize].clone() };
        ledger.execute(&next, &[], &mut database.writes()).unwrap();
    }
}
