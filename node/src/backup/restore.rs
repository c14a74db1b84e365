//! Builds a node's database from a backup.
//!
//! The work happens in a staging directory, whose database is moved into place when it is complete. An interrupted
//! restore resumes there. One that fails because of the backup's content removes it.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use bizra_simplex::Block;
use bizra_simplex::types::{Epoch, Height};
use futures::{StreamExt as _, stream};

use super::bucket::Bucket;
use super::layout::{BlockObject, Layout};
use super::replay::{Rejection, Replay};
use super::source::domains;
use super::{BackupError, blocks, documents, links, snapshots};
use crate::block_store::{BlockReader as _, BlockStore};
use crate::configuration::LoadedGenesis;
use crate::recovery::PinnedRestarts;
use crate::snapshot::{Chain, DatabaseFolders, EpochWalk, SnapshotStore, VerifiedLinks};
use crate::state::LedgerReader;
use crate::storage::{Database, StorageError, cannot};

/// Objects that are downloaded ahead of the one being executed.
const OBJECTS_AHEAD: usize = 4;

/// Where a restore begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum RestorePoint {
    /// The newest snapshot, or the genesis if the backup has none.
    Snapshot,
    /// The genesis, which restores the full history.
    Genesis,
}

/// What to restore.
#[derive(Clone, Copy, Debug)]
pub struct RestoreOptions {
    /// Where to begin.
    pub from: RestorePoint,
    /// The highest block to restore. Later blocks are discarded.
    pub until: Option<u64>,
}

/// The result of a restore.
#[derive(Clone, Debug)]
pub struct Restored {
    /// The last block.
    pub last: Block,
    /// The height of the snapshot that it began with, or 0.
    pub snapshot_height: u64,
    /// Transactions that this run executed.
    pub transactions: u64,
}

struct Restore<'a> {
    bucket: &'a Bucket,
    layout: Layout,
    genesis: &'a LoadedGenesis,
    restarts: &'a PinnedRestarts,
    options: RestoreOptions,
    progress: &'a mut dyn FnMut(String),
}

/// Restores the chain into `data_dir`, whose database must have no blocks. `progress` is called often.
pub async fn restore(
    bucket: &Bucket,
    (genesis, restarts): (&LoadedGenesis, &PinnedRestarts),
    data_dir: &Path,
    options: RestoreOptions,
    progress: &mut dyn FnMut(String),
) -> Result<Restored, BackupError> {
    documents::require_chain(bucket, genesis.hash).await?;
    if options.until.is_none() {
        documents::require_all_restarts(bucket, genesis, restarts).await?;
    }
    let folders = DatabaseFolders::new(data_dir);
    let mut restore = Restore { bucket, layout: Layout(genesis.hash), genesis, restarts, options, progress };
    match restore.run(&folders.restoring()).await {
        Ok(restored) => Ok(folders.finish_restoring(&genesis.block()).map(|()| restored)?),
        Err(error @ BackupError::Request { .. }) => Err(error),
        Err(error) => folders.remove_restoring().map_err(BackupError::from).and(Err(error)),
    }
}

impl Restore<'_> {
    fn until(&self) -> u64 {
        self.options.until.unwrap_or(u64::MAX)
    }

    fn block_store(&self, database: &Database) -> Result<BlockStore, StorageError> {
        BlockStore::open(database.clone(), self.genesis.block())
    }

    /// Opens the staging database. It is new unless an earlier run with the same options has stored a block.
    fn open_staging(&self, staging: &Path) -> Result<(Database, bool), StorageError> {
        let (folders, note) = (DatabaseFolders::new(staging), staging.join("options"));
        let options = format!("{} {:?}", self.restarts.domain(), self.options);
        if fs::read_to_string(&note).is_ok_and(|earlier| earlier == options)
            && let Ok(database) = Database::open(&folders.database())
            && self.block_store(&database).is_ok_and(|blocks| blocks.finalized().0 > Height(0))
        {
            return Ok((database, true));
        }
        if staging.exists() {
            fs::remove_dir_all(staging).map_err(cannot("remove", staging))?;
        }
        fs::create_dir_all(staging).and_then(|()| fs::write(&note, options)).map_err(cannot("create", staging))?;
        Ok((Database::open(&folders.database())?, false))
    }

    async fn run(&mut self, staging: &Path) -> Result<Restored, BackupError> {
        let (database, is_resumed) = self.open_staging(staging)?;
        let store = SnapshotStore::open(&DatabaseFolders::new(staging).snapshots())?;
        let mut snapshot_epoch = None;
        if !is_resumed && self.options.from == RestorePoint::Snapshot {
            snapshot_epoch = self.restore_snapshot(staging, (&database, &store)).await?;
        }
        let mut replay = Replay::open(database.clone(), (self.genesis, self.restarts), snapshot_epoch)?;
        while self.restore_epoch(&mut replay).await? {}
        let last = replay.last.clone().filter(|last| last.height > Height(0)).ok_or_else(|| {
            BackupError::Incomplete(format!("the backup has no block at height {} to restore", replay.next()))
        })?;
        let oldest = LedgerReader::new(database.clone()).oldest()?;
        for proven in replay.proven.iter().flatten().filter(|proven| proven.cutoff.0 >= oldest) {
            (self.progress)(format!("creating the snapshot at height {} for peers", proven.cutoff));
            if store.make(&database, proven.cutoff.0, 0)? != proven.root {
                let what = format!("the restored state at height {} differs from the signed snapshot", proven.cutoff);
                return Err(StorageError::Corrupt(what).into());
            }
        }
        database.sync()?;
        Ok(Restored { last, snapshot_height: oldest.saturating_sub(1), transactions: replay.transactions })
    }

    /// Imports the newest proven snapshot and the links that lead to it, and returns the epoch of its cut-off.
    async fn restore_snapshot(
        &mut self,
        staging: &Path,
        (database, store): (&Database, &SnapshotStore),
    ) -> Result<Option<Epoch>, BackupError> {
        let (place, until) = ((self.bucket, self.layout), self.until());
        let (_, manifests) = self.bucket.list(&self.layout.snapshots()).await?;
        let manifests: BTreeSet<String> = manifests.into_iter().map(|object| object.path).collect();
        let mut walk = EpochWalk::new(&Chain::new(self.genesis, self.restarts.consensus()))?;
        let (mut walked, mut newest) = (VerifiedLinks::new(staging.join("links")), None);
        links::walk(place, &mut walk, |link, proven| {
            (self.progress)(format!("verified the validators of epoch {}", link.block.epoch));
            let stored = proven.filter(|proven| manifests.contains(&place.1.manifest(proven.cutoff.0, proven.root)));
            newest = stored.filter(|proven| proven.named_at.0 < until).or(newest.take());
            Ok(walked.push(link)?)
        })
        .await?;
        let Some(proven) = newest else { return Ok(None) };
        snapshots::download(place, &proven, (database, store), self.progress).await?;
        let epoch = proven.epoch.epoch();
        walked.store(database, &self.block_store(database)?, epoch)?;
        Ok(Some(epoch))
    }

    /// Applies the objects of the next block's epoch. Returns true if another epoch may follow.
    async fn restore_epoch(&mut self, replay: &mut Replay) -> Result<bool, BackupError> {
        let (epoch, until) = (replay.epoch(), self.until());
        let mut objects = BlockObject::among(self.bucket.list(&self.layout.epoch(replay.domain(), epoch)).await?.1);
        let mut first_error = None;
        // A rejected object is removed, and another writer's object may take its place.
        'plan: loop {
            let mut downloads = stream::iter(cover(&objects, replay.next(), until))
                .map(|object| {
                    let bucket = self.bucket.clone();
                    tokio::spawn(async move { (blocks::read(&bucket, &object).await, object) })
                })
                .buffered(OBJECTS_AHEAD);
            while let Some(download) = downloads.next().await {
                let (runs, object) = download.map_err(|error| StorageError::Failed(error.to_string()))?;
                let error = match runs.map(|runs| replay.apply(runs, until)) {
                    Ok(Ok(false)) => return Ok(false),
                    Ok(Ok(true)) if replay.epoch() != epoch => return Ok(true),
                    Ok(Ok(true)) => {
                        (self.progress)(format!("restored block {} in epoch {epoch}", replay.next() - 1));
                        first_error = None;
                        continue;
                    }
                    Ok(Err(Rejection::Invalid(why))) => {
                        self.bucket.invalid(&object.listed.path, format_args!("is not part of this chain: {why}"))
                    }
                    Err(error @ BackupError::Object { .. }) => error,
                    Ok(Err(Rejection::Failed(error))) | Err(error) => return Err(error),
                };
                first_error.get_or_insert(error);
                objects.retain(|other| other.listed.path != object.listed.path);
                continue 'plan;
            }
            break;
        }
        if replay.next() > until {
            return Ok(false);
        }
        let advice = format!("; to discard the later blocks, pass --until {}", replay.next() - 1);
        if let Some(error) = first_error {
            return Err(BackupError::Incomplete(format!("{error}{advice}")));
        }
        match self.later_object(replay).await? {
            None => Ok(false),
            Some(later) => Err(BackupError::Incomplete(format!(
                "blocks {} to {} are missing from the backup before {}{}",
                replay.next(),
                later.first - 1,
                self.bucket.url(&later.listed.path),
                if replay.next() == 1 { "; it can be restored only from a snapshot" } else { &advice }
            ))),
        }
    }

    /// The first object that begins above the next block, which shows that the backup has a gap.
    async fn later_object(&self, replay: &Replay) -> Result<Option<BlockObject>, BackupError> {
        let all = domains(self.restarts, self.genesis.hash);
        for (domain, _) in all.into_iter().skip_while(|(domain, _)| *domain != replay.domain()) {
            let directory = self.layout.domain(domain);
            let listed = self.bucket.list_after(&directory, &self.layout.epoch(domain, replay.epoch())).await?;
            let mut later = BlockObject::among(listed);
            // A running writer may have added objects since the epoch was listed.
            if later.iter().any(|object| object.covers(replay.next())) && domain == replay.domain() {
                return Ok(None);
            }
            later.retain(|object| object.first > replay.next());
            if let Some(first) = later.into_iter().next() {
                return Ok(Some(first));
            }
        }
        Ok(None)
    }
}

/// Chooses objects that cover the heights from `next` on without a gap, each reaching as far as possible.
fn cover(objects: &[BlockObject], mut next: u64, until: u64) -> Vec<BlockObject> {
    let mut chosen = Vec::new();
    while next <= until
        && let Some(object) = objects.iter().filter(|object| object.covers(next)).max_by_key(|object| object.last)
    {
        chosen.push(object.clone());
        let Some(after) = object.last.checked_add(1) else { break };
        next = after;
    }
    chosen
}
