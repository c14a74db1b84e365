//! Checks the record headers in RocksDB's write-ahead log and manifest before RocksDB reads them.
//!
//! RocksDB's log reader (11.8) trusts a record's type before it verifies the checksum. A type that only recycled logs
//! use is fatal in a log that is not recycled. In the first record, it makes the reader silently discard the whole log
//! as the remainder of an older one. In a later record, the reader loops forever, and the node neither starts nor
//! reports why. One flipped bit is enough. Logs are never recycled here ([`super::RECOVERY`] excludes it), so such a
//! type is corruption.
//!
//! RocksDB also does not notice if the `*.log` files were deleted: each family would revert to its own last flush. All
//! other checks are left to RocksDB.
//!
//! A log consists of 32 KiB blocks. Each record in a block has a CRC (4 bytes), a length (2, little-endian), a type (1)
//! and the payload.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use super::{StorageError, cannot};

const BLOCK_BYTES: u64 = 32 * 1024;
const HEADER_BYTES: u64 = 7;

/// Types of records in recycled logs: full, first, middle, last, timestamp size, predecessor.
const RECYCLED: [u8; 6] = [5, 6, 7, 8, 11, 131];

/// Rejects a database that has a recycled record type or no write-ahead log. Reads only record headers.
pub(super) fn check(directory: &Path) -> Result<(), StorageError> {
    let failed = |error| cannot("read", directory)(error);
    let entries = match std::fs::read_dir(directory) {
        // A new database.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries.map_err(failed)?,
    };
    let (mut was_open, mut has_log) = (false, false);
    for entry in entries {
        let path = entry.map_err(failed)?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let is_log = is_number(name.strip_suffix(".log"));
        has_log |= is_log;
        // RocksDB writes its options file after it creates a log.
        was_open |= is_number(name.strip_prefix("OPTIONS-"));
        if (is_log || is_number(name.strip_prefix("MANIFEST-")))
            && let Some(offset) = recycled_record(&path).map_err(cannot("read", &path))?
        {
            return Err(StorageError::Corrupt(format!("the record of {name} at byte {offset} has an invalid type")));
        }
    }
    if was_open && !has_log {
        let what =
            format!("the write-ahead log (*.log) in {} is missing; the latest blocks are lost", directory.display());
        return Err(StorageError::Corrupt(what));
    }
    Ok(())
}

fn is_number(text: Option<&str>) -> bool {
    text.is_some_and(|text| text.bytes().all(|byte| byte.is_ascii_digit()))
}

/// The offset of the first record with a recycled type.
fn recycled_record(path: &Path) -> io::Result<Option<u64>> {
    let file = File::open(path)?;
    let bytes = file.metadata()?.len();
    let mut offset = 0;
    while offset + HEADER_BYTES <= bytes {
        let rest = BLOCK_BYTES - offset % BLOCK_BYTES;
        if rest < HEADER_BYTES {
            offset += rest;
            continue;
        }
        let mut header = [0; HEADER_BYTES as usize];
        file.read_exact_at(&mut header, offset)?;
        let [_, _, _, _, low, high, kind] = header;
        if RECYCLED.contains(&kind) {
            return Ok(Some(offset));
        }
        let record = HEADER_BYTES + u64::from(u16::from_le_bytes([low, high]));
        // Like RocksDB, skip to the next block after an empty record of type 0 or a record that does not fit.
        offset += if record > rest || record == HEADER_BYTES && kind == 0 { rest } else { record };
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::path::PathBuf;

    use super::super::{Database, Family};
    use super::*;

    fn database() -> tempfile::TempDir {
        let folder = tempfile::tempdir().unwrap();
        let database = Database::open(folder.path()).unwrap();
        for number in 0..50_u8 {
            let mut writes = database.writes();
            writes.put(Family::Blocks, &[number], &[number; 3_000]).unwrap();
            writes.commit_synced().unwrap();
        }
        folder
    }

    fn log(folder: &Path, is_log: impl Fn(&str) -> bool) -> PathBuf {
        let mut paths = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
        paths.find(|path| is_log(path.file_name().unwrap().to_str().unwrap())).unwrap()
    }

    #[test]
    fn a_recycled_record_type_is_rejected_as_corruption() {
        for is_log in [|name: &str| name.starts_with("MANIFEST-"), |name: &str| name.rsplit('.').next() == Some("log")]
        {
            let folder = database();
            let path = log(folder.path(), is_log);
            let valid = std::fs::read(&path).unwrap();
            let second = 7 + usize::from(u16::from_le_bytes([valid[4], valid[5]]));
            for record in [0, second] {
                let mut corrupted = valid.clone();
                // Type 1, a full record, becomes 5, a full record of a recycled log.
                corrupted[record + 6] ^= 4;
                std::fs::write(&path, corrupted).unwrap();
                for result in [Database::open(folder.path()), Database::open_read_only(folder.path())] {
                    let error = result.err().unwrap();
                    assert!(matches!(error, StorageError::Corrupt(_)), "{error}");
                }
            }
            std::fs::write(&path, valid).unwrap();
            Database::open(folder.path()).unwrap();
        }
    }

    #[test]
    fn a_database_whose_log_was_deleted_is_refused_instead_of_opened_without_its_last_writes() {
        let folder = database();
        std::fs::remove_file(log(folder.path(), |name| name.rsplit('.').next() == Some("log"))).unwrap();
        for result in [Database::open_read_only(folder.path()), Database::open(folder.path())] {
            let error = result.err().unwrap();
            assert!(matches!(&error, StorageError::Corrupt(what) if what.contains("write-ahead log")), "{error}");
        }
    }

    #[test]
    fn a_torn_last_record_passes_the_header_check() {
        let folder = database();
        let path = log(folder.path(), |name| name.rsplit('.').next() == Some("log"));
        let valid = std::fs::read(&path).unwrap();
        for cut in 1..20 {
            std::fs::write(&path, &valid[..valid.len() - cut]).unwrap();
            check(folder.path()).unwrap();
        }
        std::fs::write(&path, [&valid[..], &[0; 100]].concat()).unwrap();
        check(folder.path()).unwrap();
    }
}
