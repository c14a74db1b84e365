//! Verifies the files of a closed database.
//!
//! RocksDB verifies every table block and blob that it reads. In the write-ahead log and the manifest, however, it
//! treats corruption at the end as an unacknowledged write torn by a crash and silently discards it. That is right for
//! a node that starts after a power loss, but it hides flipped bytes from a verification. This module therefore checks
//! every log record up to the last byte.

use std::path::Path;

use super::log_format::check_log;
use super::{Database, StorageError, cannot, unreadable};

/// Prefix of the file name in CURRENT.
const MANIFEST_PREFIX: &str = "MANIFEST-";

/// Counts of the verified items.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FilesReport {
    /// Records of the logs.
    pub records: u64,
    /// Entries of all families.
    pub entries: u64,
}

/// Checks the logs of a closed database and reads every entry of every family, which verifies tables, blobs and
/// segments. Detects any flipped byte that could change the result of a read.
pub fn check_files(directory: &Path) -> Result<FilesReport, StorageError> {
    read_files(directory).map_err(|error| unreadable::classify(directory, error))
}

fn read_files(directory: &Path) -> Result<FilesReport, StorageError> {
    let manifest = current_manifest(directory)?;

    let mut report = FilesReport::default();
    for entry in std::fs::read_dir(directory).map_err(cannot("read", directory))? {
        let path = entry.map_err(cannot("read", directory))?.path();
        let is_log = path.extension().is_some_and(|extension| extension == "log");
        if is_log || path.file_name().is_some_and(|name| *name == *manifest) {
            report.records += check_log_file(&path)?;
        }
    }

    report.entries = Database::open_read_only(directory)?.read_all()?;
    Ok(report)
}

/// Returns the file name in CURRENT, after checking that it names an existing manifest.
pub(super) fn current_manifest(directory: &Path) -> Result<String, StorageError> {
    let current = directory.join("CURRENT");
    if !current.exists() {
        return Err(StorageError::Corrupt(format!("{} is missing", current.display())));
    }

    let contents = std::fs::read(&current).map_err(cannot("read", &current))?;
    let name = std::str::from_utf8(&contents).ok().and_then(|line| line.strip_suffix('\n'));
    let Some(manifest) = name.filter(|name| is_manifest(name)) else {
        return Err(StorageError::Corrupt("the file CURRENT names no manifest".to_owned()));
    };

    if !directory.join(manifest).exists() {
        return Err(StorageError::Corrupt(format!("the file CURRENT names {manifest}, which is missing")));
    }
    Ok(manifest.to_owned())
}

pub(super) fn is_manifest(name: &str) -> bool {
    name.strip_prefix(MANIFEST_PREFIX).is_some_and(|number| number.bytes().all(|byte| byte.is_ascii_digit()))
}

/// Checks every record of a log, and returns their number.
fn check_log_file(path: &Path) -> Result<u64, StorageError> {
    let bytes = std::fs::read(path).map_err(cannot("read", path))?;
    check_log(&bytes).map_err(|offset| {
        StorageError::Corrupt(format!(
            "{} has an invalid record at byte {offset} of {}: either corruption, or a write that a crash \
             interrupted before it was acknowledged and that the node discards at its next start",
            path.display(),
            bytes.len()
        ))
    })
}
