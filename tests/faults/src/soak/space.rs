//! Estimates the disk space of a soak, so that a run that cannot fit fails at its start.
//!
//! A node that is short of space compacts its tables and then rejects transfers, which spoils the measurement.

use anyhow::{Result, ensure};
use bizra_node::retention::{KEPT_ERAS_MAX, MARGIN_DIVISOR};
use bizra_node::storage::Space;

/// The space of a transfer on one validator, and what its receipt and history still take after its block is pruned.
const STORED_BYTES: u64 = 420;
const PRUNED_BYTES: u64 = 100;

/// The space of a transfer that is signed in advance.
const SIGNED_BYTES: u64 = 272;

/// A node's reserve, with its snapshots and logs.
const RESERVE_BYTES: u64 = 4 << 30;

/// The block rate under load.
const BLOCKS_PER_SECOND: u64 = 16;

const GIGABYTE: u64 = 1_000_000_000;

/// The settings of a soak that determine its disk usage.
#[derive(Clone, Copy, Debug)]
pub(super) struct Demand {
    pub(super) rate: u64,
    pub(super) seconds: u64,
    pub(super) validators: u64,
    pub(super) signs_in_advance: bool,
    pub(super) pruning: Option<Pruning>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Pruning {
    pub(super) keep_blocks: u64,
    pub(super) epoch_blocks: u64,
}

impl Demand {
    /// Fails if the run would leave the file system short of space.
    pub(super) fn check(self, space: Space) -> Result<()> {
        let needed_bytes = self.bytes().saturating_add(RESERVE_BYTES + space.total_bytes / MARGIN_DIVISOR);
        ensure!(
            needed_bytes <= space.free_bytes,
            "this run needs about {} GB of disk space, but {} GB are free; free more, or prune with KEEP=1 and a lower ERA",
            needed_bytes.div_ceil(GIGABYTE),
            space.free_bytes / GIGABYTE
        );
        Ok(())
    }

    fn bytes(self) -> u64 {
        let kept_seconds = self.pruning.map_or(u64::MAX, Pruning::kept_seconds).min(self.seconds);
        let kept = self.rate.saturating_mul(kept_seconds);
        let all = self.rate.saturating_mul(self.seconds);

        let per_validator = kept.saturating_mul(STORED_BYTES).saturating_add((all - kept).saturating_mul(PRUNED_BYTES));
        let signed = if self.signs_in_advance { all.saturating_mul(SIGNED_BYTES) } else { 0 };
        per_validator.saturating_mul(self.validators).saturating_add(signed)
    }
}

impl Pruning {
    fn kept_seconds(self) -> u64 {
        self.epoch_blocks.saturating_mul(KEPT_ERAS_MAX).max(self.keep_blocks) / BLOCKS_PER_SECOND
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_run_at_full_rate_fits_a_small_disk_only_with_short_eras() {
        let space = Space { total_bytes: 270 * GIGABYTE, free_bytes: 70 * GIGABYTE };
        let check = |epoch_blocks: Option<u64>| {
            let pruning = epoch_blocks.map(|epoch_blocks| Pruning { keep_blocks: 1, epoch_blocks });
            let demand = Demand { rate: 10_000, seconds: 75 * 60, validators: 4, signs_in_advance: true, pruning };
            demand.check(space).map_err(|error| error.to_string())
        };
        assert!(check(None).is_err_and(|error| error.contains("about 101 GB of disk space, but 70 GB are free")));
        assert!(check(Some(10_240)).is_err());
        assert_eq!(check(Some(4_096)), Ok(()));
    }
}
