//! Holds the history of recent checkpoints until it is merged into a table (ADR 0035).
//!
//! A checkpoint has history for thousands of entries, whose keys interleave with those of earlier checkpoints. Votes
//! would wait while RocksDB inserted each one. History therefore reaches its table in three steps:
//! 1. A checkpoint writes all its history as one sorted value, a [`Run`], into the family [`RUNS`] under its height.
//!    Readers search it there.
//! 2. A background thread merges [`BYTES_MAX`] of runs into a table file, which RocksDB ingests.
//! 3. These runs are removed.
//!
//! After a crash, the process resumes at step 2. A reader misses nothing if it reads the runs before the tables, or
//! both from one snapshot. Entries that appear in both are identical.

use std::cmp::{Ordering, Reverse};
use std::collections::BinaryHeap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use rocksdb::{IteratorMode, Snapshot, WriteBatch};

use super::engine::Engine;
use super::sorter::{Sorter, ingest};
use super::{Entry, Family, StorageError, family_named};

/// Name of the family of runs.
pub(super) const RUNS: &str = "runs";

/// Temporary file name of the table being written.
const TABLE_NAME: &str = "history.tmp";

const VERSION: u8 = 1;

/// Size of the runs that triggers a merge. The family's write buffer holds this plus the runs that arrive during the
/// merge, so runs are not flushed.
const BYTES_MAX: usize = 24 << 20;

/// Number of runs that triggers a merge. A query about an old height searches every run.
const RUNS_MAX: usize = 256;

/// The key of an entry that has history. A key of [`Family::History`] is a name followed by a checkpoint height.
pub type Name = [u8; 33];

/// The history of one checkpoint.
///
/// Encoding: the version, the name and value of each entry, the end offset of each entry (4 bytes each), and the number
/// of entries (4 bytes).
pub struct Run {
    bytes: Vec<u8>,
    ends: Vec<[u8; 4]>,
}

impl Default for Run {
    fn default() -> Self {
        Self { bytes: vec![VERSION], ends: Vec::new() }
    }
}

impl Run {
    /// Adds an entry whose name is greater than all previous names. `value` appends its value.
    pub fn push(&mut self, name: &Name, value: impl FnOnce(&mut Vec<u8>)) {
        self.bytes.extend_from_slice(name);
        value(&mut self.bytes);
        // The length fits in 32 bits, because RocksDB rejects longer values.
        self.ends.push((self.bytes.len() as u32).to_be_bytes());
    }

    fn encode(mut self) -> Vec<u8> {
        self.bytes.extend_from_slice(self.ends.as_flattened());
        self.bytes.extend_from_slice(&(self.ends.len() as u32).to_be_bytes());
        self.bytes
    }
}

fn corrupt() -> StorageError {
    StorageError::Corrupt("cannot decode the history of a checkpoint".to_owned())
}

/// A stored run, read in place.
struct Stored<'a> {
    bytes: &'a [u8],
    ends: &'a [[u8; 4]],
}

impl<'a> Stored<'a> {
    fn read(value: &'a [u8]) -> Result<Self, StorageError> {
        let read = || {
            let (rest, count) = value.split_last_chunk()?;
            let width = (u32::from_be_bytes(*count) as usize).checked_mul(4)?;
            let (bytes, ends) = rest.split_at(rest.len().checked_sub(width)?);
            (bytes.first() == Some(&VERSION)).then_some(Self { bytes, ends: ends.as_chunks().0 })
        };
        read().ok_or_else(corrupt)
    }

    fn entry(&self, place: usize) -> Result<(&'a Name, &'a [u8]), StorageError> {
        let read = || {
            // The first entry follows the version byte.
            let start = if place == 0 { 1 } else { self.end_of(place - 1)? };
            self.bytes.get(start..self.end_of(place)?)?.split_first_chunk()
        };
        read().ok_or_else(corrupt)
    }

    fn end_of(&self, place: usize) -> Option<usize> {
        self.ends.get(place).map(|end| u32::from_be_bytes(*end) as usize)
    }

    fn find(&self, name: &Name) -> Result<Option<&'a [u8]>, StorageError> {
        let mut low = 0;
        let mut high = self.ends.len();
        while low < high {
            let middle = low.midpoint(high);
            let (found, value) = self.entry(middle)?;
            match found.cmp(name) {
                Ordering::Less => low = middle + 1,
                Ordering::Equal => return Ok(Some(value)),
                Ordering::Greater => high = middle,
            }
        }
        Ok(None)
    }
}

/// Key of an entry's history between two checkpoints, in [`Family::History`].
pub fn history_key(name: &Name, checkpoint: u64) -> Vec<u8> {
    [&name[..], &checkpoint.to_be_bytes()].concat()
}

/// The value of a key of [`Family::History`], if a run has it.
pub(super) fn get(database: &Engine, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
    let Some(family) = database.cf_handle(RUNS) else { return Ok(None) };
    let Some((name, checkpoint)) = key.split_first_chunk() else { return Ok(None) };
    let Some(run) = database.get_pinned_cf(family, checkpoint).map_err(database.failed())? else { return Ok(None) };
    Ok(Stored::read(&run)?.find(name)?.map(<[u8]>::to_vec))
}

/// The history of these names in the runs from a checkpoint on, as entries of [`Family::History`], oldest first.
pub(super) fn of(database: &Engine, names: &[Name], checkpoint: u64) -> Result<Vec<Entry>, StorageError> {
    let Some(family) = database.cf_handle(RUNS) else { return Ok(Vec::new()) };
    // A raw iterator does not copy the runs.
    let mut runs = database.raw_iterator_cf(family);
    runs.seek(checkpoint.to_be_bytes());
    let mut entries = Vec::new();
    while let Some((checkpoint, run)) = runs.item() {
        let run = Stored::read(run)?;
        for name in names {
            entries.extend(run.find(name)?.map(|value| ([name, checkpoint].concat().into(), value.into())));
        }
        runs.next();
    }
    runs.status().map_err(database.failed())?;
    Ok(entries)
}

/// Iterates over the contents of all runs as ascending entries of [`Family::History`].
pub(super) struct Merged {
    /// By checkpoint, ascending.
    runs: Vec<Entry>,
    /// The next entry of each run that has entries left.
    heads: BinaryHeap<Reverse<Head>>,
}

/// The next entry of a run. Heads sort by name, and then by checkpoint.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Head {
    name: Name,
    /// The index of the run.
    run: usize,
    /// The index of the entry in the run.
    place: usize,
}

impl Merged {
    /// Copies the runs from a database snapshot. A database that only older versions have opened has no such family.
    pub(super) fn read(database: &Engine, moment: &Snapshot<'_>) -> Result<Self, StorageError> {
        let mut merged = Self { runs: Vec::new(), heads: BinaryHeap::new() };
        let Some(family) = database.cf_handle(RUNS) else { return Ok(merged) };
        for run in moment.iterator_cf(family, IteratorMode::Start) {
            let (checkpoint, bytes) = run.map_err(database.failed())?;
            let (name, _) = Stored::read(&bytes)?.entry(0)?;
            merged.heads.push(Reverse(Head { name: *name, run: merged.runs.len(), place: 0 }));
            merged.runs.push((checkpoint, bytes));
        }
        Ok(merged)
    }

    fn take(&mut self, run: usize, place: usize) -> Result<Entry, StorageError> {
        let (checkpoint, bytes) = &self.runs[run];
        let stored = Stored::read(bytes)?;
        if place + 1 < stored.ends.len() {
            let (name, _) = stored.entry(place + 1)?;
            self.heads.push(Reverse(Head { name: *name, run, place: place + 1 }));
        }
        let (name, value) = stored.entry(place)?;
        Ok(([name, &checkpoint[..]].concat().into(), value.into()))
    }
}

impl Iterator for Merged {
    type Item = Result<Entry, StorageError>;

    fn next(&mut self) -> Option<Self::Item> {
        let Reverse(Head { run, place, .. }) = self.heads.pop()?;
        Some(self.take(run, place))
    }
}

/// Writes runs and starts a merge when enough have accumulated.
#[derive(Default)]
pub(super) struct Runs {
    /// Total weight of the runs written since the last merge began.
    weight: Arc<AtomicUsize>,
    sorter: Sorter,
}

impl Runs {
    /// Computes the weight of the runs that the previous process left.
    pub(super) fn open(database: &Engine) -> Result<Self, StorageError> {
        let runs = Self::default();
        for run in database.iterator_cf(family_named(database, RUNS)?, IteratorMode::Start) {
            runs.weigh(&run.map_err(database.failed())?.1);
        }
        Ok(runs)
    }

    fn weigh(&self, run: &[u8]) {
        self.weight.fetch_add(run.len().max(BYTES_MAX / RUNS_MAX), Relaxed);
    }

    /// Step 1.
    pub(super) fn put(
        &self,
        database: &Engine,
        batch: &mut WriteBatch,
        checkpoint: u64,
        run: Run,
    ) -> Result<(), StorageError> {
        if !run.ends.is_empty() {
            let bytes = run.encode();
            self.weigh(&bytes);
            batch.put_cf(family_named(database, RUNS)?, checkpoint.to_be_bytes(), bytes);
        }
        Ok(())
    }

    /// Starts a merge if enough runs have accumulated. Call it after a write.
    pub(super) fn merge_when_full(&self, database: &Arc<Engine>) -> Result<(), StorageError> {
        let backlog = self.weight.load(Relaxed) / BYTES_MAX;
        if backlog == 0 {
            return Ok(());
        }

        let database = Arc::clone(database);
        let weight = Arc::clone(&self.weight);
        self.sorter.begin(backlog, move || merge(&database, &weight))
    }

    /// Merges all runs before returning.
    pub(super) fn settle(&self, database: &Engine) -> Result<(), StorageError> {
        self.sorter.now(|| merge(database, &self.weight))
    }
}

/// Steps 2 and 3.
fn merge(database: &Engine, weight: &AtomicUsize) -> Result<(), StorageError> {
    weight.store(0, Relaxed);
    let merged = Merged::read(database, &database.snapshot())?;
    if merged.runs.is_empty() {
        return Ok(());
    }

    let family = family_named(database, RUNS)?;
    let mut removal = WriteBatch::default();
    for (checkpoint, _) in &merged.runs {
        removal.delete_cf(family, checkpoint);
    }

    ingest(database, Family::History, TABLE_NAME, merged)?;
    database.write(removal).map_err(database.write_failed())?;
    // Almost everything in the write buffer is now deleted, so this flush writes almost nothing to disk.
    database.flush_cf(family).map_err(database.write_failed())
}

#[cfg(test)]
#[path = "runs_tests.rs"]
mod tests;
