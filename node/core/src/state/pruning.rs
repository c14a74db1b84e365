//! Prunes the data that the ledger keeps only to serve queries about old heights.
//!
//! The current state is never pruned. Compaction removes previous values and receipts. Range deletes remove roots and
//! checkpoints.

use bizra_ledger::RECEIPT_BLOCKS;

use super::checkpoint::{checkpoint_key, summary_key};
use super::legacy::failures;
use super::record::{SUPERSEDED, corrupt, numbered, totals_key};
use crate::storage::{Database, Family, StorageError, Writes};

/// Key of the oldest retained height in the `Ledger` family.
pub(super) const OLDEST_KEY: &[u8] = b"oldest";

/// The oldest height that can be queried, or 0 if nothing was pruned.
pub(super) fn oldest_retained(database: &Database) -> Result<u64, StorageError> {
    let Some(value) = database.get(Family::Ledger, OLDEST_KEY)? else { return Ok(0) };
    let fixed = value.as_slice().try_into().map_err(|_| corrupt("the oldest height"))?;
    Ok(u64::from_be_bytes(fixed))
}

/// Records `oldest` as the oldest retained height and removes the data below it. Call [`forget_history`] after the
/// writes are applied.
pub fn prune_ledger(writes: &mut Writes<'_>, before: u64, oldest: u64) -> Result<(), StorageError> {
    writes.put(Family::Ledger, OLDEST_KEY, &oldest.to_be_bytes())?;
    writes.delete_range(Family::Ledger, &summary_key(before), &summary_key(oldest))?;
    writes.delete_range(Family::Ledger, &checkpoint_key(before), &checkpoint_key(oldest))?;
    writes.delete_range(Family::Ledger, &totals_key(before), &totals_key(oldest))?;
    writes.delete_range(Family::Ledger, &numbered(SUPERSEDED, before), &numbered(SUPERSEDED, oldest))?;
    failures::prune(writes, before, oldest)
}

/// Lets compaction drop previous values that no retained height needs, and old receipts. A receipt is dropped once it
/// is outside both the retention period and the window in which it blocks re-execution. That window is counted back
/// from `cutoff`, the oldest cut-off height for which a snapshot may still be created.
pub fn forget_history(database: &Database, oldest: u64, cutoff: u64) -> Result<(), StorageError> {
    database.forget_through(oldest, oldest.min(cutoff.saturating_sub(RECEIPT_BLOCKS + 1)))
}

/// Lets compaction drop the receipts below `oldest` even within that window, if execution and the snapshots from
/// `cutoff` on do not need them. That is the case once every transaction with a receipt has used its nonce.
pub fn forget_receipts(database: &Database, oldest: u64, cutoff: u64) -> Result<(), StorageError> {
    if failures::are_charged_since(database, cutoff)? && !failures::remain(database, oldest)? {
        database.forget_through(oldest, oldest.saturating_sub(1))?;
    }
    Ok(())
}
