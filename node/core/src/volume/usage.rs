//! Measures a volume and computes its reserve (ADR 0057).

use std::path::Path;

use bizra_proto::exit::{ExitReason, Termination};
use rustix::io::Errno;

use crate::snapshot::DatabaseFolders;
use crate::storage::{Database, Footprint, Space, StorageError, quotes};

/// The share of the volume that is reserved for voting: 1.25 GiB of the default 10 GiB. That covers the write-ahead
/// logs, the working space of pruning, and more than a week of empty blocks.
const VOTING_DIVISOR: u64 = 8;

/// The limit of that share. A large file system may be shared, and is not short of space because little of it is free.
const VOTING_BYTES_MAX: u64 = 2 << 30;

/// The headroom at which a node accepts submissions again, as a share of the space reserved for voting.
const RESUME_DIVISOR: u64 = 8;

/// One measurement of a volume.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// The file system.
    pub space: Space,
    /// The free space that the node needs to keep voting and to prune. Below it, the node rejects submissions.
    pub reserve_bytes: u64,
}

impl Usage {
    /// Measures the volume at `data_dir`, which holds `database`.
    pub fn measure(data_dir: &Path, database: &Database) -> Result<Self, StorageError> {
        let snapshot_bytes = largest_child_bytes(&DatabaseFolders::new(data_dir).snapshots());
        Ok(Self::new(Space::of(data_dir)?, database.footprint()?, snapshot_bytes))
    }

    /// The reserve covers the next snapshot and the largest compaction. Logs and running compactions use the
    /// reserve, so they do not change the headroom.
    fn new(space: Space, footprint: Footprint, snapshot_bytes: u64) -> Self {
        let voting = voting_bytes(space).saturating_sub(footprint.log_bytes).max(voting_bytes(space) / 2);
        Self { space, reserve_bytes: voting + snapshot_bytes + footprint.compaction_bytes }
    }

    /// The free space above the reserve, which transactions may still use.
    pub fn headroom_bytes(self) -> u64 {
        self.space.free_bytes.saturating_sub(self.reserve_bytes)
    }

    /// The space that must be freed for `margin_bytes` of headroom.
    pub fn shortfall_bytes(self, margin_bytes: u64) -> u64 {
        if self.space.total_bytes == 0 {
            return 0;
        }
        (self.reserve_bytes + margin_bytes).saturating_sub(self.space.free_bytes)
    }

    /// True if the node must reject submissions. A node that already rejects them needs some headroom before it resumes.
    pub(super) fn is_low(self, was_low: bool) -> bool {
        let margin_bytes = if was_low { voting_bytes(self.space) / RESUME_DIVISOR } else { 0 };
        self.shortfall_bytes(margin_bytes) > 0
    }
}

fn voting_bytes(space: Space) -> u64 {
    (space.total_bytes / VOTING_DIVISOR).min(VOTING_BYTES_MAX)
}

/// The size of the largest directory in `folder`, or 0 if it cannot be read.
fn largest_child_bytes(folder: &Path) -> u64 {
    let children = |folder: &Path| std::fs::read_dir(folder).into_iter().flatten().flatten();
    let bytes = |folder: &Path| children(folder).filter_map(|file| file.metadata().ok()).map(|file| file.len()).sum();
    children(folder).map(|child| bytes(&child.path())).max().unwrap_or(0)
}

/// Fails if only the working space is left. A node stops there instead of at the last byte, so that it can still open
/// its database and prune it once retention is enabled.
pub fn require_working_space(space: Space) -> Result<(), Termination> {
    if space.total_bytes == 0 || space.free_bytes >= space.working_bytes() {
        return Ok(());
    }
    Err(volume_full(&format!("the node needs {} free bytes to run", space.working_bytes()), space))
}

/// Reports a storage failure that a lack of space caused as `VolumeFull`. The error decides, because closing the
/// database frees its temporary files before the volume can be measured.
pub fn detect_full_volume(termination: Termination, data_dir: &Path) -> Termination {
    let space = Space::of(data_dir).unwrap_or_default();
    let is_full = quotes(&termination.message, Errno::NOSPC)
        || quotes(&termination.message, Errno::DQUOT)
        || require_working_space(space).is_err();
    if termination.reason == ExitReason::StorageFailed && is_full {
        return volume_full(&termination.message, space);
    }
    termination
}

fn volume_full(cause: &str, Space { total_bytes, free_bytes }: Space) -> Termination {
    let message =
        format!("{cause}; {free_bytes} of the volume's {total_bytes} bytes are free: expand it, or enable retention");
    Termination { reason: ExitReason::VolumeFull, message }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An ext4 file system on a volume of 10 GiB.
    const TOTAL: u64 = 10_464_022_528;

    fn usage(free_bytes: u64, log_bytes: u64, compaction_bytes: u64) -> Usage {
        Usage::new(Space { total_bytes: TOTAL, free_bytes }, Footprint { log_bytes, compaction_bytes }, 0)
    }

    #[test]
    fn the_reserve_of_a_default_volume_holds_a_week_of_empty_blocks() {
        let Usage { space, reserve_bytes } = usage(0, 0, 0);
        // The logs are as large as the working space, and RocksDB preallocates 70 MiB for the newest one.
        let usable = reserve_bytes - 2 * space.working_bytes() - (70 << 20);
        assert!(usable > 7 * 80_000_000, "{usable}");
    }

    #[test]
    fn logs_and_running_compactions_do_not_change_the_headroom() {
        let quiet = usage(4 << 30, 0, 1 << 30);
        assert_eq!(usage((4 << 30) - (200 << 20), 200 << 20, 1 << 30).headroom_bytes(), quiet.headroom_bytes());
        assert_eq!(usage(3 << 30, 0, 0).headroom_bytes(), quiet.headroom_bytes());
    }

    #[test]
    fn a_node_rejects_below_the_reserve_and_resumes_somewhat_above_it() {
        let reserve = usage(0, 0, 0).reserve_bytes;
        assert!(usage(reserve - 1, 0, 0).is_low(false) && !usage(reserve, 0, 0).is_low(false));
        assert!(usage(reserve, 0, 0).is_low(true) && !usage(2 * reserve, 0, 0).is_low(true));
        let shared = Space { total_bytes: 2 << 40, free_bytes: 3 << 30 };
        assert!(!Usage::new(shared, Footprint::default(), 0).is_low(false));
        assert!(!Usage::new(Space::default(), Footprint::default(), 1).is_low(false), "the size is unknown");
    }

    #[test]
    fn a_write_that_failed_for_lack_of_space_is_reported_as_a_full_volume_although_space_is_free_again() {
        let reason = |error: StorageError| detect_full_volume(error.into(), Path::new(".")).reason;
        let error = std::io::Error::from(Errno::NOSPC);
        assert_eq!(reason(crate::storage::cannot("write", Path::new("a"))(error)), ExitReason::VolumeFull);
        let rocksdb = "IO error: No space left on device: While appending to file: 000012.log";
        assert_eq!(reason(StorageError::Failed(rocksdb.to_owned())), ExitReason::VolumeFull);
        assert_eq!(reason(StorageError::Failed("IO error: Input/output error".to_owned())), ExitReason::StorageFailed);
    }
}
