//! Recognizes a write to the write-ahead log that a power loss has torn.
//!
//! A file system may persist a file's new length before its new contents, and the missing sectors then read as zeros.
//! RocksDB tolerates a last record that is too short, but reports one with missing sectors as corruption.
//!
//! Only zeroed sectors at the end of the newest log count as a torn write. Any other invalid record may have been
//! synced, and remains corruption.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use super::log_format::{BLOCK_BYTES, HEADER_BYTES, Header, check_log};
use super::{StorageError, cannot};

/// The unit that a drive writes atomically.
const SECTOR_BYTES: usize = 512;

/// The sectors of one page can reach the disk in any order, so this much data may follow a missing sector.
const PAGE_BYTES: usize = 4_096;

/// True if the first invalid record in these logs, which are ordered by age, is a torn write at the end of the newest.
pub(super) fn is_end_torn(logs: &[PathBuf]) -> Result<bool, StorageError> {
    let Some((newest, older)) = logs.split_last() else { return Ok(false) };
    if !has_only_a_torn_end(newest).map_err(cannot("read", newest))? {
        return Ok(false);
    }

    for log in older {
        if Log::open(log).and_then(|log| log.first_invalid(0)).map_err(cannot("read", log))?.is_some() {
            return Ok(false);
        }
    }
    Ok(true)
}

fn has_only_a_torn_end(path: &Path) -> io::Result<bool> {
    let log = Log::open(path)?;
    let tail = log.written_bytes()?.saturating_sub(PAGE_BYTES);
    // Every start runs this check, so all records are read only if the end is torn.
    let Some(record) = log.first_invalid(tail / BLOCK_BYTES)? else { return Ok(false) };
    Ok(log.has_zeroed_sector(record, tail)? && log.first_invalid(0)? == Some(record))
}

/// A log that is read one block at a time. Every block starts with a record header.
struct Log {
    file: File,
    bytes: usize,
}

impl Log {
    fn open(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        Ok(Self { bytes: file.metadata()?.len() as usize, file })
    }

    fn block(&self, number: usize) -> io::Result<Vec<u8>> {
        let start = number * BLOCK_BYTES;
        let mut block = vec![0; BLOCK_BYTES.min(self.bytes - start)];
        self.file.read_exact_at(&mut block, start as u64)?;
        Ok(block)
    }

    /// The length without trailing zeros.
    fn written_bytes(&self) -> io::Result<usize> {
        for number in (0..self.bytes.div_ceil(BLOCK_BYTES)).rev() {
            if let Some(last) = self.block(number)?.iter().rposition(|&byte| byte != 0) {
                return Ok(number * BLOCK_BYTES + last + 1);
            }
        }
        Ok(0)
    }

    /// The offset of the first invalid record in this block or a later one.
    fn first_invalid(&self, first_block: usize) -> io::Result<Option<usize>> {
        for number in first_block..self.bytes.div_ceil(BLOCK_BYTES) {
            if let Err(offset) = check_log(&self.block(number)?) {
                return Ok(Some(number * BLOCK_BYTES + offset));
            }
        }
        Ok(None)
    }

    /// True if the record at offset `record` overlaps a sector that ends after offset `tail` and lacks its contents. A
    /// sector that the record shares with its predecessor keeps the predecessor's bytes.
    fn has_zeroed_sector(&self, record: usize, tail: usize) -> io::Result<bool> {
        let block = self.block(record / BLOCK_BYTES)?;
        let start = record % BLOCK_BYTES;
        let block_offset = record - start;
        let length = block[start..].first_chunk().map_or(HEADER_BYTES, |&header| Header::from(header).record_bytes);
        let end = block.len().min(start + length);

        Ok((start / SECTOR_BYTES..end.div_ceil(SECTOR_BYTES)).any(|sector| {
            let part = start.max(sector * SECTOR_BYTES)..block.len().min((sector + 1) * SECTOR_BYTES);
            let ends_after_tail = block_offset + part.end > tail;
            ends_after_tail && block[part].iter().all(|&byte| byte == 0)
        }))
    }
}
