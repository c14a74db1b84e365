//! Stores batch bodies in segment files, so that they are written to disk once instead of also through RocksDB's
//! write-ahead log (ADR 0035).
//!
//! A segment is a plain concatenation of bodies. Bodies are appended and synced first. One atomic write then stores a
//! pointer to each in [`Family::Batches`], and maps its location to its key in the family [`SEGMENTS`]. Everything that
//! the database references is therefore on disk, and nothing references data torn by a crash.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use rocksdb::{Direction, IteratorMode, WriteBatch};

use super::engine::Engine;
use super::{Family, StorageError, cannot, family_named};

/// Name of the family that maps body locations to keys.
pub(super) const SEGMENTS: &str = "segments";

/// Extension of segment files, which are named by number.
pub(super) const EXTENSION: &str = "bodies";

/// First byte of a pointer. An inline body starts with its format version instead.
const POINTER: u8 = 0xff;

/// Bodies are removed roughly in arrival order, so cleanup stops after this many segments that are still needed.
const NEEDED_MAX: usize = 4;

/// The location of a body. Encoded locations sort in file order.
#[derive(Clone, Copy)]
struct Location {
    segment: u64,
    offset: u64,
    bytes: u64,
    /// CRC-32 of the body.
    sum: u32,
}

impl Location {
    fn encode(self) -> Vec<u8> {
        let numbers = [self.segment, self.offset, self.bytes].map(u64::to_be_bytes);
        [numbers.as_flattened(), &self.sum.to_be_bytes()].concat()
    }

    fn decode(bytes: &[u8]) -> Result<Self, StorageError> {
        let read = || {
            let (&[segment, offset, bytes], sum) = bytes.as_chunks() else { return None };
            let [segment, offset, bytes] = [segment, offset, bytes].map(u64::from_be_bytes);
            Some(Self { segment, offset, bytes, sum: u32::from_be_bytes(sum.try_into().ok()?) })
        };
        read().ok_or_else(|| StorageError::Corrupt("the location of a batch body has the wrong length".to_owned()))
    }

    fn pointer(self) -> Vec<u8> {
        [&[POINTER][..], &self.encode()].concat()
    }

    fn end(self) -> u64 {
        self.offset.saturating_add(self.bytes)
    }
}

/// The segment that is appended to.
#[derive(Default)]
struct Tail {
    segment: u64,
    /// `None` until this process first appends. It never continues a file that a previous process may have torn.
    file: Option<File>,
    bytes: u64,
}

/// Appends bodies to segments. The default value is for a read-only database.
#[derive(Default)]
pub(super) struct Segments {
    tail: Mutex<Tail>,
    /// Size at which a segment is closed.
    segment_bytes: u64,
}

impl Segments {
    /// Rejects a database with a missing or truncated segment, and removes unreferenced segment files.
    pub(super) fn open(database: &Engine, segment_bytes: u64) -> Result<Self, StorageError> {
        let mut named = BTreeSet::new();
        let mut segment = 0;
        for last in last_places(database)? {
            let last = last?;
            let path = path_of(database, last.segment);
            open_through(&path, last)?;
            named.insert(path);
            segment = last.segment;
        }

        let directory = database.path();
        for entry in fs::read_dir(directory).map_err(cannot("list", directory))? {
            let path = entry.map_err(cannot("list", directory))?.path();
            let is_segment = path.extension().is_some_and(|extension| extension == EXTENSION);
            if is_segment && !named.contains(&path) {
                fs::remove_file(&path).map_err(cannot("remove", &path))?;
            }
        }
        Ok(Self { tail: Mutex::new(Tail { segment, ..Tail::default() }), segment_bytes })
    }

    /// Makes bodies durable and adds their pointers to `batch`, which must be applied or dropped before the next call.
    pub(super) fn append(
        &self,
        database: &Engine,
        batch: &mut WriteBatch,
        bodies: &[(Vec<u8>, Vec<u8>)],
    ) -> Result<(), StorageError> {
        let batches = family_named(database, Family::Batches.name())?;
        let segments = family_named(database, SEGMENTS)?;

        let mut tail = self.tail.lock();
        let has_room = tail.bytes < self.segment_bytes;
        let file = if let Some(file) = tail.file.take()
            && has_room
        {
            file
        } else {
            *tail = Tail { segment: tail.segment + 1, ..Tail::default() };
            create(database, tail.segment)?
        };

        let path = path_of(database, tail.segment);
        for (key, body) in bodies {
            let place = Location {
                segment: tail.segment,
                offset: tail.bytes,
                bytes: body.len() as u64,
                sum: crc32fast::hash(body),
            };
            file.write_all_at(body, place.offset).map_err(cannot("write", &path))?;
            tail.bytes = place.end();
            batch.put_cf(batches, key, place.pointer());
            batch.put_cf(segments, place.encode(), key);
        }

        file.sync_data().map_err(cannot("sync", &path))?;
        tail.file = Some(file);
        Ok(())
    }
}

/// Resolves a value of [`Family::Batches`] to its body. A value that is not a pointer is returned as is. Returns `None`
/// if the body was removed after the value was read.
pub(super) fn resolve(database: &Engine, key: &[u8], value: Vec<u8>) -> Result<Option<Vec<u8>>, StorageError> {
    let Some(place) = value.strip_prefix(&[POINTER]) else { return Ok(Some(value)) };
    let error = match read(database, Location::decode(place)?) {
        Ok(body) => return Ok(Some(body)),
        Err(error) => error,
    };

    match stored(database, key)? {
        // The body was not pruned or moved, so the file must have it.
        Some(now) if now == value => Err(database.report_failed_read(error)),
        Some(now) => resolve(database, key, now),
        None => Ok(None),
    }
}

/// Reads every body in every segment.
pub(super) fn read_all(database: &Engine) -> Result<(), StorageError> {
    // Databases of older versions have none.
    let Some(segments) = database.cf_handle(SEGMENTS) else { return Ok(()) };
    for entry in database.iterator_cf(segments, IteratorMode::Start) {
        let (place, _) = entry.map_err(database.failed())?;
        read(database, Location::decode(&place)?)?;
    }
    Ok(())
}

/// Removes the oldest unreferenced segments. The last segment stays, because a pending write may reference it.
pub(super) fn remove_unneeded(database: &Engine) -> Result<(), StorageError> {
    let mut lasts = last_places(database)?.peekable();
    let mut needed = 0;
    while needed < NEEDED_MAX
        && let Some(last) = lasts.next().transpose()?
        && lasts.peek().is_some_and(Result::is_ok)
    {
        if is_needed(database, last)? {
            needed += 1;
            continue;
        }

        let [from, to] = [last.segment, last.segment + 1].map(u64::to_be_bytes);
        database.delete_range_cf(family_named(database, SEGMENTS)?, from, to).map_err(database.write_failed())?;
        // A power loss must not restore a pointer into the removed file.
        database.flush_wal(true).map_err(database.write_failed())?;
        let path = path_of(database, last.segment);
        fs::remove_file(&path).map_err(cannot("remove", &path))?;
    }
    Ok(())
}

/// True if a key points into the segment that ends at `last`. Searches backward, because the last body usually gives
/// the answer.
fn is_needed(database: &Engine, last: Location) -> Result<bool, StorageError> {
    let from = last.encode();
    for entry in database.iterator_cf(family_named(database, SEGMENTS)?, IteratorMode::From(&from, Direction::Reverse))
    {
        let (place, key) = entry.map_err(database.failed())?;
        let place = Location::decode(&place)?;
        if place.segment != last.segment {
            break;
        }
        if stored(database, &key)? == Some(place.pointer()) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The last location in each segment, oldest segment first.
fn last_places(database: &Engine) -> Result<impl Iterator<Item = Result<Location, StorageError>>, StorageError> {
    let mut cursor = database.raw_iterator_cf(family_named(database, SEGMENTS)?);
    let mut from = 0_u64;
    let mut next = move || {
        cursor.seek(from.to_be_bytes());
        if let Some(first) = cursor.key() {
            from = Location::decode(first)?.segment + 1;
            cursor.seek_for_prev(from.to_be_bytes());
        }
        cursor.status().map_err(database.failed())?;
        cursor.key().map(Location::decode).transpose()
    };
    Ok(std::iter::from_fn(move || next().transpose()))
}

fn read(database: &Engine, place: Location) -> Result<Vec<u8>, StorageError> {
    let path = path_of(database, place.segment);
    let file = open_through(&path, place)?;
    let mut body = vec![0; place.bytes as usize];
    file.read_exact_at(&mut body, place.offset).map_err(cannot("read", &path))?;
    if crc32fast::hash(&body) != place.sum {
        let what = format!("the body at byte {} of {} does not match its checksum", place.offset, path.display());
        return Err(StorageError::Corrupt(what));
    }
    Ok(body)
}

/// Opens a segment file and checks that it is long enough to hold `place`.
fn open_through(path: &Path, place: Location) -> Result<File, StorageError> {
    let file = File::open(path).map_err(|error| match error.kind() {
        ErrorKind::NotFound => {
            StorageError::Corrupt(format!("{} is missing; the batch bodies in it are lost", path.display()))
        }
        _ => cannot("open", path)(error),
    })?;
    let bytes = file.metadata().map_err(cannot("open", path))?.len();
    if bytes < place.end() {
        let what = format!("{} is truncated: it has {bytes} bytes, expected at least {}", path.display(), place.end());
        return Err(StorageError::Corrupt(what));
    }
    Ok(file)
}

/// Creates an empty segment whose directory entry survives a power loss.
fn create(database: &Engine, segment: u64) -> Result<File, StorageError> {
    let path = path_of(database, segment);
    let file = File::create_new(&path).map_err(cannot("create", &path))?;
    crate::util::folder::sync_parent(&path).map_err(cannot("sync the directory of", &path))?;
    Ok(file)
}

fn stored(database: &Engine, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
    database.get_cf(family_named(database, Family::Batches.name())?, key).map_err(database.failed())
}

fn path_of(database: &Engine, segment: u64) -> PathBuf {
    database.path().join(format!("{segment:06}.{EXTENSION}"))
}

#[cfg(test)]
#[path = "segments_tests.rs"]
mod tests;
