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
    chain: (&LoadedGenesis, &PinnedRestarts),
    data_dir: &Path,
    options: RestoreOptions,
    progress: &mut dyn FnMut(String),
) -> Result<Restored, BackupError> {
    let folders = DatabaseFolders::new(data_dir);
    let restored = Restore::begin(bucket, chain, &folders, options, progress).await?.build().await?;
    folders.finish_restoring(&chain.0.block())?;
    Ok(restored)
}

/// Like [`restore`], for a stopped node that may have a database, for example from a drill. That database is kept only
/// if it has everything that the bucket shows, and nothing above `until`. It is never deleted.
pub async fn recover(
    bucket: &Bucket,
    chain: (&LoadedGenesis, &PinnedRestarts),
    data_dir: &Path,
    options: RestoreOptions,
    progress: &mut dyn FnMut(String),
) -> Result<Recovery, BackupError> {
    let (folders, genesis) = (DatabaseFolders::new(data_dir), chain.0.block());
    folders.settle(&genesis)?;
    let (base, own) = stored_chain(&folders, chain)?.unzip();
    let has_history = base.is_some_and(|base| base <= options.from.highest());
    if let Some(own) = own.as_ref().filter(|own| planted::is(Bug::KeepsAnyDatabase) && **own != genesis) {
        return Ok(Recovery::Kept(own.clone()));
    }
    let mut restore = Restore::begin(bucket, chain, &folders, options, progress).await?;
    // Blocks that the bucket lacks matter more than the history.
    let is_enough = |own: &Block, restore: &Restore| {
        let Height(height) = own.height;
        (1..=restore.until()).contains(&height)
            && (height > restore.target() || (height == restore.target() && has_history))
    };
    if let Some(own) = own.as_ref().filter(|own| is_enough(own, &restore)) {
        restore.extent.follow_links(bucket, chain, None, |_, _| Ok(())).await?;
        if is_enough(own, &restore) {
            return Ok(Recovery::Kept(own.clone()));
        }
    }
    let restored = restore.build().await?;
    if has_history && own.as_ref() == Some(&restored.last) {
        folders.remove_restoring()?;
        return Ok(Recovery::Kept(restored.last));
    }
    let previous = if own.as_ref() == Some(&genesis) { None } else { folders.reset(false)? };
    folders.finish_restoring(&genesis)?;
    Ok(Recovery::Restored(restored, previous))
}

/// The height after which a stopped node keeps the blocks, and its last block. `None` if its database is corrupt or
/// contradicts a restart.
fn stored_chain(
    folders: &DatabaseFolders,
    (genesis, restarts): (&LoadedGenesis, &PinnedRestarts),
) -> Result<Option<(u64, Block)>, StorageError> {
    if !folders.database().exists() {
        return Ok(Some((0, genesis.block())));
    }
    let read = || {
        let database = Database::open_read_only(&folders.database())?;
        let blocks = BlockStore::open(database.clone(), genesis.block())?;
        let Some(last) = blocks.get(blocks.finalized().0)?.map(|stored| stored.block) else { return Ok(None) };
        let is_discarded = restarts.check_blocks(&blocks).is_err() || has_missed_restart(&blocks, &last, restarts)?;
        Ok((!is_discarded).then_some((LedgerReader::new(database).oldest()?.saturating_sub(1), last)))
    };
    match (folders.is_started() && !folders.is_marked_corrupt()).then(read) {
        None | Some(Err(StorageError::Corrupt(_))) => Ok(None),
        Some(last) => last,
    }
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
        if has_skipped_link || has_jumped_over || (last.height > restart.block.height && last.epoch < restart.epoch) {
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
    chain: (&'a LoadedGenesis, &'a PinnedRestarts),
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
        chain @ (genesis, restarts): (&'a LoadedGenesis, &'a PinnedRestarts),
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
        Ok(Self { bucket, layout, chain, folders, options, progress, extent, lowest_end: None, defects: Vec::new() })
    }

    fn until(&self) -> u64 {
        self.options.until.unwrap_or(u64::MAX)
    }

    /// The height that the restore must reach.
    fn target(&self) -> u64 {
        self.extent.height.min(self.until())
    }

    /// Completes the database in the staging directory. After a failure it stays there, unless it is corrupt.
    async fn build(mut self) -> Result<Restored, BackupError> {
        let staging = Staging::open(&self.folders.restoring(), self.chain.1.domain())?;
        let restored = self.fill(&staging).await;
        if matches!(restored, Err(BackupError::Storage(StorageError::Corrupt(_)))) {
            staging.clear()?;
        }
        restored
    }

    async fn fill(&mut self, staging: &Staging) -> Result<Restored, BackupError> {
        let (database, snapshot_epoch) = self.first_state(staging).await?;
        self.defects.extend(self.extent.link_defect.take().filter(|_| self.extent.height <= self.until()));
        let mut replay = Replay::open(database.clone(), self.chain, snapshot_epoch)?;
        let stop = replay_blocks(self.bucket, self.layout, &mut replay, self.until(), self.progress).await?;
        let last = self.require_complete(&replay, stop)?;
        staging.retain_chunks(&[])?;
        let (oldest, store) = (LedgerReader::new(database.clone()).oldest()?, staging.snapshots()?);
        for proven in replay.proven.iter().flatten().filter(|proven| proven.cutoff.0 >= oldest) {
            (self.progress)(format!("creating the snapshot at height {} for peers", proven.cutoff));
            if store.make(&database, proven.cutoff.0, 0)? != proven.root {
                let what = format!("the restored state at height {} differs from the signed snapshot", proven.cutoff);
                return Err(StorageError::Corrupt(what).into());
            }
        }
        database.sync()?;
        let (snapshot_height, defects) = (oldest.saturating_sub(1), std::mem::take(&mut self.defects));
        Ok(Restored { last, snapshot_height, transactions: replay.transactions, defects })
    }

    /// Prepares the most advanced state that the options allow: that of an earlier run, a snapshot or the genesis. For
    /// a snapshot, also returns the epoch of its cut-off.
    async fn first_state(&mut self, staging: &Staging) -> Result<(Database, Option<Epoch>), BackupError> {
        let genesis = self.chain.0.block();
        let highest = self.options.from.highest();
        let staged = staging.heights(genesis.clone())?;
        let staged = staged.filter(|staged| *staged.start() <= highest && *staged.end() <= self.until());
        let (mut remaining, mut count) = (Some(highest.min(self.target())), 1);
        while let Some(highest) = remaining {
            let mut links = VerifiedLinks::new(self.folders.restoring().join("links"));
            let Candidates { proven: candidates, gap, older } = self.candidates(highest, count, &mut links).await?;
            (remaining, count) = (older, CANDIDATES_MAX.min(4 * count));
            for proven in candidates.iter().rev() {
                if staged.as_ref().is_some_and(|staged| staged.contains(&proven.cutoff.0)) {
                    return Ok((staging.database()?, None));
                }
                match tolerating_damage(staging.download((self.bucket, self.layout), proven, self.progress).await)? {
                    Ok(hashes) => {
                        let database = staging.import(proven.cutoff.0, &hashes, self.progress).await?;
                        let blocks = BlockStore::open(database.clone(), genesis)?;
                        links.store((&database, &blocks), &gap, proven.epoch.epoch())?;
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
        if !staged.is_some_and(|staged| *staged.start() == 0 || self.options.until.is_none()) {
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
        let (mut snapshots, mut listed) = (catalog::snapshots(self.bucket, self.layout, highest), Vec::new());
        let mut older = snapshots.next().await?;
        // Snapshots at one height stay together.
        while let Some(next) = older.filter(|next| {
            listed.len() < count || listed.last().is_some_and(|(cutoff, _): &(Height, _)| cutoff.0 == next.cutoff)
        }) {
            listed.push((Height(next.cutoff), next.root));
            older = snapshots.next().await?;
        }
        let (mut candidates, mut provable) = (Vec::new(), 0);
        let oldest = listed.last().map_or(0, |(cutoff, _)| cutoff.0 / self.chain.0.genesis.parameters.epoch_blocks);
        let walked = self.extent.follow_links(self.bucket, self.chain, Some(Epoch(oldest)), |link, proven| {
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
        let (next, last) = (replay.next(), replay.last.clone().filter(|last| last.height > Height(0)));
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
        let remedy = match (next, self.options.from) {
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
        };
        let defect = self.defects.first().map(|defect| format!("{defect}; ")).unwrap_or_default();
        let height = self.extent.height;
        Err(BackupError::Incomplete(format!("{defect}{cause}, but the chain reached height {height}; {remedy}")))
    }
}
