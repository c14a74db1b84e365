//! Index, by height, of the transactions that failed under protocol versions 1 and 2.
//!
//! Such a transaction did not consume its nonce, so only its receipt prevents it from being executed later. From
//! version 3 on, these are the only receipts that execution needs and the only ones in a snapshot. The index finds them
//! without scanning all past transactions.

use bizra_ledger::RECEIPT_BLOCKS;
use bizra_transaction::TransactionId;

use crate::state::record::{TransactionRecord, corrupt, numbered};
use crate::storage::{Database, Family, Fields, StorageError, View, Writes};

/// Prefix of the index keys in the `Ledger` family.
pub(crate) const FAILED: u8 = b'f';
/// Prefix of the keys that mark a cut-off in an epoch that charges for failed transactions.
pub(crate) const CHARGED: u8 = b'v';
/// Key of the height up to which the index is complete. Older node versions write blocks without updating the index.
const INDEXED_KEY: &[u8] = b"indexed";

/// Entries per write batch.
const ENTRIES_PER_WRITE: u32 = 10_000;

fn failed_key(height: u64, id: &TransactionId) -> Vec<u8> {
    [&numbered(FAILED, height)[..], &id.0].concat()
}

/// The id of a transaction and its stored record.
pub(crate) type StoredReceipt = ([u8; 32], Vec<u8>);

/// Adds a failed transaction to the index.
pub(crate) fn note(writes: &mut Writes<'_>, record: &TransactionRecord) -> Result<(), StorageError> {
    writes.put(Family::Ledger, &failed_key(record.receipt.height, &record.receipt.id), &record.encode())
}

/// Records that the index is complete up to an executed block.
pub(crate) fn mark_indexed(writes: &mut Writes<'_>, height: u64) -> Result<(), StorageError> {
    writes.put(Family::Ledger, INDEXED_KEY, &height.to_be_bytes())
}

/// Records that the rules in force at a cut-off charge for failed transactions.
pub(crate) fn mark_cutoff(writes: &mut Writes<'_>, cutoff: u64) -> Result<(), StorageError> {
    writes.put(Family::Ledger, &numbered(CHARGED, cutoff), &[])
}

/// True if failures are charged in the epoch of this cut-off.
pub(crate) fn are_charged(view: &View<'_>, cutoff: u64) -> Result<bool, StorageError> {
    Ok(view.get(Family::Ledger, &numbered(CHARGED, cutoff))?.is_some())
}

/// True if failures are known to be charged at every cut-off from this height on.
pub(crate) fn are_charged_since(database: &Database, height: u64) -> Result<bool, StorageError> {
    let first = database.scan(Family::Ledger, &[CHARGED])?.next().transpose()?;
    Ok(first.is_some_and(|(key, _)| *key <= numbered(CHARGED, height)[..]))
}

/// Builds the index from all receipts unless it is complete. This runs once for a database that an older version wrote
/// or that came from a snapshot. It is safe to interrupt and run again.
pub(crate) fn index(database: &Database, executed: u64) -> Result<(), StorageError> {
    let indexed = database.get(Family::Ledger, INDEXED_KEY)?;
    if indexed.as_deref() == Some(&executed.to_be_bytes()) {
        return Ok(());
    }

    let mut writes = database.writes();
    let mut waiting = 0;
    for item in database.scan(Family::Transactions, &[])? {
        let (id, value) = item?;
        let id = TransactionId((*id).try_into().map_err(|_| corrupt("the id of a transaction"))?);
        let record = TransactionRecord::decode(id, &value)?;
        if record.receipt.failure.is_none() {
            continue;
        }

        note(&mut writes, &record)?;
        waiting += 1;
        if waiting == ENTRIES_PER_WRITE {
            waiting = 0;
            std::mem::replace(&mut writes, database.writes()).commit_unsynced()?;
        }
    }

    mark_indexed(&mut writes, executed)?;
    writes.commit_synced()
}

/// True if an indexed receipt still prevents its transaction from being executed above this height.
pub(crate) fn remain(database: &Database, height: u64) -> Result<bool, StorageError> {
    let from = numbered(FAILED, height.saturating_sub(RECEIPT_BLOCKS));
    let first = database.scan(Family::Ledger, &from)?.next().transpose()?;
    Ok(first.is_some_and(|(key, _)| key.first() == Some(&FAILED)))
}

/// The indexed receipts that affect blocks above a cut-off, sorted by id.
pub(crate) fn listed(view: &View<'_>, cutoff: u64) -> Result<Vec<StoredReceipt>, StorageError> {
    let mut found = Vec::new();
    let from = numbered(FAILED, (cutoff + 1).saturating_sub(RECEIPT_BLOCKS));
    for item in view.scan(Family::Ledger, &from)? {
        let (key, value) = item?;
        let mut fields = Fields(&key);
        if fields.take() != Some([FAILED]) {
            break;
        }
        let (height, id) = fields.u64().zip(fields.take()).ok_or_else(|| corrupt("a failed transaction"))?;
        if height > cutoff {
            break;
        }
        found.push((id, value.into_vec()));
    }
    found.sort_by_key(|(id, _)| *id);
    Ok(found)
}

/// Removes the entries that no snapshot of a retained height needs.
pub(crate) fn prune(writes: &mut Writes<'_>, before: u64, oldest: u64) -> Result<(), StorageError> {
    writes.delete_range(Family::Ledger, &numbered(CHARGED, before), &numbered(CHARGED, oldest))?;
    let useless = oldest.saturating_sub(RECEIPT_BLOCKS + 1);
    writes.delete_range(Family::Ledger, &numbered(FAILED, 0), &numbered(FAILED, useless))
}

/// True if the database has the index. It is absent if only versions without the index have opened the database.
pub(crate) fn is_indexed(database: &Database) -> Result<bool, StorageError> {
    Ok(database.get(Family::Ledger, INDEXED_KEY)?.is_some())
}

/// True for the keys that [`index`] writes.
pub(crate) fn is_listed(family: Family, key: &[u8]) -> bool {
    family == Family::Ledger && (key == INDEXED_KEY || key.first() == Some(&FAILED))
}
