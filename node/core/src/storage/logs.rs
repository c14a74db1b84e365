//! Checks the record headers in RocksDB's write-ahead log and manifest before RocksDB reads them.
//!
//! RocksDB's log reader (11.8) trusts a record's type before it verifies the checksum. A type that only recycled logs
//! use is fatal in a log that is not recycled. In the first record, it makes the reader silently discard the whole log
//! as the remainder of an older one. In a later record, the reader loops forever, and the node neither starts nor
//! reports why. One flipped bit is enough. Logs are never recycled here ([`RECOVERY`] excludes it), so such a
//! type is corruption.
//!
//! RocksDB also does not notice if the `*.log` files were deleted: each family would revert to its own last flush. All
//! other checks are left to RocksDB, including the one for gaps between logs ([`options`]).

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use rocksdb::{DBRecoveryMode, Options};

use super::files::{current_manifest, is_manifest};
use super::log_format::{BLOCK_BYTES, HEADER_BYTES, Header};
use super::{Database, RECOVERY, StorageError, cannot, failed, torn};

/// Types of records in recycled logs: full, first, middle, last, timestamp size, predecessor.
const RECYCLED: [u8; 6] = [5, 6, 7, 8, 11, 131];

/// Checks the logs in `directory`, and returns the options with which RocksDB must read and write them.
///
/// [`RECOVERY`] tolerates a torn end in *any* log. If a power loss keeps the unsynced start of a log but not the end of
/// its predecessor, RocksDB would apply the later writes without the earlier ones. With `track_and_verify_wals`, each
/// log records the number, size and last sequence number of its predecessor, and a difference is corruption. Earlier
/// releases ignore that record. `track_and_verify_wals_in_manifest` would not help, because it covers only synced logs.
pub(super) fn options(directory: &Path) -> Result<Options, StorageError> {
    // Without the file CURRENT, RocksDB would create an empty database and delete the old files.
    let exists = Database::exists(directory);
    if exists {
        current_manifest(directory)?;
    }
    let logs = check(directory)?;

    // That option rejects a database without a log, which is also the result of a crash during its creation.
    let is_unfinished = exists && logs.is_empty();
    let tracking = format!("track_and_verify_wals={}", !is_unfinished);
    let mut options = Options::default().get_options_from_string(tracking).map_err(failed)?;

    // `PointInTime` discards everything from the first invalid record on, which is then known to be the torn write.
    let is_torn = torn::is_end_torn(&logs)?;
    options.set_wal_recovery_mode(if is_torn { DBRecoveryMode::PointInTime } else { RECOVERY });
    Ok(options)
}

/// Rejects a database that has a recycled record type or has lost its write-ahead log. Reads only record headers.
/// Returns the write-ahead logs, oldest first.
fn check(directory: &Path) -> Result<Vec<PathBuf>, StorageError> {
    let failed = |error| cannot("read", directory)(error);
    let entries = match std::fs::read_dir(directory) {
        // A new database.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(failed)?,
    };

    let mut logs = Vec::new();
    let mut was_open = false;
    for entry in entries {
        let path = entry.map_err(failed)?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let is_log = is_number(name.strip_suffix(".log"));
        // RocksDB writes its options file after it creates a log.
        was_open |= is_number(name.strip_prefix("OPTIONS-"));

        if (is_log || is_manifest(name))
            && let Some(offset) = recycled_record(&path).map_err(cannot("read", &path))?
        {
            return Err(StorageError::Corrupt(format!("the record of {name} at byte {offset} has an invalid type")));
        }
        if is_log {
            logs.push(path);
        }
    }

    if was_open && logs.is_empty() {
        let what =
            format!("the write-ahead log (*.log) in {} is missing; the latest blocks are lost", directory.display());
        return Err(StorageError::Corrupt(what));
    }

    // A longer name has a larger number.
    logs.sort_by_key(|path| (path.as_os_str().len(), path.clone()));
    Ok(logs)
}

fn is_number(text: Option<&str>) -> bool {
    text.is_some_and(|text| text.bytes().all(|byte| byte.is_ascii_digit()))
}

/// The offset of the first record with a recycled type.
fn recycled_record(path: &Path) -> io::Result<Option<usize>> {
    let file = File::open(path)?;
    let bytes = file.metadata()?.len() as usize;
    let mut offset = 0;
    while offset + HEADER_BYTES <= bytes {
        let rest = BLOCK_BYTES - offset % BLOCK_BYTES;
        if rest < HEADER_BYTES {
            offset += rest;
            continue;
        }

        let mut header = [0; HEADER_BYTES];
        file.read_exact_at(&mut header, offset as u64)?;
        let Header { kind, record_bytes, .. } = header.into();
        if RECYCLED.contains(&kind) {
            return Ok(Some(offset));
        }

        // Like RocksDB, skip to the next block after an empty record of type 0 or a record that does not fit.
        let is_padding = record_bytes == HEADER_BYTES && kind == 0;
        offset += if is_padding || record_bytes > rest { rest } else { record_bytes };
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::super::Family;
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
    fn a_database_that_lacks_any_one_file_is_refused_unchanged_or_opens_completely() {
        let names = |folder: &Path| -> std::collections::BTreeSet<_> {
            let names = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name());
            // RocksDB rotates its text log at every start.
            names.filter(|name| !name.to_string_lossy().starts_with("LOG")).collect()
        };
        // The second start moves the writes into a table.
        let original = database();
        drop(Database::open(original.path()).unwrap());

        for lost in names(original.path()) {
            let folder = tempfile::tempdir().unwrap();
            let kept: Vec<_> = names(original.path()).into_iter().filter(|name| *name != lost).collect();
            for name in &kept {
                std::fs::copy(original.path().join(name), folder.path().join(name)).unwrap();
            }

            // A supervisor starts a failed node again.
            for _ in 0..3 {
                assert!(Database::exists(folder.path()));
                match Database::open(folder.path()) {
                    Ok(database) => assert_eq!(database.scan(Family::Blocks, &[]).unwrap().count(), 50, "{lost:?}"),
                    Err(error) => {
                        assert!(matches!(error, StorageError::Corrupt(_)), "{lost:?}: {error}");
                        assert!(kept.iter().all(|name| folder.path().join(name).exists()), "{lost:?}");
                    }
                }
            }
        }
    }

    /// Returns a database with one unsynced write in each of three logs, and the logs in order.
    fn database_with_three_logs() -> (tempfile::TempDir, Vec<PathBuf>) {
        let folder = tempfile::tempdir().unwrap();
        let database = Database::open(folder.path()).unwrap();
        for number in 0..3_u8 {
            // Flushing one family starts a new log. The old one stays, because the other family is not flushed.
            if number > 0 {
                database.db.flush_cf(database.family(Family::Consensus).unwrap()).unwrap();
            }
            let mut writes = database.writes();
            writes.put(Family::Consensus, &[number], &[]).unwrap();
            writes.put(Family::Blocks, &[number], &[number; 100]).unwrap();
            writes.commit_unsynced().unwrap();
        }
        let paths = std::fs::read_dir(folder.path()).unwrap().map(|entry| entry.unwrap().path());
        let mut logs: Vec<_> = paths.filter(|path| path.extension().is_some_and(|end| end == "log")).collect();
        logs.sort();
        assert_eq!(logs.len(), 3);
        (folder, logs)
    }

    fn cut_end(log: &Path) {
        let bytes = std::fs::read(log).unwrap();
        std::fs::write(log, &bytes[..bytes.len() - 10]).unwrap();
    }

    #[test]
    fn a_gap_between_logs_is_corruption() {
        let damages: [fn(&Path); 3] =
            [cut_end, |log| std::fs::write(log, []).unwrap(), |log| std::fs::remove_file(log).unwrap()];
        for (damage, log) in damages.into_iter().flat_map(|damage| [(damage, 0), (damage, 1)]) {
            let (folder, logs) = database_with_three_logs();
            damage(&logs[log]);
            for result in [Database::open_read_only(folder.path()), Database::open(folder.path())] {
                assert!(matches!(result.err(), Some(StorageError::Corrupt(what)) if what.contains("WAL")), "log {log}");
            }
        }
    }

    #[test]
    fn a_torn_end_of_the_last_log_loses_only_the_last_write() {
        let (folder, logs) = database_with_three_logs();
        cut_end(&logs[2]);
        for open in [Database::open_read_only, Database::open, Database::open] {
            let database = open(folder.path()).unwrap();
            assert_eq!(
                [0, 1, 2].map(|key| database.get(Family::Blocks, &[key]).unwrap().is_some()),
                [true, true, false]
            );
        }
    }

    /// Returns a database whose log was changed, given the offset of its last record and its contents.
    fn damaged(damage: impl Fn(usize, &mut Vec<u8>)) -> tempfile::TempDir {
        let folder = database();
        let path = log(folder.path(), |name| name.rsplit('.').next() == Some("log"));
        let mut bytes = std::fs::read(&path).unwrap();
        // Without its last byte, the last record is the first invalid one.
        let last = super::super::log_format::check_log(&bytes[..bytes.len() - 1]).unwrap_err();
        damage(last, &mut bytes);
        std::fs::write(path, bytes).unwrap();
        folder
    }

    #[test]
    fn sectors_that_a_power_loss_left_unwritten_lose_only_the_last_write() {
        let damages: [fn(usize, &mut Vec<u8>); 5] = [
            |last, log| log[last.next_multiple_of(512)..].fill(0),
            |last, log| log[last.next_multiple_of(512) + 512..][..512].fill(0),
            |last, log| log[last..last.next_multiple_of(512)].fill(0),
            |last, log| log[last..].fill(0),
            |last, log| {
                log.truncate(last.next_multiple_of(512) + 512);
                log.resize(last + 100_000, 0);
            },
        ];
        for (number, damage) in damages.into_iter().enumerate() {
            let folder = damaged(damage);
            let has = |database: &Database, key: u8| database.get(Family::Blocks, &[key]).unwrap().is_some();
            for open in [Database::open_read_only, Database::open] {
                let database = open(folder.path()).map_err(|error| format!("damage {number}: {error}")).unwrap();
                assert_eq!([0, 48, 49].map(|key| has(&database, key)), [true, true, false], "damage {number}");
            }
            for key in [50, 51] {
                let database = Database::open(folder.path()).unwrap();
                let mut writes = database.writes();
                writes.put(Family::Blocks, &[key], &[key]).unwrap();
                writes.commit_synced().unwrap();
            }
            let database = Database::open(folder.path()).unwrap();
            assert_eq!([48, 49, 50, 51].map(|key| has(&database, key)), [true, false, true, true], "damage {number}");
        }
    }

    #[test]
    fn other_damage_to_a_log_is_corruption_even_if_its_end_is_torn() {
        let damages: [fn(usize, &mut Vec<u8>); 4] = [
            |last, log| log[last + 100] ^= 1,
            |last, log| log[(last - 8_192).next_multiple_of(512)..][..512].fill(0),
            |last, log| {
                log[last - 100] ^= 1;
                log[last.next_multiple_of(512)..].fill(0);
            },
            |last, log| {
                log[10_000] ^= 1;
                log[last.next_multiple_of(512)..].fill(0);
            },
        ];
        for (number, damage) in damages.into_iter().enumerate() {
            let folder = damaged(damage);
            for result in [Database::open_read_only(folder.path()), Database::open(folder.path())] {
                assert!(matches!(result.err(), Some(StorageError::Corrupt(_))), "damage {number}");
            }
        }
        let (folder, logs) = database_with_three_logs();
        cut_end(&logs[1]);
        std::fs::write(&logs[2], [std::fs::read(&logs[2]).unwrap(), vec![0; 512]].concat()).unwrap();
        assert!(matches!(Database::open(folder.path()).err(), Some(StorageError::Corrupt(_))));
    }

    #[test]
    fn a_database_whose_creation_was_interrupted_before_its_first_log_opens() {
        let folder = tempfile::tempdir().unwrap();
        drop(rocksdb::DB::open_default(folder.path()).unwrap());
        for entry in std::fs::read_dir(folder.path()).unwrap().map(Result::unwrap) {
            let name = entry.file_name().into_string().unwrap();
            if name.starts_with("OPTIONS-") || is_number(name.strip_suffix(".log")) {
                std::fs::remove_file(entry.path()).unwrap();
            }
        }
        Database::open(folder.path()).unwrap();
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
