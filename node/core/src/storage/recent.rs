//! Holds the receipts of recent blocks until they are sorted into a table.
//!
//! Transaction ids arrive in random order. RocksDB would sort them all at once when it flushes its write buffer, at the
//! cost of several signature checks per entry, and the chain would stall as soon as the next buffers filled. A receipt
//! therefore reaches its table in three steps:
//! 1. It is written with the other effects of its checkpoint, with all receipts as one value in the family [`RECENT`].
//!    An in-memory copy serves reads.
//! 2. A background thread sorts [`ENTRIES_MAX`] receipts into a table file, which RocksDB ingests.
//! 3. The values in [`RECENT`] are deleted.
//!
//! After a crash, the process resumes at step 2. Nothing is lost, and duplicate entries are identical.

use std::sync::Arc;

use ahash::{HashMap, HashMapExt as _};
use parking_lot::{Mutex, RwLock};
use rocksdb::{IteratorMode, WriteBatch, WriteOptions};

use super::engine::Engine;
use super::sorter::{Sorter, ingest};
use super::{Entry, Family, StorageError, family_named};

/// Name of the family that holds one value of receipts per turn.
pub(super) const RECENT: &str = "recent";

/// Width of a transaction's id.
const KEY_BYTES: usize = 32;

/// Width of a stored receipt.
pub const RECEIPT_BYTES: usize = 37;

/// Number of receipts sorted at once. A hash table with 2^17 slots (9 MiB) holds them plus the excess of the last
/// checkpoint, so votes never wait for it to be resized.
const ENTRIES_MAX: usize = 6 << 14;

/// Temporary file name of the table being written.
const TABLE_NAME: &str = "receipts.tmp";

pub(super) type Key = [u8; KEY_BYTES];
pub(super) type Value = [u8; RECEIPT_BYTES];
type Table = HashMap<Key, Value>;

/// The receipts that are not in RocksDB's tables yet.
#[derive(Default)]
struct Tables {
    growing: Table,
    sorting: Arc<Table>,
    /// Number of the next turn.
    next: u64,
}

impl Tables {
    fn get(&self, key: &[u8]) -> Option<&Value> {
        let key: &Key = key.try_into().ok()?;
        self.growing.get(key).or_else(|| self.sorting.get(key))
    }
}

/// The unsorted receipts and the thread that sorts them.
#[derive(Default)]
pub(super) struct Recent {
    tables: Arc<RwLock<Tables>>,
    /// Held while a turn is in memory but not yet in the database. A turn must not be sorted before it is written.
    writing: Arc<Mutex<()>>,
    sorter: Sorter,
}

/// Builds an entry after checking the key and value lengths.
pub(super) fn entry(key: &[u8], value: &[u8]) -> Result<(Key, Value), StorageError> {
    let read = || Some((key.try_into().ok()?, value.try_into().ok()?));
    read().ok_or_else(|| StorageError::Corrupt("a receipt or its transaction's id has the wrong length".to_owned()))
}

impl Recent {
    /// Loads the receipts that the previous process left unsorted. A database that only older versions have opened has
    /// no such family.
    pub(super) fn load(database: &Engine) -> Result<Self, StorageError> {
        let mut tables = Tables::default();
        let Some(family) = database.cf_handle(RECENT) else { return Ok(Self::default()) };
        for item in database.iterator_cf(family, IteratorMode::Start) {
            let (number, entries) = item.map_err(database.failed())?;
            let number = (*number).try_into().map(u64::from_be_bytes);
            let number = number.map_err(|_| {
                StorageError::Corrupt("the sequence number of recent receipts has the wrong length".to_owned())
            })?;
            for bytes in entries.chunks(KEY_BYTES + RECEIPT_BYTES) {
                let (key, value) = bytes.split_at_checked(KEY_BYTES).unwrap_or_default();
                tables.growing.extend([entry(key, value)?]);
            }
            tables.next = number.saturating_add(1);
        }
        Ok(Self { tables: Arc::new(RwLock::new(tables)), writing: Arc::default(), sorter: Sorter::default() })
    }

    /// The value of a key, if it is among the unsorted receipts.
    pub(super) fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.tables.read().get(key).map(|value| value.to_vec())
    }

    /// All entries from a key on, in the order of their keys.
    pub(super) fn sorted(&self, from: &[u8]) -> Vec<Entry> {
        let tables = self.tables.read();
        let older = tables.sorting.iter().filter(|(key, _)| !tables.growing.contains_key(*key));
        let wanted = tables.growing.iter().chain(older).filter(|(key, _)| key.as_slice() >= from);
        let mut entries: Vec<Entry> =
            wanted.map(|(key, value)| (Box::from(*key) as _, Box::from(*value) as _)).collect();
        drop(tables);
        entries.sort_unstable();
        entries
    }

    /// Applies a turn's writes together with these entries. Readers see the entries slightly before the other writes.
    pub(super) fn write(
        &self,
        database: &Engine,
        mut batch: WriteBatch,
        options: &WriteOptions,
        entries: &[(Key, Value)],
    ) -> Result<(), StorageError> {
        let _writing = self.writing.lock();
        let mut bytes = Vec::with_capacity(entries.len() * (KEY_BYTES + RECEIPT_BYTES));
        for (key, value) in entries {
            bytes.extend_from_slice(key);
            bytes.extend_from_slice(value);
        }

        let mut tables = self.tables.write();
        batch.put_cf(family_named(database, RECENT)?, tables.next.to_be_bytes(), bytes);
        tables.next += 1;
        tables.growing.extend(entries.iter().copied());
        drop(tables);

        database.write_opt(batch, options).map_err(database.write_failed())
    }

    /// Starts a sort if enough entries have accumulated. Call it after a write.
    pub(super) fn sort_when_full(&self, database: &Arc<Engine>) -> Result<(), StorageError> {
        let backlog = self.tables.read().growing.len() / ENTRIES_MAX;
        if backlog == 0 {
            return Ok(());
        }

        let database = Arc::clone(database);
        let tables = Arc::clone(&self.tables);
        let writing = Arc::clone(&self.writing);
        self.sorter.begin(backlog, move || sort(&database, &tables, &writing))
    }

    /// Sorts all entries before returning.
    pub(super) fn settle(&self, database: &Engine) -> Result<(), StorageError> {
        self.sorter.now(|| sort(database, &self.tables, &self.writing))
    }
}

/// Performs steps 2 and 3. Only one sort runs at a time.
fn sort(database: &Engine, tables: &RwLock<Tables>, writing: &Mutex<()>) -> Result<(), StorageError> {
    let (table, next) = {
        let _writing = writing.lock();
        let mut tables = tables.write();
        let empty = Table::with_capacity(tables.growing.len().min(ENTRIES_MAX));
        let mut table = std::mem::replace(&mut tables.growing, empty);
        // Include the entries of a previous sort that failed.
        for (key, value) in tables.sorting.iter() {
            table.entry(*key).or_insert(*value);
        }
        tables.sorting = Arc::new(table);
        (Arc::clone(&tables.sorting), tables.next)
    };

    if !table.is_empty() {
        let mut entries: Vec<(&Key, &Value)> = table.iter().collect();
        entries.sort_unstable_by_key(|(key, _)| **key);
        ingest(database, Family::Transactions, TABLE_NAME, entries.into_iter().map(Ok))?;
        database
            .delete_range_cf(family_named(database, RECENT)?, 0_u64.to_be_bytes(), next.to_be_bytes())
            .map_err(database.write_failed())?;
    }

    tables.write().sorting = Arc::default();
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::super::Database;
    use super::*;

    /// Pseudorandom keys.
    fn key(number: usize) -> Key {
        let mut key = [0; KEY_BYTES];
        key[..8].copy_from_slice(&(number as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes());
        key
    }

    fn put(database: &Database, numbers: std::ops::Range<usize>, value: u8) {
        let mut writes = database.writes();
        numbers.for_each(|number| writes.put(Family::Transactions, &key(number), &[value; RECEIPT_BYTES]).unwrap());
        writes.commit_unsynced().unwrap();
    }

    fn check(database: &Database, count: usize, value: impl Fn(usize) -> u8) {
        for number in 0..count {
            let found = database.get(Family::Transactions, &key(number)).unwrap();
            assert_eq!(found.unwrap(), [value(number); RECEIPT_BYTES], "{number}");
        }
        let keys: Vec<_> = database.scan(Family::Transactions, &[]).unwrap().map(|item| item.unwrap().0).collect();
        assert_eq!(keys.len(), count, "each once");
        assert!(keys.is_sorted());
        assert_eq!(database.get(Family::Transactions, &key(count)).unwrap(), None);
    }

    #[test]
    fn receipts_are_found_before_while_and_after_they_are_sorted_and_after_a_restart() {
        let folder = tempfile::tempdir().unwrap();
        let database = Database::open(folder.path()).unwrap();
        let count = ENTRIES_MAX + 1_000;
        for start in (0..count).step_by(1_000) {
            put(&database, start..(start + 1_000).min(count), 1);
        }
        check(&database, count, |_| 1);
        // A later write replaces an entry that is sorted or being sorted.
        put(&database, 10..20, 2);
        let value = |number| if (10..20).contains(&number) { 2 } else { 1 };
        check(&database, count, value);
        drop(database);
        check(&Database::open_read_only(folder.path()).unwrap(), count, value);
        let database = Database::open(folder.path()).unwrap();
        check(&database, count, value);
        database.settle(Family::Transactions).unwrap();
        assert_eq!(database.recent.sorted(&[]), []);
        check(&database, count, value);
        drop(database);
        let database = Database::open(folder.path()).unwrap();
        assert!(database.recent.sorted(&[]).is_empty(), "what is sorted is not sorted again");
        check(&database, count, value);
    }

    /// RocksDB ingests a table by creating a hard link. A crash may leave the original name behind.
    #[test]
    fn a_leftover_link_to_a_live_table_is_not_overwritten() {
        let folder = tempfile::tempdir().unwrap();
        let database = Database::open(folder.path()).unwrap();
        put(&database, 0..1_000, 1);
        database.settle(Family::Transactions).unwrap();
        let files = std::fs::read_dir(folder.path()).unwrap().map(|file| file.unwrap().path());
        let table = files.filter(|file| file.extension().is_some_and(|kind| kind == "sst")).max().unwrap();
        std::fs::hard_link(table, folder.path().join(TABLE_NAME)).unwrap();
        put(&database, 1_000..1_100, 1);
        database.settle(Family::Transactions).unwrap();
        drop(database);
        check(&Database::open(folder.path()).unwrap(), 1_100, |_| 1);
    }

    #[test]
    fn wrong_key_and_value_lengths_are_rejected() {
        let folder = tempfile::tempdir().unwrap();
        let database = Database::open(folder.path()).unwrap();
        assert!(database.writes().put(Family::Transactions, &[1; 31], &[0; RECEIPT_BYTES]).is_err());
        assert!(database.writes().put(Family::Transactions, &[1; 32], &[0; 36]).is_err());
    }
}
