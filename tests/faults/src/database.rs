//! Reads a validator's database from disk without using the node's code. It decodes only the keys and values that show
//! which blocks, receipts and votes are stored.
//!
//! The column families are:
//!
//! - `blocks`: `b` + height → format, view, block; `h` + block hash → format, height; `f` + height → format,
//!   certificate; `z` → format, last height.
//! - `transactions`: ID → height and further fields.
//! - `recent`: the same entries for the latest blocks, concatenated.
//! - `ledger`: `state` → format, chain, the height up to which effects are written, and further fields.
//! - `segments`: each key locates a body, and starts with a file number, an offset and a length.

use std::collections::HashMap;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use rocksdb::{ColumnFamily, DB, DBRecoveryMode, IteratorMode, Options, ReadOptions};
use sha2::{Digest as _, Sha256};

use crate::record::PlainVote;

/// Bytes of the epoch, view, kind and digest at the front of a certificate.
const VOTE: usize = 49;

/// Bytes of an entry in `recent`: a transaction ID and its stored fields.
const RECENT: usize = 32 + 37;

/// Blocks from one checkpoint to the next.
const CHECKPOINT_BLOCKS: u64 = 16;

/// An open database.
pub(crate) struct RawDatabase {
    db: DB,
    families: Vec<String>,
    /// Heights of the transactions that are still in `recent`.
    recent: HashMap<[u8; 32], u64>,
}

/// A failure to read a database, usually with RocksDB's message.
#[derive(Debug, thiserror::Error)]
#[error("a database cannot be read: {0}")]
pub(crate) struct ReadError(String);

impl From<rocksdb::Error> for ReadError {
    fn from(error: rocksdb::Error) -> Self {
        Self(error.into_string())
    }
}

/// A summary of the entire contents of a database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Content {
    /// Hash of every column family, key and value.
    pub(crate) hash: [u8; 32],
    pub(crate) entries: u64,
    pub(crate) last_height: u64,
}

impl RawDatabase {
    /// Opens a database read-only, with the WAL recovery mode that a node normally uses.
    pub(crate) fn open(path: &Path) -> Result<Self, ReadError> {
        Self::open_in_mode(path, DBRecoveryMode::TolerateCorruptedTailRecords)
    }

    /// Opens a database whose last write may lack sectors. The node's restart shows whether the damage is limited to that.
    pub(crate) fn open_torn(path: &Path) -> Result<Self, ReadError> {
        Self::open_in_mode(path, DBRecoveryMode::PointInTime)
    }

    fn open_in_mode(path: &Path, mode: DBRecoveryMode) -> Result<Self, ReadError> {
        let mut options = Options::default();
        options.set_wal_recovery_mode(mode);
        let families = DB::list_cf(&options, path)?;
        let db = DB::open_cf_for_read_only(&options, path, &families, false)?;
        let mut database = Self { db, families, recent: HashMap::new() };
        if let Some(family) = database.db.cf_handle("recent") {
            for entry in database.db.iterator_cf(family, IteratorMode::Start) {
                let (_, transactions) = entry?;
                let read = |bytes: &[u8; RECENT]| Some((*bytes.first_chunk()?, number(bytes.get(32..40))));
                database.recent.extend(transactions.as_chunks().0.iter().filter_map(read));
            }
        }
        Ok(database)
    }

    fn family(&self, name: &str) -> Result<&ColumnFamily, ReadError> {
        self.db.cf_handle(name).ok_or_else(|| ReadError(format!("column family {name} is missing")))
    }

    /// Returns the height of the last finalized block, or 0 for an empty database.
    pub(crate) fn last_height(&self) -> Result<u64, ReadError> {
        Ok(self.db.get_cf(self.family("blocks")?, b"z")?.map_or(0, |value| number(value.get(1..9))))
    }

    /// Whether the next start will execute the block at this height: the block is stored, and may have been executed
    /// without its effects being written.
    pub(crate) fn awaits_execution(&self, height: u64) -> Result<bool, ReadError> {
        let executed = self.db.get_cf(self.family("ledger")?, b"state")?.map_or(0, |value| number(value.get(33..41)));
        Ok(may_be_unsealed(executed, height) && self.block(height)?.is_some())
    }

    /// Height of a finalized block.
    pub(crate) fn height_of(&self, hash: &[u8; 32]) -> Result<Option<u64>, ReadError> {
        let value = self.db.get_cf(self.family("blocks")?, [&b"h"[..], hash].concat())?;
        Ok(value.map(|value| number(value.get(1..9))))
    }

    /// A finalized block's bytes, without the view of its certificate, which may differ between nodes.
    pub(crate) fn block(&self, height: u64) -> Result<Option<Vec<u8>>, ReadError> {
        let value = self.db.get_cf(self.family("blocks")?, numbered(b'b', height))?;
        Ok(value.map(|value| value.get(9..).unwrap_or_default().to_vec()))
    }

    /// Height of a transaction's receipt.
    pub(crate) fn receipt(&self, id: &[u8; 32]) -> Result<Option<u64>, ReadError> {
        if let Some(height) = self.recent.get(id) {
            return Ok(Some(*height));
        }
        Ok(self.db.get_cf(self.family("transactions")?, id)?.map(|value| number(value.get(..8))))
    }

    /// Returns the signers, votes and signatures of the finalization certificate at a height, if it is stored.
    pub(crate) fn finalization(&self, height: u64) -> Result<Vec<(usize, PlainVote, [u8; 64])>, ReadError> {
        let Some(value) = self.db.get_cf(self.family("blocks")?, numbered(b'f', height))? else {
            return Ok(Vec::new());
        };
        let malformed = || ReadError(format!("the certificate of block {height} is malformed"));
        let (vote, rest) = value.get(1..).and_then(|value| value.split_at_checked(VOTE)).ok_or_else(malformed)?;
        let digest = vote[17..].try_into().map_err(|_| malformed())?;
        let vote = (number(vote.get(..8)), number(vote.get(8..16)), vote[16], digest);
        let (signatures, _) = rest.get(2..).ok_or_else(malformed)?.as_chunks::<{ 2 + 64 }>();
        signatures
            .iter()
            .map(|entry| {
                let signature = entry[2..].try_into().map_err(|_| malformed())?;
                Ok((number(entry.get(..2)) as usize, vote, signature))
            })
            .collect()
    }

    /// Reads a body from its location in a segment.
    fn body(&self, place: &[u8]) -> Result<Vec<u8>, ReadError> {
        let path = self.db.path().join(format!("{:06}.bodies", number(place.get(..8))));
        let mut body = vec![0; number(place.get(16..24)) as usize];
        let read = std::fs::File::open(&path).and_then(|file| file.read_exact_at(&mut body, number(place.get(8..16))));
        read.map_err(|error| ReadError(format!("{}: {error}", path.display())))?;
        Ok(body)
    }

    /// Reads every entry of every family, with all of RocksDB's checksums, and the bodies in segments.
    pub(crate) fn content(&self) -> Result<Content, ReadError> {
        let mut hasher = Sha256::new();
        let mut entries = 0;
        for name in &self.families {
            let mut options = ReadOptions::default();
            options.set_total_order_seek(true);
            options.set_verify_checksums(true);
            for entry in self.db.iterator_cf_opt(self.family(name)?, options, IteratorMode::Start) {
                let (key, value) = entry?;
                let body = if name == "segments" { self.body(&key)? } else { Vec::new() };
                for part in [name.as_bytes(), &key, &value, &body] {
                    hasher.update((part.len() as u64).to_be_bytes());
                    hasher.update(part);
                }
                entries += 1;
            }
        }
        Ok(Content { hash: hasher.finalize().into(), entries, last_height: self.last_height()? })
    }
}

/// The executor publishes receipts up to two checkpoints beyond the last one that is written (ADR 0068).
fn may_be_unsealed(written: u64, height: u64) -> bool {
    written < height && height <= (written / CHECKPOINT_BLOCKS + 2) * CHECKPOINT_BLOCKS
}

fn numbered(kind: u8, height: u64) -> Vec<u8> {
    [&[kind][..], &height.to_be_bytes()].concat()
}

fn number(bytes: Option<&[u8]>) -> u64 {
    bytes.unwrap_or_default().iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oracle_allows_as_many_unsealed_blocks_as_the_driver() {
        let allowed = |written| (0..1_000).filter(move |height| may_be_unsealed(written, *height));
        let last = 128 + bizra_driver::UNSEALED_BLOCKS_MAX;
        assert!(allowed(128).eq(129..=last));
        assert!(allowed(135).eq(136..=last));
    }
}
