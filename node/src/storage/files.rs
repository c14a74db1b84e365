//! Verifies the files of a closed database.
//!
//! RocksDB verifies every table block and blob that it reads. In the write-ahead log and the manifest, however, it
//! treats corruption at the end as an unacknowledged write torn by a crash and silently discards it. That is right for
//! a node that starts after a power loss, but it hides flipped bytes from a verification. This module therefore checks
//! every log record up to the last byte. A log consists of 32 KiB blocks, and each record in a block has a masked
//! CRC-32C (4 bytes), a length (2), a type (1) and the payload.

use std::path::Path;

use super::{Database, StorageError, cannot};

pub(super) const BLOCK_BYTES: usize = 32 * 1024;
pub(super) const HEADER_BYTES: usize = 7;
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

const CRC_TABLE: [u32; 256] = {
    let mut table = [0; 256];
    let mut index = 0;
    while index < 256 {
        let mut crc = index as u32;
        let mut bit = 0;
        while bit < 8 {
            crc = if crc & 1 == 1 { crc >> 1 ^ 0x82f6_3b78 } else { crc >> 1 };
            bit += 1;
        }
        table[index] = crc;
        index += 1;
    }
    table
};

/// CRC-32C of parts, masked as RocksDB stores it.
fn masked_crc(parts: [&[u8]; 2]) -> u32 {
    let bytes = parts.into_iter().flatten();
    let crc = !bytes.fold(u32::MAX, |crc, byte| crc >> 8 ^ CRC_TABLE[(crc as u8 ^ byte) as usize]);
    crc.rotate_right(15).wrapping_add(0xa282_ead8)
}

/// Counts the records of a log. The error is the offset of the first byte that is not part of a valid record.
pub(super) fn check_log(bytes: &[u8]) -> Result<u64, usize> {
    let mut records = 0;
    for (number, block) in bytes.chunks(BLOCK_BYTES).enumerate() {
        let mut offset = 0;
        while offset < block.len() {
            let rest = &block[offset..];
            let corrupted = number * BLOCK_BYTES + offset;
            let is_last = rest.len() + offset < BLOCK_BYTES;
            if rest.len() < HEADER_BYTES && !is_last && rest.iter().all(|&byte| byte == 0) {
                // The rest of the block is too short for a header.
                break;
            }
            let header = rest.first_chunk::<HEADER_BYTES>().ok_or(corrupted)?;
            let [crc @ .., low, high, kind] = *header;
            let end = HEADER_BYTES + usize::from(u16::from_le_bytes([low, high]));
            // Logs are never recycled (see `logs`), so the checksum covers the type and the payload.
            let payload = rest.get(HEADER_BYTES..end).ok_or(corrupted)?;
            if masked_crc([&[kind], payload]) != u32::from_le_bytes(crc) {
                return Err(corrupted);
            }
            records += 1;
            offset += end;
        }
    }
    Ok(records)
}

/// Checks the logs of a closed database and reads every entry of every family, which verifies tables, blobs and
/// segments. Detects any flipped byte that could change the result of a read.
pub fn check_files(directory: &Path) -> Result<FilesReport, StorageError> {
    let mut report = FilesReport::default();
    let current = directory.join("CURRENT");
    let manifest = std::fs::read(&current).map_err(cannot("read", &current))?;
    let manifest = std::str::from_utf8(&manifest).ok().and_then(|name| name.strip_suffix('\n'));
    let manifest = manifest.filter(|name| {
        name.strip_prefix(MANIFEST_PREFIX).is_some_and(|number| number.bytes().all(|byte| byte.is_ascii_digit()))
    });
    let manifest =
        manifest.ok_or_else(|| StorageError::Corrupt("the file CURRENT names no manifest".to_owned()))?.to_owned();
    if !directory.join(&manifest).exists() {
        return Err(StorageError::Corrupt(format!("the file CURRENT names {manifest}, which is missing")));
    }
    for entry in std::fs::read_dir(directory).map_err(cannot("read", directory))? {
        let path = entry.map_err(cannot("read", directory))?.path();
        let is_log = path.extension().is_some_and(|extension| extension == "log");
        if is_log || path.file_name().is_some_and(|name| *name == *manifest) {
            let bytes = std::fs::read(&path).map_err(cannot("read", &path))?;
            report.records += check_log(&bytes).map_err(|offset| {
                StorageError::Corrupt(format!(
                    "{} has an invalid record at byte {offset} of {}: either corruption, or a write that a crash \
                     interrupted before it was acknowledged and that the node discards at its next start",
                    path.display(),
                    bytes.len()
                ))
            })?;
        }
    }
    report.entries = Database::open_read_only(directory)?.read_all()?;
    Ok(report)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::super::Family;
    use super::*;

    #[test]
    fn the_checksum_is_that_of_rocksdb() {
        // The standard CRC-32C check value, masked manually.
        let crc: u32 = 0xe306_9283;
        assert_eq!(masked_crc([b"12345", b"6789"]), crc.rotate_right(15).wrapping_add(0xa282_ead8));
    }

    #[test]
    fn a_bit_flip_anywhere_in_a_log_and_a_truncated_tail_are_detected() {
        let folder = tempfile::tempdir().unwrap();
        let database = Database::open(folder.path()).unwrap();
        for number in 0..300_u32 {
            let mut writes = database.writes();
            // Some values exceed a block, which produces fragments and padding of every length.
            let value = vec![number as u8; 1 + number as usize * 331 % 40_000];
            writes.put(Family::Blocks, &number.to_be_bytes(), &value).unwrap();
            writes.commit_synced().unwrap();
        }
        drop(database);
        let is_log = |path: &std::path::PathBuf| path.extension().is_some_and(|extension| extension == "log");
        let log = std::fs::read_dir(folder.path()).unwrap().map(|entry| entry.unwrap().path()).find(is_log).unwrap();
        let valid = std::fs::read(log).unwrap();
        let records = check_log(&valid).unwrap();
        assert!(records >= 300);
        let mut bytes = valid.clone();
        for at in (0..valid.len()).step_by(40_009) {
            bytes[at] ^= 1 << (at % 8);
            assert!(check_log(&bytes).is_err(), "byte {at}");
            bytes[at] = valid[at];
        }
        for cut in 1..50 {
            let whole = check_log(&valid[..valid.len() - cut]);
            assert!(whole.is_err() || whole.unwrap() < records);
        }
    }
}
