//! The open RocksDB instance, and the one place that reports damage to its files.
//!
//! A node that finds damage in its own database stops, whichever thread reads it. Damage is a failed checksum, an
//! [unreadable] file, or a segment file that lacks a body which the database still points to. An absent entry is not
//! damage, because pruning may have just removed it. A database without a supervisor, such as a partial download, only
//! returns the error.

use std::ops::Deref;
use std::sync::OnceLock;

use bizra_monitoring::Registry;
use prometheus::IntCounter;
use rocksdb::DB;

use super::{StorageError, failed, unreadable};
use crate::supervision::Supervisor;

/// Registers the counter of failed reads.
pub fn register_metrics(registry: &Registry) -> Result<IntCounter, prometheus::Error> {
    registry.counter("bizra_storage_read_failures_total", "Reads of the database that failed, for any reason.")
}

/// An open RocksDB database. Convert its errors with [`Self::failed`] or [`Self::write_failed`].
pub(super) struct Engine {
    db: DB,
    supervisor: OnceLock<Supervisor>,
    read_failures: OnceLock<IntCounter>,
}

impl Deref for Engine {
    type Target = DB;

    fn deref(&self) -> &DB {
        &self.db
    }
}

impl Engine {
    pub(super) fn new(db: DB) -> Self {
        Self { db, supervisor: OnceLock::new(), read_failures: OnceLock::new() }
    }

    /// Only the first call has an effect.
    pub(super) fn set_supervisor(&self, supervisor: &Supervisor) {
        self.supervisor.get_or_init(|| supervisor.clone());
    }

    /// Only the first call has an effect.
    pub(super) fn set_read_failures(&self, counter: IntCounter) {
        self.read_failures.get_or_init(|| counter);
    }

    /// Converts the RocksDB error of a read, counts it, and reports damage.
    pub(super) fn failed(&self) -> impl Fn(rocksdb::Error) -> StorageError {
        |error| self.report_failed_read(failed(error))
    }

    /// Converts the RocksDB error of a write, and reports damage. A compaction that finds damage fails the next write.
    pub(super) fn write_failed(&self) -> impl Fn(rocksdb::Error) -> StorageError {
        |error| self.report_if_damaged(failed(error))
    }

    /// Counts an error from reading a file of the database, and stops the node if the file is damaged.
    pub(super) fn report_failed_read(&self, error: StorageError) -> StorageError {
        if let Some(counter) = self.read_failures.get() {
            counter.inc();
        }
        self.report_if_damaged(error)
    }

    fn report_if_damaged(&self, error: StorageError) -> StorageError {
        let error = unreadable::classify(self.db.path(), error);
        if let StorageError::Corrupt(what) = &error
            && let Some(supervisor) = self.supervisor.get()
        {
            supervisor.report_damage(what);
        }
        error
    }
}

#[cfg(test)]
#[path = "engine_tests.rs"]
mod tests;
