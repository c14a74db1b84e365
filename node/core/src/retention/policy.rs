//! Decides what to prune: what the configuration asks for, and more when the volume runs short of space (ADR 0057).

use std::sync::Arc;
use std::time::Duration;

use super::{Bounds, prune};
use crate::block_store::BlockStore;
use crate::configuration::RetentionConfiguration;
use crate::history::History;
use crate::snapshot::SnapshotStore;
use crate::state::{forget_history, forget_receipts};
use crate::storage::{Database, Job, StorageError};
use crate::volume::Usage;

/// With `fit`, pruning begins when the headroom falls below this share of the volume.
const FIT_MARGIN_DIVISOR: u64 = 16;

/// Without `fit`, compaction begins when the headroom falls below this share of the volume. It is less than the headroom
/// at which the operator expands a volume, so expansion comes first.
pub const MARGIN_DIVISOR: u64 = 32;

/// The share of the volume that is freed in addition to the shortfall. Each round rewrites the retained tables, so
/// smaller rounds would cost more.
const ROUND_DIVISOR: u64 = 8;

/// Tables are not rewritten to free less than this share of the volume.
const RECLAIM_DIVISOR: u64 = 64;

/// Interval between checks for data to prune.
pub(super) const INTERVAL: Duration = Duration::from_secs(1);

/// Pause between steps, so that a large backlog does not fill the disk's queue.
const STEP_PAUSE: Duration = Duration::from_millis(20);

/// Interval between checks while a compaction runs. It is below [`INTERVAL`], because work is left.
const COMPACTION_PAUSE: Duration = Duration::from_millis(100);

/// What the archives and backups allow at one moment.
#[derive(Clone, Copy, Debug)]
struct Archived {
    /// The height up to which an archive is known to hold every block, or 0.
    height: u64,
    /// The highest block that any setting may prune, because an archive still needs the later ones.
    prunable_height: u64,
    /// The highest block that no backup needs any more.
    backed_up_height: u64,
}

/// What a node may prune.
#[derive(Clone)]
pub struct Retention {
    configuration: RetentionConfiguration,
    /// Returns what the archives allow. It is called before every step, because an archive can be lost.
    archived: Arc<dyn Fn() -> Archived + Send + Sync>,
    pub(crate) database: Database,
    blocks: BlockStore,
}

impl Retention {
    /// Applies a configuration to a database, within what the archives in `history` allow.
    pub fn new(
        configuration: RetentionConfiguration,
        history: History,
        database: Database,
        blocks: BlockStore,
    ) -> Self {
        let archived = move || Archived {
            height: history.archived_height(),
            prunable_height: history.prunable_height(),
            backed_up_height: history.backed_up_height(),
        };
        Self { configuration, archived: Arc::new(archived), database, blocks }
    }

    /// Also keeps the blocks after a snapshot that a peer downloads, on the same terms as those that a backup needs.
    #[must_use]
    pub fn with_downloads(self, snapshots: SnapshotStore) -> Self {
        let others = self.archived;
        let archived = move || {
            let others = others();
            let leased = snapshots.oldest_leased().unwrap_or(u64::MAX);
            Archived { backed_up_height: others.backed_up_height.min(leased), ..others }
        };
        Self { archived: Arc::new(archived), ..self }
    }

    fn fits(&self) -> bool {
        self.configuration == RetentionConfiguration::FIT
    }

    /// The height below which the configuration asks to prune, within what the archives and backups allow.
    fn configured_target(
        &self,
        bounds: &Bounds,
        measure: impl Fn() -> Result<Usage, StorageError>,
    ) -> Result<u64, StorageError> {
        if self.configuration.archive {
            return Ok(0);
        }

        let Archived { prunable_height, backed_up_height, .. } = (self.archived)();
        let target = bounds.target(self.configuration.blocks).min(prunable_height);
        let waits_for_backup = target > backed_up_height && has_room_for_backup(measure()?);
        Ok(if waits_for_backup { backed_up_height } else { target })
    }

    /// The highest height below which blocks may be pruned under disk pressure.
    fn pressure_limit(&self, bounds: &Bounds) -> u64 {
        let archived = (self.archived)();
        bounds.limit.min(if self.fits() { archived.prunable_height } else { archived.height })
    }

    /// The bytes to prune in a new round, if the volume is short of space.
    fn round_bytes(&self, usage: Usage) -> Option<u64> {
        let total = usage.space.total_bytes;
        let divisor = if self.fits() { FIT_MARGIN_DIVISOR } else { MARGIN_DIVISOR };
        let shortfall = usage.shortfall_bytes(total / divisor);
        (shortfall > 0).then_some(shortfall + total / ROUND_DIVISOR)
    }

    /// True if pruning under disk pressure can free enough to keep this volume from filling.
    pub fn is_bounded(&self, usage: Usage) -> bool {
        // A new chain has no blocks that are old enough yet.
        let is_early = self.fits() && usage.headroom_bytes() > usage.space.total_bytes / 2;
        is_early || Bounds::read(&self.database, &self.blocks).is_ok_and(|bounds| self.can_free_quarter(&bounds))
    }

    /// True if pruning under disk pressure may remove more than a quarter of the retained blocks.
    fn can_free_quarter(&self, bounds: &Bounds) -> bool {
        let prunable = self.pressure_limit(bounds).saturating_sub(bounds.oldest);
        let retained = bounds.executed.saturating_sub(bounds.oldest);
        prunable > retained / 4
    }
}

/// Pruning waits for a backup while a fifth of the volume is free. A failing bucket must never halt the chain.
fn has_room_for_backup(usage: Usage) -> bool {
    usage.space.free_bytes >= usage.space.total_bytes / 5 && usage.shortfall_bytes(0) == 0
}

/// The progress of pruning.
pub(super) struct Pruning {
    retention: Retention,
    /// Estimated bytes that the current round under disk pressure has yet to prune. A round ends with a compaction.
    round_bytes: Option<u64>,
    /// Estimated bytes that are pruned but still on disk. An earlier process may have left any amount.
    unreclaimed_bytes: u64,
    /// It rewrites all retained receipts at low priority, which can take many minutes on a busy node. The configured
    /// retention continues meanwhile. No round begins, because the free space does not show yet what the last one achieved.
    compaction: Job,
}

impl Pruning {
    pub(super) fn new(retention: Retention) -> Self {
        Self { retention, round_bytes: None, unreclaimed_bytes: u64::MAX, compaction: Job::default() }
    }

    /// Does the next piece of work, and returns the pause before the following one: [`INTERVAL`] if nothing is left.
    pub(super) fn advance(
        &mut self,
        measure: impl Fn() -> Result<Usage, StorageError>,
    ) -> Result<Duration, StorageError> {
        if let Err(error) = self.compaction.poll() {
            self.unreclaimed_bytes = u64::MAX;
            return Err(error);
        }

        let Retention { configuration, database, blocks, .. } = &self.retention;
        let bounds = Bounds::read(database, blocks)?;

        let asked = self.retention.configured_target(&bounds, &measure)?;
        let allowed = self.retention.pressure_limit(&bounds);
        if configuration.archive && allowed == 0 {
            return Ok(INTERVAL);
        }

        // Restore the compaction filters' horizons after a restart, even if there is nothing new to prune.
        forget_history(database, bounds.oldest, bounds.snapshot_limit)?;

        if self.round_bytes.is_none() && !self.compaction.is_pending() {
            self.round_bytes = self.retention.round_bytes(measure()?);
        }
        let is_under_pressure = self.round_bytes.is_some_and(|left| left > 0);
        let target = if is_under_pressure { asked.max(allowed) } else { asked };
        let pruned = prune(&bounds, target, database, blocks)?;
        self.unreclaimed_bytes = self.unreclaimed_bytes.saturating_add(pruned);
        self.round_bytes = self.round_bytes.map(|left| left.saturating_sub(pruned));
        if bounds.next_step() < target {
            return Ok(STEP_PAUSE);
        }
        if self.compaction.is_pending() {
            return Ok(COMPACTION_PAUSE);
        }

        self.end_round(bounds.oldest.max(target), bounds.snapshot_limit, measure)
    }

    /// Ends the current round, if any, and starts a compaction of everything below `oldest` if that frees enough.
    fn end_round(
        &mut self,
        oldest: u64,
        snapshot_limit: u64,
        measure: impl Fn() -> Result<Usage, StorageError>,
    ) -> Result<Duration, StorageError> {
        let is_worthwhile = |usage: Usage| self.unreclaimed_bytes >= usage.space.total_bytes / RECLAIM_DIVISOR;
        if self.round_bytes.is_none() || oldest == 0 || !is_worthwhile(measure()?) {
            self.round_bytes = None;
            return Ok(INTERVAL);
        }

        tracing::info!(oldest, "the volume is short of space; compacting what was pruned");
        let database = self.retention.database.clone();
        forget_receipts(&database, oldest, snapshot_limit)?;
        database.remove_unneeded_segments()?;
        self.compaction = Job::start("compaction", move || database.reclaim())?;

        self.round_bytes = None;
        self.unreclaimed_bytes = 0;
        Ok(STEP_PAUSE)
    }
}

#[cfg(test)]
#[path = "policy_tests.rs"]
mod tests;
