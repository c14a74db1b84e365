//! The thread that creates snapshots. It runs when a scheduled cut-off is executed or a snapshot is found damaged, and
//! once at startup to create missing ones.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use bizra_chain::Restarts;
use bizra_simplex::schedule::Schedule;
use prometheus::{IntCounter, IntGauge};

use super::chunk::Chunker;
use super::store::{Damaged, SnapshotError, SnapshotStore};
use crate::block_store::BlockStore;
use crate::state::{LedgerReader, cutoffs_since};
use crate::storage::{Database, StorageError};

/// Pause after each chunk. All validators begin a snapshot at the same height, and would otherwise slow down together.
const PAUSE: Duration = Duration::from_millis(500);

/// Limit on the pauses of one snapshot, which are enough for a million accounts.
const PAUSES_MAX: u32 = 60;

/// The thread pauses only while more blocks remain until the root is needed.
const SPARE_BLOCKS_MIN: u64 = 3_072;

/// Metrics of snapshot creation.
#[derive(Clone)]
pub struct SnapshotMetrics {
    /// Height of the last snapshot created.
    pub made_height: IntGauge,
    /// Snapshots that could not be created.
    pub failures: IntCounter,
    /// Stored snapshots that were found damaged.
    pub damaged: IntCounter,
}

/// Called when a snapshot is ready, because a vote may be waiting for it.
pub type SnapshotCallback = Box<dyn Fn() + Send>;

/// Handle to the thread. Dropping it stops the thread after the current chunk.
pub struct SnapshotMaker {
    wake: Sender<()>,
    stopped: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl SnapshotMaker {
    /// Starts the thread.
    pub fn start(
        database: Database,
        blocks: BlockStore,
        restarts: Restarts,
        store: SnapshotStore,
        made: SnapshotCallback,
        metrics: SnapshotMetrics,
    ) -> std::io::Result<Self> {
        let (wake, woken) = channel();
        store.wake_on_damage(wake.clone());
        let stopped = Arc::new(AtomicBool::new(false));
        let worker = Worker { database, blocks, restarts, store, made, metrics, stopped: Arc::clone(&stopped) };
        let thread = crate::supervision::permanent_thread("snapshots", move || worker.run(&woken))?;
        Ok(Self { wake, stopped, thread: Some(thread) })
    }

    /// Wakes the thread. Call it after a scheduled cut-off is executed and committed.
    pub fn cutoff_executed(&self) {
        // The thread exits only when the node stops.
        let _ = self.wake.send(());
    }
}

impl Drop for SnapshotMaker {
    fn drop(&mut self) {
        self.stopped.store(true, Ordering::Relaxed);
        let _ = self.wake.send(());
        if let Some(thread) = self.thread.take() {
            // A panic was already logged. Without snapshots, this node stops voting at the next boundary.
            let _ = thread.join();
        }
    }
}

/// What the thread owns.
struct Worker {
    database: Database,
    blocks: BlockStore,
    restarts: Restarts,
    store: SnapshotStore,
    made: SnapshotCallback,
    metrics: SnapshotMetrics,
    stopped: Arc<AtomicBool>,
}

impl Worker {
    fn run(&self, woken: &Receiver<()>) {
        while self.check_running().is_ok() {
            match self.make_and_repair() {
                Ok(()) => {}
                Err(SnapshotError::Stopped) => return,
                Err(error) => {
                    self.metrics.failures.inc();
                    tracing::error!(%error, "cannot create a snapshot; without it this node cannot vote to end an epoch");
                }
            }

            if woken.recv().is_err() {
                return;
            }
            // One pass covers all cut-offs executed so far.
            while woken.try_recv().is_ok() {}
        }
    }

    fn check_running(&self) -> Result<(), SnapshotError> {
        if self.stopped.load(Ordering::Relaxed) { Err(SnapshotError::Stopped) } else { Ok(()) }
    }

    /// The lowest height whose snapshot a future boundary may name (E1).
    fn needed(&self, schedule: Schedule) -> Result<u64, StorageError> {
        let era_start = schedule.epoch_blocks.saturating_mul(self.blocks.era(schedule)?);

        // The first block after a restart chooses a validator set too, but it has no snapshot.
        let restart = self.restarts.before(self.blocks.epoch()?);
        let after_restart = restart.map_or(0, |restart| restart.block.height.next().next().0);
        Ok(era_start.max(after_restart))
    }

    /// Votes may wait for a missing snapshot, so those come first.
    fn make_and_repair(&self) -> Result<(), SnapshotError> {
        let damaged = self.store.take_damaged();
        self.metrics.damaged.inc_by(damaged.len() as u64);
        for Damaged { cutoff, .. } in &damaged {
            self.store.remove_damaged(*cutoff)?;
        }

        self.make_missing()?;
        damaged.into_iter().try_for_each(|damaged| self.remake_old(damaged))
    }

    /// Tries once to create a damaged snapshot again that only peers and the backup need.
    fn remake_old(&self, Damaged { cutoff, root }: Damaged) -> Result<(), SnapshotError> {
        if self.store.manifest(cutoff).is_some() {
            return Ok(());
        }

        let reader = LedgerReader::new(self.database.clone());
        let has_state = (reader.oldest()?..=reader.totals()?.height).contains(&cutoff);
        let remade = match root.filter(|_| has_state) {
            Some(root) => self.store.remake(&self.database, cutoff, root, || self.check_running()),
            None => Ok(false),
        };

        match remade {
            Ok(true) => tracing::info!(cutoff, "snapshot created again"),
            Ok(false) => tracing::warn!(cutoff, "an old snapshot cannot be created again; peers must use a newer one"),
            Err(SnapshotError::Stopped) => return Err(SnapshotError::Stopped),
            Err(error) => tracing::warn!(cutoff, %error, "cannot create an old snapshot again"),
        }
        Ok(())
    }

    /// Creates the missing snapshots from the start of the current era on, oldest first. The next scheduled boundary
    /// names the oldest one, and heights and cut-offs keep advancing while it is missing. Older snapshots are never
    /// requested.
    fn make_missing(&self) -> Result<(), SnapshotError> {
        let reader = LedgerReader::new(self.database.clone());
        let epoch_blocks = reader.parameters()?.epoch_blocks;
        let needed = self.needed(Schedule { epoch_blocks })?;
        let mut cutoffs = cutoffs_since(&self.database, needed)?;
        let oldest = reader.oldest()?;
        cutoffs.retain(|cutoff| *cutoff >= oldest && self.store.manifest(*cutoff).is_none());

        for cutoff in cutoffs.into_iter().rev() {
            let start = Instant::now();
            let mut pauses = 0;
            self.check_running()?;
            let root = self.store.make_with(Chunker::default(), &self.database, cutoff, needed, || {
                if may_pause(pauses, reader.totals()?.height, cutoff.saturating_add(epoch_blocks)) {
                    std::thread::sleep(PAUSE);
                    pauses += 1;
                }
                self.check_running()
            })?;

            let chunks = self.store.manifest(cutoff).map_or(0, |manifest| manifest.hashes.len());
            let milliseconds = start.elapsed().saturating_sub(PAUSE * pauses).as_millis() as u64;
            tracing::info!(cutoff, %root, chunks, milliseconds, pauses, "snapshot created");
            self.metrics.made_height.set(self.metrics.made_height.get().max(cutoff.cast_signed()));
            (self.made)();
        }
        Ok(())
    }
}

fn may_pause(pauses: u32, executed: u64, next_cutoff: u64) -> bool {
    pauses < PAUSES_MAX && next_cutoff.saturating_sub(executed) > SPARE_BLOCKS_MIN
}

#[cfg(test)]
#[path = "damage_tests.rs"]
mod damage_tests;

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::path::Path;

    use bizra_chain::Restart;
    use bizra_simplex::types::{Digest, Epoch, Height};

    use super::*;
    use crate::testing::chain::{EARLY_EPOCH_BLOCKS, TestChain};

    /// Runs the maker once with an empty store, and returns the heights of its snapshots.
    fn made(chain: &TestChain, restarts: Restarts, folder: &Path) -> Vec<u64> {
        let metrics = crate::consensus::ConsensusMetrics::new(&bizra_monitoring::Registry::new()).unwrap();
        let worker = Worker {
            database: chain.database.clone(),
            blocks: chain.blocks.clone(),
            restarts,
            store: SnapshotStore::open(&folder.join(chain.height().to_string())).unwrap(),
            made: Box::new(|| {}),
            metrics: metrics.snapshots,
            stopped: Arc::default(),
        };
        worker.make_missing().unwrap();
        (0..=chain.height()).filter(|height| worker.store.root(*height).is_some()).collect()
    }

    #[test]
    fn only_the_snapshots_that_a_future_boundary_names_are_made_however_many_epochs_end_early() {
        let folder = tempfile::tempdir().unwrap();
        let mut chain = TestChain::with_early_epochs();
        for (height, expected) in [(100, &[][..]), (200, &[128]), (256, &[128, 256]), (260, &[256])] {
            chain.run_to(height);
            assert_eq!(made(&chain, Restarts::default(), folder.path()), expected, "at {height}");
        }
    }

    #[test]
    fn a_snapshot_stays_needed_while_the_ledger_runs_ahead_of_an_epoch_that_cannot_end() {
        let folder = tempfile::tempdir().unwrap();
        let mut chain = TestChain::with_early_epochs();
        chain.run_to(250);
        chain.is_stuck = true;
        chain.run_to(4 * EARLY_EPOCH_BLOCKS + 10);

        assert_eq!(made(&chain, Restarts::default(), folder.path()), [128, 256, 384, 512]);
    }

    #[test]
    fn no_snapshot_is_made_up_to_the_first_block_after_a_restart() {
        let folder = tempfile::tempdir().unwrap();
        let mut chain = TestChain::with_early_epochs();
        chain.run_to(140);
        let block = chain.blocks.get(Height(127)).unwrap().unwrap().block;
        let certificate = chain.blocks.finalization(block.height).unwrap().unwrap();
        let mut restarts = Restarts::default();
        restarts.push(Restart { block, certificate, epoch: Epoch(4), validators: Vec::new(), domain: Digest([9; 32]) });

        assert_eq!(made(&chain, restarts, folder.path()), [0; 0]);
    }

    #[test]
    fn a_snapshot_pauses_only_early_in_a_long_epoch() {
        assert!(may_pause(0, 4_100, 8_192));
        assert!(!may_pause(PAUSES_MAX, 4_100, 8_192), "a large state");
        assert!(!may_pause(0, 5_120, 8_192), "later in the epoch");
        assert!(!may_pause(0, 9_000, 8_192), "a boundary waits");
        assert!(!may_pause(0, 256, 512), "a short epoch");
    }
}
