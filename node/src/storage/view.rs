//! Reading the database as it was at one moment.

use rocksdb::ReadOptions;

use super::runs::Merged;
use super::{Database, Entry, Family, StorageError, failed};

/// The database at one moment.
pub struct View<'a> {
    pub(super) database: &'a Database,
    pub(super) snapshot: rocksdb::Snapshot<'a>,
}

/// So many steps cost less than a seek.
const CURSOR_STEPS: u32 = 8;

/// For what is read once, front to back: what queries keep in the cache stays there.
fn once() -> ReadOptions {
    let mut options = ReadOptions::default();
    options.set_total_order_seek(true);
    options.fill_cache(false);
    options
}

impl View<'_> {
    /// A walk that begins at the first entry of [`Family::History`].
    pub fn history(&self) -> Result<Cursor<'_>, StorageError> {
        let mut tables = self.snapshot.raw_iterator_cf_opt(self.database.family(Family::History)?, once());
        tables.seek_to_first();
        let mut runs = Merged::read(&self.database.db, &self.snapshot)?;
        Ok(Cursor { tables, of_runs: runs.next().transpose()?, runs })
    }

    /// Reads one value of another family.
    pub fn get(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        self.snapshot.get_cf(self.database.family(family)?, key).map_err(failed)
    }

    /// Iterates over keys of another family at or after `from`, in key order.
    pub fn scan<'s>(
        &'s self,
        family: Family,
        from: &'s [u8],
    ) -> Result<impl Iterator<Item = Result<Entry, StorageError>> + 's, StorageError> {
        let mode = rocksdb::IteratorMode::From(from, rocksdb::Direction::Forward);
        let iterator = self.snapshot.iterator_cf_opt(self.database.family(family)?, once(), mode);
        Ok(iterator.map(|item| item.map_err(failed)))
    }
}

/// Key and value in place.
pub type BorrowedEntry<'c> = (&'c [u8], &'c [u8]);

/// A walk over history that can leave entries out.
pub struct Cursor<'v> {
    tables: rocksdb::DBRawIterator<'v>,
    /// The present entry of the runs, and those behind it.
    of_runs: Option<Entry>,
    runs: Merged,
}

impl Cursor<'_> {
    /// The present entry; `None` behind the last.
    pub fn entry(&self) -> Result<Option<BorrowedEntry<'_>>, StorageError> {
        let of_tables = self.tables.item();
        if of_tables.is_none() {
            self.tables.status().map_err(failed)?;
        }
        let of_runs = self.of_runs.iter().map(|(key, value)| (&key[..], &value[..]));
        Ok(of_runs.chain(of_tables).min_by_key(|(key, _)| *key))
    }

    /// Goes to the first entry at or after a key that lies ahead.
    pub fn advance(&mut self, to: &[u8]) -> Result<(), StorageError> {
        while self.of_runs.as_ref().is_some_and(|(key, _)| &key[..] < to) {
            self.of_runs = self.runs.next().transpose()?;
        }
        for _ in 0..CURSOR_STEPS {
            if self.tables.key().is_none_or(|key| key >= to) {
                return Ok(());
            }
            self.tables.next();
        }
        self.tables.seek(to);
        Ok(())
    }
}
