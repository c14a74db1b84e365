//! Reads and changes state entries other than accounts. A block's assets, holdings and tags are read together in advance.
//! The other entries are few, so they are read on demand.

use ahash::HashMap;
use bizra_ledger::{Domain, Entries, EntryKey};

use super::history::{Change, Value};
use crate::storage::{Database, Family, StorageError, Writes};

/// The entries as of the executing transaction: the block's changes, layered over unwritten changes, over the database.
pub(super) struct StateEntries {
    database: Database,
    unwritten: HashMap<EntryKey, Value>,
    /// The entries that the block has prefetched or set.
    block: HashMap<EntryKey, BlockEntry>,
    /// The block's changes of lists of tags, except the last of each. The history of a list keeps every value.
    earlier_tags: Vec<(EntryKey, BlockEntry)>,
}

/// An entry's value before the block and now.
struct BlockEntry {
    old: Value,
    now: Value,
}

impl StateEntries {
    pub(super) fn new(database: Database) -> Self {
        Self { database, unwritten: HashMap::default(), block: HashMap::default(), earlier_tags: Vec::new() }
    }

    /// The current values of the entries that the block has touched, in no particular order.
    pub(super) fn new_entries(&self) -> impl Iterator<Item = (&EntryKey, &[u8])> {
        self.block.iter().filter_map(|(key, entry)| Some((key, entry.now.bytes()?)))
    }

    /// Adds the block's changes to its writes, and to `changes` in key order, each with its new value.
    pub(super) fn write(
        &mut self,
        writes: &mut Writes<'_>,
        height: u64,
        changes: &mut Vec<(Change, Value)>,
    ) -> Result<(), StorageError> {
        let first = changes.len();
        let earlier = self.earlier_tags.drain(..);
        changes.extend(earlier.map(|(key, BlockEntry { old, now })| (Change { key, height, old }, now)));

        for (key, BlockEntry { old, now }) in std::mem::take(&mut self.block) {
            if old == now {
                continue;
            }
            match now.bytes() {
                Some(value) => writes.put(Family::State, &key.0, value)?,
                None => writes.delete(Family::State, &key.0)?,
            }
            changes.push((Change { key, height, old }, now.clone()));
            self.unwritten.insert(key, now);
        }
        changes[first..].sort_by(|(one, _), (other, _)| one.compare(other));
        Ok(())
    }

    /// Clears the unwritten changes after they are committed to the database.
    pub(super) fn clear(&mut self) {
        self.unwritten.clear();
    }

    fn in_memory(&self, key: &EntryKey) -> Option<&Value> {
        self.block.get(key).map(|entry| &entry.now).or_else(|| self.unwritten.get(key))
    }
}

impl Entries for StateEntries {
    fn get(&self, key: &EntryKey) -> Result<Option<Vec<u8>>, StorageError> {
        match self.in_memory(key) {
            Some(value) => Ok(value.bytes().map(<[u8]>::to_vec)),
            None => self.database.get(Family::State, &key.0),
        }
    }

    fn set(&mut self, key: EntryKey, value: Option<Vec<u8>>) -> Result<(), StorageError> {
        if let Some(entry) = self.block.get_mut(&key) {
            let replaced = std::mem::replace(&mut entry.now, Value::entry(value));
            if key.is_in(Domain::Tags) && replaced != entry.old {
                let old = std::mem::replace(&mut entry.old, replaced.clone());
                self.earlier_tags.push((key, BlockEntry { old, now: replaced }));
            }
        } else {
            let old = Value::entry(self.get(&key)?);
            self.block.insert(key, BlockEntry { old, now: Value::entry(value) });
        }
        Ok(())
    }

    fn prefetch(&mut self, keys: &[EntryKey]) -> Result<(), StorageError> {
        self.block.reserve(keys.len());
        let keys: Vec<_> = keys.iter().filter(|key| self.in_memory(key).is_none()).collect();
        let stored = self.database.get_many(Family::State, keys.iter().map(|key| key.0.as_slice()))?;
        for (key, stored) in keys.into_iter().zip(stored) {
            let value = Value::entry(stored);
            self.block.insert(*key, BlockEntry { old: value.clone(), now: value });
        }
        Ok(())
    }
}

type StoredEntry = Result<(EntryKey, Vec<u8>), StorageError>;

/// All stored entries, in key order.
pub(super) fn stored(database: &Database) -> Result<impl Iterator<Item = StoredEntry> + '_, StorageError> {
    scan(database, &[])
}

/// Like [`stored`], without the holdings and the lists of tags, of which there can be millions.
pub(super) fn for_registry(database: &Database) -> Result<impl Iterator<Item = StoredEntry> + '_, StorageError> {
    let is_list = |entry: &StoredEntry| entry.as_ref().is_ok_and(|(key, _)| key.is_in(Domain::Tags));
    Ok(scan(database, &[Domain::Holding as u8 + 1])?.take_while(move |entry| !is_list(entry)))
}

fn scan<'a>(database: &'a Database, from: &'a [u8]) -> Result<impl Iterator<Item = StoredEntry> + 'a, StorageError> {
    Ok(database.scan(Family::State, from)?.map(|item| {
        let (key, value) = item?;
        let key = <[u8; EntryKey::BYTES]>::try_from(&*key)
            .map_err(|_| StorageError::Corrupt("the key of a state entry has the wrong length".to_owned()))?;
        Ok((EntryKey(key), value.into_vec()))
    }))
}
