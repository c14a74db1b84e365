//! The driver's `Disk` implementation: RocksDB for blocks and batches, and a file for the signing record.

use std::sync::{Arc, mpsc};

use bizra_chain::{Batch, Member, PublicKey};
use bizra_driver::signing_record::BlockWrite;
use bizra_driver::{Change, Disk, DiskError, Owner, Recovered};
use bizra_ledger::ValidatorSetRecord;
use bizra_simplex::types::{Digest, Epoch, Height};
use bizra_simplex::{Block, Certificate, Checkpoint, Version};

use super::executor::SharedSummary;
use super::metrics::ConsensusMetrics;
use super::record_file::{RecordFile, RecordFileError};
use crate::block_store::BlockStore;
use crate::snapshot::SnapshotStore;
use crate::state::LedgerReader;
use crate::storage::{StorageError, Writes};
use crate::supervision;

/// Minimum total size for writing bodies to a segment. Below it, the sync and the partial last page cost more than a
/// second copy.
const SEGMENT_BYTES_MIN: usize = 8 << 10;

/// Database and signing record of one node.
pub(super) struct NodeDisk {
    blocks: BlockStore,
    ledger: LedgerReader,
    summary: SharedSummary,
    record: Option<Recorder>,
    metrics: ConsensusMetrics,
    snapshots: SnapshotStore,
    /// True while some writes may not be durable. It starts as true because of the previous process's writes.
    unsynced: bool,
    /// Bodies from turns that had no other changes and requested no sync. They go first in the next write and share its
    /// segment sync.
    waiting: Vec<(Digest, Batch)>,
}

impl NodeDisk {
    /// `record` is `None` for a full node. Fails if the thread that writes the record cannot be started.
    pub(super) fn new(
        blocks: BlockStore,
        record: Option<RecordFile>,
        summary: SharedSummary,
        metrics: ConsensusMetrics,
        snapshots: SnapshotStore,
    ) -> std::io::Result<Self> {
        let ledger = LedgerReader::new(blocks.database().clone());
        let record = record.map(Recorder::start).transpose()?;
        Ok(Self { blocks, ledger, summary, record, metrics, snapshots, unsynced: true, waiting: Vec::new() })
    }

    /// Writes the effects of the blocks since the last checkpoint, so that a stopped node's database is complete
    /// without re-execution. The executor must have finished.
    pub(super) fn close(self) -> Result<(), DiskError> {
        let database = self.blocks.database().clone();
        let mut writes = database.writes_deferring_effects();
        self.put_batches(&mut writes, &self.waiting).map_err(disk_error)?;
        writes.include_deferred();
        writes.commit_synced().map_err(disk_error)
    }

    fn put_batches(&self, writes: &mut Writes<'_>, batches: &[(Digest, Batch)]) -> Result<(), StorageError> {
        let total_bytes: usize = batches.iter().map(|(_, batch)| batch.payload.len()).sum();
        if total_bytes >= SEGMENT_BYTES_MIN {
            return self.blocks.put_batches_in_segment(writes, batches);
        }
        batches.iter().try_for_each(|(digest, batch)| self.blocks.put_batch(writes, *digest, batch))
    }

    fn write(&mut self, changes: Vec<Change>, sync: bool) -> Result<(), StorageError> {
        if changes.is_empty() && !self.unsynced {
            return Ok(());
        }

        self.unsynced = !sync;
        self.waiting.extend(changes.iter().filter_map(|change| match change {
            Change::Batch(digest, batch) => Some((*digest, batch.clone())),
            _ => None,
        }));
        if !sync && changes.iter().all(|change| matches!(change, Change::Batch(..))) {
            return Ok(());
        }

        // Other writes may wait for the threads that sort receipts and history.
        let database = self.blocks.database().clone();
        let mut writes = database.writes_deferring_effects();
        // Batches go first: one that is stored and ordered in the same write must not stay listed as unordered.
        self.put_batches(&mut writes, &self.waiting)?;
        self.waiting.clear();

        let mut last_finalized = None;
        for change in changes {
            match change {
                Change::Record(record) => self.blocks.put_record(&mut writes, &record)?,
                Change::Batch(..) => {}
                Change::Finalize(blocks, certificate) => {
                    self.blocks.finalize(&mut writes, &blocks, &certificate)?;
                    last_finalized = blocks.into_iter().next_back().or(last_finalized);
                }
                Change::Forget(batches) => self.blocks.forget_batches(&mut writes, &batches)?,
                Change::Evidence(key, first, second) => {
                    self.blocks.put_evidence(&mut writes, key, &first, &second)?;
                }
                Change::HighestVote(key, vote) => self.blocks.put_vote(&mut writes, key, &vote)?,
            }
        }

        if sync {
            self.metrics.syncs.inc();
            writes.commit_synced()?;
        } else {
            writes.commit_unsynced()?;
        }
        if let Some(block) = last_finalized {
            self.blocks.finalized_to(&block);
        }
        Ok(())
    }

    /// The validators of an epoch. They come from a restart once the block before it is executed, and otherwise from
    /// the state.
    fn set(&self, Epoch(epoch): Epoch) -> Result<Option<Arc<ValidatorSetRecord>>, DiskError> {
        let restarted = self.summary.lock().restarted.clone();
        if let Some(restarted) = restarted.as_ref().filter(|set| set.epoch == epoch) {
            return Ok(Some(Arc::clone(restarted)));
        }

        // Until the block after a restart is executed, the state has the sets that the old chain chose in advance.
        let is_abandoned = |set: &ValidatorSetRecord| {
            restarted.as_ref().is_some_and(|restarted| set.epoch > restarted.epoch && set.cutoff < restarted.cutoff)
        };
        let stored = self.ledger.validator_set(Some(epoch)).map_err(disk_error)?;
        Ok(stored.filter(|set| !is_abandoned(set)).map(Arc::new))
    }
}

/// Writes and syncs the signing record while the driver thread writes and syncs the database. The thread exits when
/// this is dropped.
struct Recorder {
    writes: mpsc::Sender<Vec<BlockWrite>>,
    /// One result per write.
    results: mpsc::Receiver<Result<(), RecordFileError>>,
}

impl Recorder {
    fn start(file: RecordFile) -> std::io::Result<Self> {
        let (writes, jobs) = mpsc::channel::<Vec<BlockWrite>>();
        let (answers, results) = mpsc::channel();
        supervision::permanent_thread("recorder", move || {
            while let Ok(blocks) = jobs.recv() {
                if answers.send(file.write(&blocks)).is_err() {
                    return;
                }
            }
        })?;
        Ok(Self { writes, results })
    }
}

impl Disk for NodeDisk {
    fn recover(&mut self) -> Result<Recovered, DiskError> {
        let read = || -> Result<Recovered, StorageError> {
            let (anchor, anchor_certificate) = self.blocks.anchor()?;
            Ok(Recovered {
                anchor,
                anchor_certificate,
                records: self.blocks.records()?,
                batches: self.blocks.unordered()?,
                executed: Height(self.ledger.totals()?.height),
                highest_votes: self.blocks.highest_votes()?,
                evidence: self.blocks.evidence()?,
            })
        };
        read().map_err(disk_error)
    }

    fn commit(&mut self, changes: Vec<Change>, signing: Vec<BlockWrite>, sync: bool) -> Result<(), DiskError> {
        if signing.is_empty() {
            return self.write(changes, sync).map_err(disk_error);
        }
        // S4: the two syncs of a commit run concurrently. Both must succeed.
        let record = self.record.as_ref().ok_or_else(|| DiskError::Failed("a full node cannot sign".to_owned()))?;
        let gone = || DiskError::Failed("the thread that writes the signing record has exited".to_owned());

        self.metrics.record_syncs.inc();
        record.writes.send(signing).map_err(|_| gone())?;
        let written = self.write(changes, sync);

        let record = self.record.as_ref().ok_or_else(gone)?;
        let recorded = record.results.recv().map_err(|_| gone())?;
        written.map_err(disk_error)?;
        recorded.map_err(|error| DiskError::Failed(error.to_string()))
    }

    fn finalized_block(&self, height: Height) -> Result<Option<Block>, DiskError> {
        self.blocks.get(height).map(|stored| stored.map(|stored| stored.block)).map_err(disk_error)
    }

    fn height_of(&self, block: Digest) -> Result<Option<Height>, DiskError> {
        self.blocks.height_of(block).map_err(disk_error)
    }

    fn finalization(&self, height: Height) -> Result<Option<Certificate>, DiskError> {
        self.blocks.finalization(height).map_err(disk_error)
    }

    fn batch(&self, digest: Digest) -> Result<Option<Batch>, DiskError> {
        if let Some((_, batch)) = self.waiting.iter().rfind(|(waiting, _)| *waiting == digest) {
            return Ok(Some(batch.clone()));
        }
        self.blocks.batch(digest).map_err(disk_error)
    }

    fn is_ordered(&self, batch: Digest) -> Result<bool, DiskError> {
        self.blocks.is_ordered(batch).map_err(disk_error)
    }

    fn checkpoint(&self, height: Height) -> Result<Option<Checkpoint>, DiskError> {
        self.ledger.checkpoint(height.0).map_err(disk_error)
    }

    fn validators(&self, epoch: Epoch) -> Result<Option<Vec<Member>>, DiskError> {
        Ok(self.set(epoch)?.map(|set| set.voters()))
    }

    fn owners(&self, epoch: Epoch) -> Result<Option<Vec<Owner>>, DiskError> {
        Ok(self.set(epoch)?.map(|set| set.members.iter().map(|member| Owner(member.owner.0)).collect()))
    }

    fn overdrawn(&self) -> Vec<Owner> {
        self.summary.lock().overdrawn.clone()
    }

    fn cutoff(&self, epoch: Epoch) -> Result<Option<Height>, DiskError> {
        Ok(self.set(epoch.next())?.map(|next| Height(next.cutoff)))
    }

    fn snapshot(&self, cutoff: Height) -> Result<Option<Digest>, DiskError> {
        Ok(self.snapshots.root(cutoff.0))
    }

    fn version(&self, epoch: Epoch) -> Result<Option<Version>, DiskError> {
        Ok(self.set(epoch)?.map(|set| Version(set.version)))
    }

    fn is_reported(&self, key: PublicKey, epoch: Epoch) -> Result<bool, DiskError> {
        self.ledger.is_reported(key.0, epoch.0).map_err(disk_error)
    }
}

pub(super) fn disk_error(error: StorageError) -> DiskError {
    match error {
        StorageError::Corrupt(what) => DiskError::Corrupt(what),
        StorageError::Failed(what) => DiskError::Failed(what),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::path::Path;

    use bizra_monitoring::Registry;
    use bizra_simplex::types::{Signature, ValidatorIndex};

    use super::*;
    use crate::storage::Database;
    use crate::testing::chain::{TestChain, genesis_block, open_ledger};

    fn open(folder: &Path) -> NodeDisk {
        let database = Database::open(&folder.join("database")).unwrap();
        let blocks = BlockStore::open(database.clone(), genesis_block()).unwrap();
        open_ledger(&database);
        disk_of(blocks, folder)
    }

    fn disk_of(blocks: BlockStore, folder: &Path) -> NodeDisk {
        let metrics = ConsensusMetrics::new(&Registry::new()).unwrap();
        let store = SnapshotStore::open(&folder.join("snapshots")).unwrap();
        NodeDisk::new(blocks, None, SharedSummary::default(), metrics, store).unwrap()
    }

    /// Commits a body. Two such bodies reach the minimum segment size.
    fn keep(disk: &mut NodeDisk, number: u8, sync: bool) {
        let (payload, signature) = (vec![number; SEGMENT_BYTES_MIN / 2].into(), Signature([0; 64]));
        let batch = Batch { epoch: Epoch(0), origin: ValidatorIndex(0), sequence: number.into(), payload, signature };
        disk.commit(vec![Change::Batch(Digest([number; 32]), batch.clone())], Vec::new(), sync).unwrap();
        assert_eq!(disk.batch(Digest([number; 32])).unwrap(), Some(batch));
    }

    fn kept(folder: &Path) -> Vec<u64> {
        open(folder).recover().unwrap().batches.iter().map(|batch| batch.sequence).collect()
    }

    #[test]
    fn bodies_wait_until_anything_else_is_written_a_sync_is_asked_for_or_the_node_stops() {
        let ends: [fn(NodeDisk); 3] = [
            |mut disk| disk.commit(vec![Change::Forget(Vec::new())], Vec::new(), false).unwrap(),
            |mut disk| disk.commit(Vec::new(), Vec::new(), true).unwrap(),
            |disk| disk.close().unwrap(),
        ];
        for end in ends {
            let folder = tempfile::tempdir().unwrap();
            let has_segment = || folder.path().join("database/000001.bodies").exists();
            let mut disk = open(folder.path());
            keep(&mut disk, 1, true);
            keep(&mut disk, 2, false);
            keep(&mut disk, 3, false);
            assert!(!has_segment());
            end(disk);
            assert!(has_segment());
            assert_eq!(kept(folder.path()), [1, 2, 3]);
        }
    }

    fn cutoffs(disk: &NodeDisk) -> Vec<u64> {
        (0..).map_while(|epoch| disk.cutoff(Epoch(epoch)).unwrap()).map(|cutoff| cutoff.0).collect()
    }

    #[test]
    fn a_cutoff_is_known_from_its_own_block_on_and_after_a_crash() {
        let folder = tempfile::tempdir().unwrap();
        let mut chain = TestChain::with_early_epochs();
        for (height, expected) in [(31, &[][..]), (32, &[32]), (63, &[32]), (128, &[32, 64, 96, 128])] {
            chain.run_to(height);
            assert_eq!(cutoffs(&disk_of(chain.blocks.clone(), folder.path())), expected, "at {height}");

            chain = chain.reopen(true);
            assert_eq!(cutoffs(&disk_of(chain.blocks.clone(), folder.path())), expected, "reopened at {height}");
        }
    }

    #[test]
    fn a_cutoff_of_the_old_chain_does_not_end_the_epoch_that_a_restart_begins() {
        let folder = tempfile::tempdir().unwrap();
        let mut chain = TestChain::with_early_epochs();
        chain.run_to(130);
        let disk = disk_of(chain.blocks.clone(), folder.path());
        let stored = disk.set(Epoch(3)).unwrap().unwrap();
        assert_eq!(disk.cutoff(Epoch(3)).unwrap(), Some(Height(128)));

        disk.summary.lock().restarted = Some(Arc::new(ValidatorSetRecord { cutoff: 131, ..(*stored).clone() }));

        assert_eq!(disk.cutoff(Epoch(3)).unwrap(), None);
    }

    #[test]
    fn a_body_removed_while_queued_is_not_stored() {
        let folder = tempfile::tempdir().unwrap();
        let mut disk = open(folder.path());
        keep(&mut disk, 1, false);
        keep(&mut disk, 2, false);
        disk.commit(vec![Change::Forget(vec![Digest([1; 32])])], Vec::new(), false).unwrap();
        assert_eq!(disk.batch(Digest([1; 32])).unwrap(), None);
        drop(disk);
        assert_eq!(kept(folder.path()), [2]);
    }
}
