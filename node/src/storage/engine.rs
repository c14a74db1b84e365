//! The open RocksDB instance, and the one place that reports damage to its files.
//!
//! A node that finds damage in its own database stops, whichever thread reads it. Damage is a failed checksum, or a
//! segment file that lacks a body which the database still points to. An absent entry is not damage, because pruning
//! may have just removed it. A database without a supervisor, such as a partial download, only returns the error.

use std::fs::{self, File};
use std::io::{ErrorKind, Write as _};
use std::ops::Deref;
use std::path::Path;
use std::sync::OnceLock;

use rocksdb::DB;

use super::{StorageError, cannot, failed};
use crate::supervision::Supervisor;

/// Name of the file that describes the first damage found. It moves with the database, and the node never removes it.
const DAMAGE_FILE: &str = "FOUND-DAMAGE";

/// An open RocksDB database. Convert its errors with [`Self::failed`].
pub(super) struct Engine {
    db: DB,
    supervisor: OnceLock<Supervisor>,
}

impl Deref for Engine {
    type Target = DB;

    fn deref(&self) -> &DB {
        &self.db
    }
}

impl Engine {
    pub(super) fn new(db: DB) -> Self {
        Self { db, supervisor: OnceLock::new() }
    }

    /// Only the first call has an effect.
    pub(super) fn set_supervisor(&self, supervisor: &Supervisor) {
        self.supervisor.get_or_init(|| supervisor.clone());
    }

    /// Converts a RocksDB error to a storage error, and reports damage. A compaction that finds damage fails the next
    /// write.
    pub(super) fn failed(&self) -> impl Fn(rocksdb::Error) -> StorageError {
        |error| self.report_if_damaged(failed(error))
    }

    /// Takes an error from reading a file of the database, and stops the node if the file is damaged.
    pub(super) fn report_if_damaged(&self, error: StorageError) -> StorageError {
        if let (StorageError::Corrupt(what), Some(supervisor)) = (&error, self.supervisor.get()) {
            if let Err(error) = record_damage(self.path(), what) {
                tracing::warn!(%error, "cannot record that the database is damaged");
            }
            supervisor.report_damage(what);
        }
        error
    }
}

fn record_damage(directory: &Path, what: &str) -> std::io::Result<()> {
    let mut file = match File::create_new(directory.join(DAMAGE_FILE)) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => return Ok(()),
        file => file?,
    };
    file.write_all(what.as_bytes())?;
    file.sync_all()?;
    crate::folder::sync(directory)
}

/// Fails if a node has found damage in the database in `directory`. Opening a database reads too little of it to find
/// the damage again.
pub(crate) fn check_no_damage_recorded(directory: &Path) -> Result<(), StorageError> {
    let path = directory.join(DAMAGE_FILE);
    match fs::read(&path) {
        Ok(what) => Err(StorageError::Corrupt(format!(
            "{} (found earlier, and recorded in {})",
            String::from_utf8_lossy(&what),
            path.display()
        ))),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(cannot("read", &path)(error)),
    }
}

#[cfg(test)]
#[path = "engine_tests.rs"]
mod tests;
