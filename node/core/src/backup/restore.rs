//! Builds a node's database from the newest usable snapshot of a backup and the blocks after it. The database is moved
//! into place only when it is complete.

use std::ops::Range;
use std::path::{Path, PathBuf};

use bizra_simplex::Block;
use bizra_simplex::types::{Epoch, Height};

use super::bucket::{Bucket, tolerating_damage};
use super::download::{Stop, replay_blocks};
use super::extent::Extent;
use super::layout::Layout;
use super::planted::{self, Bug};
use super::replay::Replay;
use super::staging::Staging;
use super::{BackupError, catalog, documents};
use crate::block_store::{BlockReader as _, BlockStore};
use crate::configuration::LoadedGenesis;
use crate::recovery::PinnedRestarts;
use crate::snapshot::{DatabaseFolders, Proven, VerifiedLinks};
use crate::state::LedgerReader;
use crate::storage::{Database, StorageError};

/// The most snapshots whose proofs one pass over the links collects. A pass skips no link after its oldest snapshot, so
/// the first one takes only the newest.
const CANDIDATES_MAX: usize = 64;

/// Where a restore begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestorePoint {
    /// The newest usable snapshot, or the genesis if the backup has none.
    Snapshot,
    /// The genesis, which restores the full history.
    Genesis,
    /// Like `Snapshot`, among the snapshots at or below this height.
    Height(u64),
}

impl RestorePoint {
    /// The highest snapshot that may be used.
    fn highest(self) -> u64 {
        match self {
            Self::Snapshot => u64::MAX,
            Self::Genesis => 0,
            Self::Height(height) => height,
        }
    }
}

impl std::str::FromStr for RestorePoint {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "snapshot" => Ok(Self::Snapshot),
            "genesis" => Ok(Self::Genesis),
            _ => text.parse().map(Self::Height).map_err(|_| "expected `snapshot`, `genesis` or a height"),
        }
    }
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
    /// The missing or damaged snapshots and links that it did without.
    pub defects: Vec<String>,
}

/// What [`recover`] did.
#[derive(Clone, Debug)]
pub enum Recovery {
    /// The database ends with this block, and a restore would add nothing.
    Kept(Block),
    /// The chain was restored. The previous database, if it had blocks, was moved to this path.
    Restored(Restored, Option<PathBuf>),
}

/// Restores the chain into `data_dir`, whose database must have no blocks. `progress` is called often.
pub async fn restore(
    bucket: &Bucket,
    genesis: &LoadedGenesis,
    restarts: &PinnedRestarts,
    data_dir: &Path,
    options: RestoreOptions,
    progress: &mut dyn FnMut(String),
) -> Result<Restored, BackupError> {
    let folders = DatabaseFolders::new(data_dir);
    let restored = Restore::begin(bucket, genesis, restarts, &folders, options, progress).await?.build().await?;
    folders.finish_restoring(&genesis.block())?;
    Ok(restored)
}

/// Like [`restore`], for a stopped node that may have a database, for example from a drill. That database is kept only
/// if it has everything that the bucket shows, and nothing above `until`. It is never deleted.
pub async fn recover(
    bucket: &Bucket,
    genesis: &LoadedGenesis,
    restarts: &PinnedRestarts,
    data_dir: &Path,
    options: RestoreOptions,
    progress: &mut dyn FnMut(String),
) -> Result<Recovery, BackupError> {
    let folders = DatabaseFolders::new(data_dir);
    let genesis_block = genesis.block();
    folders.settle(&genesis_block)?;

    let stored = stored_chain(&folders, genesis, restarts)?;
    let has_history = stored.as_ref().is_some_and(|stored| stored.base_height <= options.from.highest());
    let own = stored.map(|stored| stored.last);
    if let Some(own) = own.as_ref().filter(|own| planted::is(Bug::KeepsAnyDatabase) && **own != genesis_block) {
        return Ok(Recovery::Kept(own.clone()));
    }

    let mut restore = Restore::begin(bucket, genesis, restarts, &folders, options, progress).await?;
    if let Some(own) = own.as_ref().filter(|own| restore.is_satisfied_by(own, has_history)) {
        // The links may show that the chain is longer than the names of the objects do.
        restore.extent.follow_links(bucket, genesis, restarts, None, |_, _| Ok(())).await?;
        if restore.is_satisfied_by(own, has_history) {
            return Ok(Recovery::Kept(own.clone()));
        }
    }

    let restored = restore.build().await?;
    if has_history && own.as_ref() == Some(&restored.last) {
        folders.remove_restoring()?;
        return Ok(Recovery::Kept(restored.last));
    }

    let previous = if own.as_ref() == Some(&genesis_block) { None } else { folders.reset(false)? };
    folders.finish_restoring(&genesis_block)?;
    Ok(Recovery::Restored(restored, previous))
}

/// The blocks that a stopped node keeps.
struct StoredChain {
    /// The height after which they begin.
    base_height: u64,
    last: Block,
}

/// Returns `None` if the node's database is corrupt or contradicts a restart.
fn stored_chain(
    folders: &DatabaseFolders,
    genesis: &LoadedGenesis,
    restarts: &PinnedRestarts,
) -> Result<Option<StoredChain>, StorageError> {
    if !folders.database().exists() {
        return Ok(Some(StoredChain { base_height: 0, last: genesis.block() }));
    }
    if !folders.is_started() || folders.is_marked_corrupt() {
        return Ok(None);
    }

    match read_stored_chain(&folders.database(), genesis, restarts) {
        Err(StorageError::Corrupt(_)) => Ok(None),
        stored => stored,
    }
}

fn read_stored_chain(
    path: &Path,
    genesis: &LoadedGenesis,
    restarts: &PinnedRestarts,
) -> Result<Option<StoredChain>, StorageError> {
    let database = Database::open_read_only(path)?;
    let blocks = BlockStore::open(database.clone(), genesis.block())?;
    let Some(last) = blocks.get(blocks.finalized().0)?.map(|stored| stored.block) else { return Ok(None) };

    let is_discarded = restarts.check_blocks(&blocks).is_err() || has_missed_restart(&blocks, &last, restarts)?;
    let base_height = LedgerReader::new(database).oldest()?.saturating_sub(1);
    Ok((!is_discarded).then_some(StoredChain { base_height, last }))
}

/// Whether the chain up to `last` has continued in epochs that a restart ends or skips. A database that begins with a
/// later snapshot lacks the restart's block, but it has the links before every restart that it knew.
fn has_missed_restart(blocks: &BlockStore, last: &Block, restarts: &PinnedRestarts) -> Result<bool, StorageError> {
    let gap = blocks.link_gap()?.unwrap_or_default();
    for restart in (1..=restarts.count()).filter_map(|number| Some(&restarts.get(number)?.consensus)) {
        let has_skipped_link = !blocks.links(Epoch(restart.epoch.0 - 1), 1)?.is_empty();
        let ended = restart.block.epoch;
        let has_jumped_over = gap.contains(&ended)
            && restarts.consensus().beginning(ended).is_none()
            && blocks.links(Epoch(ended.0.saturating_sub(1)), 1)?.is_empty();
        let has_continued_old_epoch = last.height > restart.block.height && last.epoch < restart.epoch;
        if has_skipped_link || has_jumped_over || has_continued_old_epoch {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The result of one pass over the links.
struct Candidates {
    /// Oldest first.
    proven: Vec<Proven>,
    /// The epochs that the pass has skipped.
    gap: Range<Epoch>,
    /// The height at which the search continues.
    older: Option<u64>,
}

struct Restore<'a> {
    bucket: &'a Bucket,
    layout: Layout,
    genesis: &'a LoadedGenesis,
    restarts: &'a PinnedRestarts,
    folders: &'a DatabaseFolders,
    options: RestoreOptions,
    progress: &'a mut dyn FnMut(String),
    /// It is determined first, so that what a running writer adds later is never taken for a gap.
    extent: Extent,
    /// The lowest height at which a restore from a snapshot could end, if that is above the target.
    lowest_end: Option<u64>,
    defects: Vec<String>,
}

impl<'a> Restore<'a> {
    async fn begin(
        bucket: &'a Bucket,
        genesis: &'a LoadedGenesis,
        restarts: &'a PinnedRestarts,
        folders: &'a DatabaseFolders,
        options: RestoreOptions,
        progress: &'a mut dyn FnMut(String),
    ) -> Result<Self, BackupError> {
        documents::require_chain(bucket, genesis.hash).await?;
        let layout = Layout(genesis.hash);
        let extent = Extent::list(bucket, layout, restarts).await?;
        match options.until.filter(|until| *until <= extent.height) {
            Some(until) => documents::warn_of_discarded_blocks(bucket, genesis, restarts, until).await,
            None => documents::require_all_restarts(bucket, genesis, restarts, extent.height).await?,
        }

        Ok(Self {
            bucket,
            layout,
            genesis,
            restarts,
            folders,
            options,
            progress,
            extent,
            lowest_end: None,
            defects: Vec::new(),
        })
    }

    fn until(&self) -> u64 {
        self.options.until.unwrap_or(u64::MAX)
    }

    /// The height that the restore must reach.
    fn target(&self) -> u64 {
        self.extent.height.min(self.until())
    }

    /// Whether a database that ends with `own` makes this restore unnecessary.
    fn is_satisfied_by(&self, own: &Block, has_history: bool) -> bool {
        let Height(height) = own.height;
        let is_allowed = (1..=self.until()).contains(&height);
        // Blocks that the bucket lacks matter more than the history.
        let reaches_target = height > self.target() || (height == self.target() && has_history);
        is_allowed && reaches_target
    }

    /// Completes the database in the staging directory. After a failure it stays there, unless it is corrupt.
    async fn build(mut self) -> Result<Restored, BackupError> {
        let staging = Staging::open(&self.folders.restoring(), self.restarts.domain())?;
        let restored = self.fill(&staging).await;
        if matches!(restored, Err(BackupError::Storage(StorageError::Corrupt(_)))) {
            staging.clear()?;
        }
        restored
    }

    async fn fill(&mut self, staging: &Staging) -> Result<Restored, BackupError> {
        let (database, snapshot_epoch) = self.first_state(staging).await?;
        if let Some(defect) = self.extent.link_defect.take()
            && self.extent.height <= self.until()
        {
            self.defects.push(defect);
        }

        let mut replay = Replay::open(database.clone(), self.genesis, self.restarts, snapshot_epoch)?;
        let stop = replay_blocks(self.bucket, self.layout, &mut replay, self.until(), self.progress).await?;
        let last = self.require_complete(&replay, stop)?;

        staging.retain_chunks(&[])?;
        let oldest = LedgerReader::new(database.clone()).oldest()?;
        let store = staging.snapshots()?;
        for proven in replay.proven.iter().flatten().filter(|proven| proven.cutoff.0 >= oldest) {
            (self.progress)(format!("creating the snapshot at height {} for peers", proven.cutoff));
            if store.make(&database, proven.cutoff.0, 0)? != proven.root {
                let what = format!("the restored state at height {} differs from the signed snapshot", proven.cutoff);
                return Err(StorageError::Corrupt(what).into());
            }
        }

        database.sync()?;
        let snapshot_height = oldest.saturating_sub(1);
        let defects = std::mem::take(&mut self.defects);
        Ok(Restored { last, snapshot_height, transactions: replay.transactions, defects })
    }

    /// Prepares the most advanced state that the options allow: that of an earlier run, a snapshot or the genesis. For
    /// a snapshot, also returns the epoch of the block at its cut-off.
    async fn first_state(&mut self, staging: &Staging) -> Result<(Database, Option<Epoch>), BackupError> {
        let genesis = self.genesis.block();
        let highest = self.options.from.highest();
        let staged = staging.heights(genesis.clone())?;
        let staged = staged.filter(|staged| *staged.start() <= highest && *staged.end() <= self.until());

        let mut remaining = Some(highest.min(self.target()));
        let mut count = 1;
        while let Some(highest) = remaining {
            let mut links = VerifiedLinks::new(self.folders.restoring().join("links"));
            let Candidates { proven: candidates, gap, older } = self.candidates(highest, count, &mut links).await?;
            remaining = older;
            count = CANDIDATES_MAX.min(4 * count);
            for proven in candidates.iter().rev() {
                if staged.as_ref().is_some_and(|staged| staged.contains(&proven.cutoff.0)) {
                    return Ok((staging.database()?, None));
                }
                let downloaded = staging.download(self.bucket, self.layout, proven, self.progress).await;
                match tolerating_damage(downloaded)? {
                    Ok(hashes) => {
                        let database = staging.import(proven.cutoff.0, &hashes, self.progress).await?;
                        let blocks = BlockStore::open(database.clone(), genesis)?;
                        links.store(&database, &blocks, &gap, proven.epoch.epoch())?;
                        return Ok((database, Some(proven.epoch.epoch())));
                    }
                    Err(error) if planted::is(Bug::NewestSnapshotOnly) => return Err(error),
                    Err(error) => {
                        tracing::warn!("skipping the snapshot at height {}: {error}", proven.cutoff);
                        self.defects.push(error.to_string());
                    }
                }
            }
        }

        // The snapshot of an earlier run may have expired since, but with `until`, it may also be too new.
        let can_resume = staged.is_some_and(|staged| *staged.start() == 0 || self.options.until.is_none());
        if !can_resume {
            staging.clear()?;
        }
        Ok((staging.database()?, None))
    }

    /// Searches the links for the proofs of the `count` newest snapshots at or below a height.
    async fn candidates(
        &mut self,
        highest: u64,
        count: usize,
        links: &mut VerifiedLinks,
    ) -> Result<Candidates, BackupError> {
        let mut snapshots = catalog::snapshots(self.bucket, self.layout, highest);
        let mut listed: Vec<(Height, _)> = Vec::new();
        let mut older = snapshots.next().await?;
        while let Some(next) = older {
            // Snapshots at one height stay together.
            let has_same_height = listed.last().is_some_and(|(cutoff, _)| cutoff.0 == next.cutoff);
            if listed.len() >= count && !has_same_height {
                break;
            }
            listed.push((Height(next.cutoff), next.root));
            older = snapshots.next().await?;
        }

        let mut candidates = Vec::new();
        let mut provable = 0;
        let oldest = listed.last().map_or(Height(0), |(cutoff, _)| *cutoff);
        let walked =
            self.extent.follow_links(self.bucket, self.genesis, self.restarts, Some(oldest), |link, proven| {
                (self.progress)(format!("verified the validators of epoch {}", link.block.epoch));
                provable = link.block.height.0;
                candidates.extend(proven.filter(|proven| listed.contains(&(proven.cutoff, proven.root))));
                Ok(links.push(link)?)
            });
        let gap = walked.await?.gap();

        // The restored node needs a block beyond a snapshot's proof to serve that snapshot after a restart.
        let too_new = candidates.split_off(candidates.partition_point(|proven| proven.named_at.0 < self.target()));
        self.lowest_end = too_new.first().map(|proven| proven.named_at.0 + 1).or(self.lowest_end);
        Ok(Candidates { proven: candidates, gap, older: older.map(|older| older.cutoff.min(provable)) })
    }

    /// Returns the last block, unless the replay has stopped short.
    fn require_complete(&self, replay: &Replay, stop: Stop) -> Result<Block, BackupError> {
        let next = replay.next();
        let last = replay.last.clone().filter(|last| last.height > Height(0));
        let directory = self.bucket.url(&self.layout.epoch(replay.domain(), replay.epoch()));
        let cause = match stop {
            Stop::Rejected(error) => error.to_string(),
            Stop::Missing(Some(later)) => format!("blocks {next} to {} are missing from {directory}", later - 1),
            Stop::Missing(None) if next <= self.target() => format!("block {next} is missing from {directory}"),
            Stop::Missing(None) | Stop::Limit => {
                let limit = self.options.until.map(|until| format!(" with a certificate at or below height {until}"));
                let none = || BackupError::Incomplete(format!("the backup has no block{}", limit.unwrap_or_default()));
                return last.ok_or_else(none);
            }
        };

        let defect = self.defects.first().map_or_default(|defect| format!("{defect}; "));
        let height = self.extent.height;
        let remedy = self.remedy(next);
        Err(BackupError::Incomplete(format!("{defect}{cause}, but the chain reached height {height}; {remedy}")))
    }

    /// What the user can do if the replay cannot apply the block at height `next`.
    fn remedy(&self, next: u64) -> String {
        match (next, self.options.from) {
            (1, RestorePoint::Snapshot) => {
                let limit = self.lowest_end.map(|end| format!(" for a restore that ends below height {end}"));
                format!(
                    "no snapshot is usable{}; recover the objects, or use another backup",
                    limit.unwrap_or_default()
                )
            }
            (1, _) => "it can be restored only from a snapshot (--from snapshot)".to_owned(),
            (_, RestorePoint::Snapshot) => format!("to discard the later blocks, pass --until {}", next - 1),
            _ => format!("try --from snapshot, or to discard the later blocks, pass --until {}", next - 1),
        }
    }
}
