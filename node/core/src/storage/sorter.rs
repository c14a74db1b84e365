//! Builds table files on a background thread that votes do not wait for (ADR 0035).

use std::path::Path;

use parking_lot::Mutex;
use rocksdb::{IngestExternalFileOptions, Options, SstFileWriter};

use super::engine::Engine;
use super::{COMPRESSION, Family, Job, StorageError, cannot, family_named};

/// Maximum backlog, in multiples of the amount sorted at once. Beyond it, writes wait for the thread.
const BACKLOG_MAX: usize = 8;

/// Ensures that only one sort runs at a time.
#[derive(Default)]
pub(super) struct Sorter(Mutex<Job>);

impl Sorter {
    /// Starts a sort unless the previous one is still running. `backlog` is the unsorted data in multiples of the
    /// amount sorted at once. Fails if the previous sort failed.
    pub(super) fn begin(
        &self,
        backlog: usize,
        sort: impl FnOnce() -> Result<(), StorageError> + Send + 'static,
    ) -> Result<(), StorageError> {
        let mut last = self.0.lock();
        last.poll()?;
        if last.is_pending() && backlog < BACKLOG_MAX {
            return Ok(());
        }
        last.wait()?;

        *last = Job::start("sorter", move || {
            crate::util::background::yield_here();
            // The next sort returns this error, but on an idle chain that may be much later.
            sort().inspect_err(|error| tracing::error!(%error, "cannot sort data into a table"))
        })?;
        Ok(())
    }

    /// Sorts on the calling thread, after the last sort has ended.
    pub(super) fn now(&self, sort: impl FnOnce() -> Result<(), StorageError>) -> Result<(), StorageError> {
        let mut last = self.0.lock();
        last.wait()?;
        sort()
    }
}

/// Writes ascending entries to the table file `name` and ingests it into a family. There must be at least one entry,
/// and all must belong to turns that are already written.
pub(super) fn ingest(
    database: &Engine,
    family: Family,
    name: &str,
    entries: impl Iterator<Item = Result<(impl AsRef<[u8]>, impl AsRef<[u8]>), StorageError>>,
) -> Result<(), StorageError> {
    // An ingested table survives a power loss, so the turns that it came from must be durable too.
    database.flush_wal(true).map_err(database.write_failed())?;

    let mut options = Options::default();
    options.set_compression_type(COMPRESSION);
    options.set_block_based_table_factory(&family.table());

    let path = Path::new(database.path()).join(name);
    // RocksDB ingests a table by creating a hard link and then removing this name, and a crash may undo the removal.
    // Overwriting the file would then destroy a live table.
    if let Err(error) = std::fs::remove_file(&path)
        && error.kind() != std::io::ErrorKind::NotFound
    {
        return Err(cannot("remove", &path)(error));
    }

    let mut writer = SstFileWriter::create(&options);
    writer.open(&path).map_err(database.write_failed())?;
    for entry in entries {
        let (key, value) = entry?;
        writer.put(key, value).map_err(database.write_failed())?;
    }
    writer.finish().map_err(database.write_failed())?;

    let mut options = IngestExternalFileOptions::default();
    options.set_move_files(true);
    database
        .ingest_external_file_cf_opts(family_named(database, family.name())?, &options, vec![path])
        .map_err(database.write_failed())
}
