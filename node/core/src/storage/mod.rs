//! The node's RocksDB database. Each module owns its column families and is their only reader and writer. A driver turn
//! writes one atomic, synced batch. The effects of blocks are deferred to the batch of their checkpoint.
//!
//! [`Database`] is the shared handle, and [`Family`] lists the column families. Write through a [`Writes`] batch. Read
//! single keys from the handle, or take a [`View`] if several reads must see the same point in time.
//!
//! Four kinds of data take a different path to disk, so that votes do not wait for RocksDB. Reads hide the difference.
//!
//! | Data | Module | Where it is held |
//! | --- | --- | --- |
//! | Batch bodies | `segments` | In append-only files, to which the database points |
//! | Effects of blocks | `deferred` | In memory, until the next checkpoint |
//! | Receipts | `recent` | In one value per checkpoint, until a background thread sorts them into a table |
//! | History | `runs` | In one value per checkpoint, until a background thread merges it into a table |

mod account_cache;
mod deferred;
mod engine;
mod families;
mod files;
pub mod format;
mod job;
mod log_format;
mod logs;
mod merge;
mod recent;
mod runs;
mod segments;
mod sorter;
mod space;
mod torn;
mod unreadable;
mod view;
mod writes;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::RwLock;
use prometheus::IntCounter;
use rocksdb::{Cache, ColumnFamily, ColumnFamilyDescriptor, DB, DBRecoveryMode, Options, ReadOptions};

pub(crate) use bizra_ledger::Fields;
pub use bizra_ledger::StorageError;
pub use deferred::Slice;
use deferred::{Deferred, Found};
use engine::Engine;
pub use engine::register_metrics;
pub use families::Family;
use families::{COMPRESSION, PRUNED_PERCENT_MAX};
pub use files::{FilesReport, check_files};
pub(crate) use job::Job;
pub(crate) use merge::merge;
pub use recent::RECEIPT_BYTES;
use recent::{RECENT, Recent};
use runs::{Merged, RUNS, Runs};
pub use runs::{Name, Run, history_key};
use segments::{SEGMENTS, Segments};
pub use space::{Footprint, Space};
pub(crate) use unreadable::{quotes, reports_damage};
pub use view::{BorrowedEntry, Cursor, View};
use writes::Effects;
pub use writes::{FrozenEffects, Writes};

use crate::supervision::Supervisor;

/// Treats an incomplete last record of a log as a torn, unacknowledged write, and any other invalid record as
/// corruption. RocksDB's default would silently discard everything after an invalid record.
const RECOVERY: DBRecoveryMode = DBRecoveryMode::TolerateCorruptedTailRecords;

/// Size of the block cache that all families share. By default, each family would have its own cache, which fills over
/// hours.
const CACHE_BYTES: usize = 64 << 20;

/// Total size of all write buffers. Without a limit, the buffers of rarely written families fill over many minutes.
const WRITE_BUFFERS_BYTES: usize = 128 << 20;

/// The extensions of tables, blobs, write-ahead logs and segments. None exists before the file `CURRENT` does.
const DATA_EXTENSIONS: [&str; 4] = ["sst", "blob", "log", segments::EXTENSION];

/// Minimum keys that one core reads from RocksDB.
const READS_PER_CORE_MIN: usize = 256;

/// Bytes that a flush or compaction writes between incremental syncs.
const FLUSH_BYTES: u64 = 1 << 20;

/// Converts a RocksDB error to a storage error. RocksDB's message identifies the location. Once the database is open,
/// use [`Engine::failed`].
fn failed(error: rocksdb::Error) -> StorageError {
    match error.kind() {
        rocksdb::ErrorKind::Corruption => StorageError::Corrupt(error.into_string()),
        _ => StorageError::Failed(error.into_string()),
    }
}

/// Wraps an I/O error with the action and the path.
pub(crate) fn cannot<'a>(action: &'static str, path: &'a Path) -> impl FnOnce(std::io::Error) -> StorageError + 'a {
    move |error| StorageError::Failed(format!("cannot {action} {}: {error}", path.display()))
}

/// Families for this module's internal bookkeeping. No other module reads or writes them.
const OWN_FAMILIES: [&str; 3] = [RECENT, RUNS, SEGMENTS];

fn family_named<'d>(database: &'d DB, name: &str) -> Result<&'d ColumnFamily, StorageError> {
    database.cf_handle(name).ok_or_else(|| StorageError::Corrupt(format!("column family {name} is missing")))
}

/// A key and its value.
pub type Entry = (Box<[u8]>, Box<[u8]>);

/// Heights at or below which background compaction drops a family's entries. They are never deleted individually.
#[derive(Debug, Default)]
struct Horizons {
    history: AtomicU64,
    transactions: AtomicU64,
}

/// Handle to the node's database; cheap to clone.
#[derive(Clone)]
pub struct Database {
    db: Arc<Engine>,
    recent: Arc<Recent>,
    runs: Arc<Runs>,
    segments: Arc<Segments>,
    deferred: Arc<RwLock<Deferred>>,
    horizons: Arc<Horizons>,
}

/// Half of the process's open file limit. An archive node eventually has more tables than that, and connections need
/// the rest.
fn tables_open_max() -> i32 {
    let files = rustix::process::getrlimit(rustix::process::Resource::Nofile).current.unwrap_or(u64::MAX);
    i32::try_from(files / 2).unwrap_or(i32::MAX)
}

/// Adds the options of a writable database on a volume with this space.
fn writable_options(mut options: Options, space: Space) -> Result<Options, StorageError> {
    if space.free_bytes < 2 * space.working_bytes() {
        // A preallocated log would take the space that pruning needs.
        options = options.get_options_from_string("allow_fallocate=false").map_err(failed)?;
    }

    options.create_if_missing(true);
    options.create_missing_column_families(true);
    // The third job runs only when tables pile up, as they would behind a long compaction of pruned data.
    options.set_max_background_jobs(3);
    options.set_max_open_files(tables_open_max());
    // Sync incrementally, so that flushes do not delay syncs of the write-ahead log.
    options.set_bytes_per_sync(FLUSH_BYTES);
    options.set_max_total_wal_size(space.log_bytes());
    options.set_db_write_buffer_size(WRITE_BUFFERS_BYTES);
    // RocksDB's text log would otherwise grow until the next restart.
    options.set_max_log_file_size(space.table_bytes() as usize);
    options.set_keep_log_file_num(4);
    // Concurrent writes would ignore the accounts' insert hints.
    options.set_allow_concurrent_memtable_write(false);
    Ok(options)
}

impl Database {
    /// True if `directory` holds a database, even one that has lost the file which names its manifest.
    pub fn exists(directory: &Path) -> bool {
        let is_data =
            |path: &Path| path.extension().is_some_and(|found| DATA_EXTENSIONS.iter().any(|data| found == *data));
        let mut entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
        directory.join("CURRENT").exists() || entries.any(|entry| is_data(&entry.path()))
    }

    /// Opens or creates the database in `directory`.
    pub fn open(directory: &Path) -> Result<Self, StorageError> {
        Self::open_for_writing(directory).map_err(|error| unreadable::classify(directory, error))
    }

    fn open_for_writing(directory: &Path) -> Result<Self, StorageError> {
        format::check(directory)?;
        let options = logs::options(directory)?;
        format::record(directory, format::WRITTEN)?;
        let space = Space::of(directory)?;
        let options = writable_options(options, space)?;

        let horizons = Arc::new(Horizons::default());
        let cache = Cache::new_lru_cache(CACHE_BYTES);
        let families = Family::ALL.map(|family| {
            ColumnFamilyDescriptor::new(family.name(), family.options(&cache, Arc::clone(&horizons), space))
        });
        let own = [
            ColumnFamilyDescriptor::new(RECENT, Options::default()),
            // These two families are read like blocks, so they share the cache.
            ColumnFamilyDescriptor::new(RUNS, Family::Blocks.options(&cache, Arc::clone(&horizons), space)),
            ColumnFamilyDescriptor::new(SEGMENTS, Family::Blocks.options(&cache, Arc::clone(&horizons), space)),
        ];
        let families = families.into_iter().chain(own);
        let db = Engine::new(DB::open_cf_descriptors(&options, directory, families).map_err(failed)?);
        crate::util::background::yield_rocksdb();

        let recent = Arc::new(Recent::load(&db)?);
        let runs = Arc::new(Runs::open(&db)?);
        let segments = Arc::new(Segments::open(&db, space.segment_bytes())?);
        let database = Self { db: Arc::new(db), recent, runs, segments, deferred: Arc::default(), horizons };
        database.set_options(&families::merge_by_size())?;
        Ok(database)
    }

    /// Opens an existing database without changing anything in it.
    pub fn open_read_only(directory: &Path) -> Result<Self, StorageError> {
        Self::open_for_reading(directory).map_err(|error| unreadable::classify(directory, error))
    }

    fn open_for_reading(directory: &Path) -> Result<Self, StorageError> {
        format::check(directory)?;
        let options = logs::options(directory)?;

        // Databases of older versions lack some families.
        let names = DB::list_cf(&options, directory).map_err(failed)?;
        let names = names.iter().filter(|name| {
            OWN_FAMILIES.contains(&name.as_str()) || Family::ALL.iter().any(|family| family.name() == *name)
        });
        let db = Engine::new(DB::open_cf_for_read_only(&options, directory, names, false).map_err(failed)?);

        let recent = Arc::new(Recent::load(&db)?);
        Ok(Self {
            db: Arc::new(db),
            recent,
            runs: Arc::default(),
            segments: Arc::default(),
            deferred: Arc::default(),
            horizons: Arc::default(),
        })
    }

    /// True if any process, including this one, holds RocksDB's lock file in `directory`.
    pub fn is_in_use(directory: &Path) -> Result<bool, StorageError> {
        let file = match std::fs::OpenOptions::new().read(true).write(true).open(directory.join("LOCK")) {
            Ok(file) => file,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(false),
            Err(error) => return Err(StorageError::Failed(format!("cannot open the database's lock: {error}"))),
        };
        match rustix::fs::fcntl_lock(&file, rustix::fs::FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Ok(false),
            Err(rustix::io::Errno::AGAIN | rustix::io::Errno::ACCESS) => Ok(true),
            Err(error) => Err(StorageError::Failed(format!("cannot test the database's lock: {error}"))),
        }
    }

    /// Makes this the node's own database: damage that any handle finds from now on stops the node.
    pub(crate) fn report_damage_to(&self, supervisor: &Supervisor) {
        self.db.set_supervisor(supervisor);
    }

    /// Counts the reads that fail on any handle from now on.
    pub(crate) fn count_failed_reads_in(&self, counter: IntCounter) {
        self.db.set_read_failures(counter);
    }

    fn family(&self, family: Family) -> Result<&ColumnFamily, StorageError> {
        family_named(&self.db, family.name())
    }

    /// Reads one value.
    pub fn get(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        // The driver reads other families, and must not wait for the executor's lock.
        if family.has_effects()
            && let Found::Here(value) = self.deferred.read().get(family, key)
        {
            return Ok(value.map(<[u8]>::to_vec));
        }

        if let Some(value) = self.unsorted(family, key)? {
            return Ok(Some(value));
        }
        let value = self.db.get_cf(self.family(family)?, key).map_err(self.db.failed())?;
        value.map_or(Ok(None), |value| self.resolve(family, key, value))
    }

    /// The value of a key that is written but not yet sorted into its family.
    fn unsorted(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        match family {
            Family::Transactions => Ok(self.recent.get(key)),
            Family::History => runs::get(&self.db, key),
            _ => Ok(None),
        }
    }

    /// Resolves a stored value, which for a batch body may be a pointer into a segment.
    fn resolve(&self, family: Family, key: &[u8], value: Vec<u8>) -> Result<Option<Vec<u8>>, StorageError> {
        if family == Family::Batches { segments::resolve(&self.db, key, value) } else { Ok(Some(value)) }
    }

    /// Reads many values of one family. The results are in the order of the keys.
    pub fn get_many<'k>(
        &self,
        family: Family,
        keys: impl Iterator<Item = &'k [u8]>,
    ) -> Result<Vec<Option<Slice>>, StorageError> {
        let keys: Vec<_> = keys.collect();
        let mut values = Vec::with_capacity(keys.len());
        let mut missing = Vec::new();

        let deferred = self.deferred.read();
        deferred.prefetch(family, &keys);
        for (place, key) in keys.iter().enumerate() {
            values.push(match deferred.get(family, key) {
                Found::Here(value) => value.map(Slice::from),
                Found::NotDeferred => {
                    let recent = self.unsorted(family, key)?;
                    if recent.is_none() {
                        missing.push(place);
                    }
                    recent.map(Slice::from)
                }
            });
        }
        drop(deferred);

        let handle = self.family(family)?;
        let stored = crate::util::parallel::map_pieces(&missing, READS_PER_CORE_MIN, |places| {
            self.db.batched_multi_get_cf(handle, places.iter().map(|place| keys[*place]), false)
        });
        for (&place, value) in missing.iter().zip(stored.into_iter().flatten()) {
            if let Some(value) = value.map_err(self.db.failed())? {
                values[place] = self.resolve(family, keys[place], value.to_vec())?.map(Slice::from);
            }
        }
        Ok(values)
    }

    /// Iterates over keys at or after `from`, in key order.
    pub fn scan<'a>(
        &'a self,
        family: Family,
        from: &'a [u8],
    ) -> Result<impl Iterator<Item = Result<Entry, StorageError>> + 'a, StorageError> {
        let mode = rocksdb::IteratorMode::From(from, rocksdb::Direction::Forward);
        // Hold the lock until the iterator exists, so that no effects move to the database in between.
        let deferred = family.has_effects().then(|| self.deferred.read());

        // Entries that are sorted in the meantime appear in both sources.
        let recent = if family == Family::Transactions { self.recent.sorted(from) } else { Vec::new() };
        let runs = (family == Family::History).then(|| Merged::read(&self.db, &self.db.snapshot())).transpose()?;
        let runs = runs.into_iter().flatten().skip_while(move |item| item.as_ref().is_ok_and(|(key, _)| **key < *from));
        let unsorted = recent.into_iter().map(Ok).chain(runs);

        let tables = self.db.iterator_cf(self.family(family)?, mode);
        let written = merge(unsorted, tables.map(|item| item.map_err(self.db.failed())));
        let written = written.map(move |item| {
            let (key, value) = item?;
            let value = self.resolve(family, &key, value.into_vec())?;
            Ok((key, value.map(Vec::into_boxed_slice)))
        });

        let unwritten = deferred.map_or_default(|deferred| deferred.sorted(family, from));
        let all = merge(unwritten.into_iter().map(Ok), written);
        // An entry without a value was deleted.
        Ok(all.filter_map(|item| item.map(|(key, value)| Some((key, value?))).transpose()))
    }

    /// Iterates over the entries of [`Family::History`] of one name, from a checkpoint on.
    pub fn history_of(
        &self,
        name: &Name,
        checkpoint: u64,
    ) -> Result<impl Iterator<Item = Result<Entry, StorageError>> + use<'_>, StorageError> {
        let runs = runs::of(&self.db, &[*name], checkpoint)?;
        let mut options = ReadOptions::default();
        options.set_iterate_range(history_key(name, checkpoint)..history_key(name, u64::MAX));
        let tables = self.db.iterator_cf_opt(self.family(Family::History)?, options, rocksdb::IteratorMode::Start);
        Ok(merge(runs.into_iter().map(Ok), tables.map(|item| item.map_err(self.db.failed()))))
    }

    /// Entries of [`Family::History`], in no order. They include the last `limit` of each name up to a checkpoint.
    pub fn history_until(&self, names: &[Name], checkpoint: u64, limit: usize) -> Result<Vec<Entry>, StorageError> {
        let mut entries = runs::of(&self.db, names, 0)?;
        for name in names {
            let mut options = ReadOptions::default();
            options.set_iterate_range(history_key(name, 0)..history_key(name, checkpoint.saturating_add(1)));
            let tables = self.db.iterator_cf_opt(self.family(Family::History)?, options, rocksdb::IteratorMode::End);
            for item in tables.take(limit) {
                entries.push(item.map_err(self.db.failed())?);
            }
        }
        Ok(entries)
    }

    /// A point-in-time view of the database. It excludes deferred effects, unsettled receipts and bodies in segments.
    /// While it is held, data deleted in the meantime stays on disk.
    pub fn view(&self) -> View<'_> {
        View { database: self, snapshot: self.db.snapshot() }
    }

    /// Reads every entry of every family, bypassing the cache, and returns their number. Detects corrupt tables, blobs
    /// and segments.
    pub fn read_all(&self) -> Result<u64, StorageError> {
        let mut entries = 0;
        let families = Family::ALL.map(|family| self.family(family)).into_iter();
        let own = OWN_FAMILIES.iter().filter_map(|name| self.db.cf_handle(name));
        for family in families.chain(own.map(Ok)) {
            let mut options = ReadOptions::default();
            options.set_verify_checksums(true);
            options.fill_cache(false);
            for item in self.db.iterator_cf_opt(family?, options, rocksdb::IteratorMode::Start) {
                item.map_err(self.db.failed())?;
                entries += 1;
            }
        }
        segments::read_all(&self.db)?;
        Ok(entries)
    }

    /// Frees the disk space of segments whose bodies were all removed. Call it from one thread only.
    pub fn remove_unneeded_segments(&self) -> Result<(), StorageError> {
        segments::remove_unneeded(&self.db)
    }

    /// Lets compaction drop history and receipts at or below these heights. The height is the suffix of a history key
    /// and the prefix of a receipt. Those heights must no longer be read. The horizons reset to 0 at every start.
    pub fn forget_through(&self, history: u64, transactions: u64) -> Result<(), StorageError> {
        self.horizons.transactions.fetch_max(transactions, Ordering::Relaxed);
        let is_first_pruning = self.horizons.history.load(Ordering::Relaxed) == 0 && history > 0;
        if is_first_pruning {
            let merging = format!("{{max_size_amplification_percent={PRUNED_PERCENT_MAX};}}");
            self.set_options(&[("compaction_options_universal", merging)])?;
        }
        self.horizons.history.fetch_max(history, Ordering::Relaxed);
        Ok(())
    }

    /// Changes options of the universally compacted families only.
    fn set_options(&self, options: &[(&str, String)]) -> Result<(), StorageError> {
        let options: Vec<(&str, &str)> = options.iter().map(|(name, value)| (*name, value.as_str())).collect();
        for family in Family::MERGED_BY_SIZE {
            self.db.set_options_cf(self.family(family)?, &options).map_err(self.db.write_failed())?;
        }
        Ok(())
    }

    /// Moves a family's written but unsorted entries into its tables.
    pub fn settle(&self, family: Family) -> Result<(), StorageError> {
        match family {
            Family::Transactions => self.recent.settle(&self.db),
            Family::History => self.runs.settle(&self.db),
            _ => Ok(()),
        }
    }

    /// Compacts a family now, which applies [`Self::forget_through`] to all of it. Takes as long as rewriting it.
    pub fn compact(&self, family: Family) -> Result<(), StorageError> {
        self.settle(family)?;
        self.db.compact_range_cf(self.family(family)?, None::<&[u8]>, None::<&[u8]>);
        Ok(())
    }

    /// Makes all earlier commits durable, except for deferred effects.
    pub fn sync(&self) -> Result<(), StorageError> {
        self.db.flush_wal(true).map_err(self.db.write_failed())
    }

    /// Starts an empty set of writes.
    pub fn writes(&self) -> Writes<'_> {
        Writes::new(self, Effects::Now)
    }

    /// Starts a set of writes for the thread that executes blocks. The blocks' effects stay in memory until
    /// [`Writes::include_deferred`].
    pub fn writes_deferring_effects(&self) -> Writes<'_> {
        Writes::new(self, Effects::Deferred)
    }

    /// Separates the effects that are deferred now from later ones, so that another thread can write them. They stay
    /// readable.
    pub fn freeze_effects(&self) -> FrozenEffects {
        FrozenEffects(self.deferred.write().freeze())
    }

    /// Starts a set of writes that includes frozen effects. Commit them in the order in which they were frozen.
    pub fn writes_with(&self, effects: FrozenEffects) -> Writes<'_> {
        Writes::new(self, Effects::Frozen(effects))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn blob_files_of_earlier_releases_are_read_until_their_bodies_are_pruned() {
        let folder = tempfile::tempdir().unwrap();
        let blob_files = |database: &Database| {
            database.db.property_int_value_cf(database.family(Family::Batches).unwrap(), "rocksdb.num-blob-files")
        };
        for (key, is_earlier) in [(b"old", true), (b"new", false)] {
            let database = Database::open(folder.path()).unwrap();
            if is_earlier {
                let family = database.family(Family::Batches).unwrap();
                database.db.set_options_cf(family, &[("enable_blob_files", "true")]).unwrap();
            }
            let mut writes = database.writes();
            writes.put(Family::Batches, key, &[1; 4_000]).unwrap();
            writes.commit_unsynced().unwrap();
            database.compact(Family::Batches).unwrap();
            assert_eq!(blob_files(&database), Ok(Some(1)));
        }
        let database = Database::open(folder.path()).unwrap();
        assert_eq!(database.get(Family::Batches, b"old").unwrap().unwrap(), [1; 4_000]);
        let mut writes = database.writes();
        writes.delete(Family::Batches, b"old").unwrap();
        writes.commit_unsynced().unwrap();
        database.compact(Family::Batches).unwrap();
        assert_eq!(blob_files(&database), Ok(Some(0)));
    }
}
