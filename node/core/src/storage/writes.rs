//! Atomic write batches. Writes are applied at commit, except block effects, which can be deferred to the next
//! checkpoint.

use std::sync::Arc;

use rocksdb::{WriteBatch, WriteOptions};

use super::deferred::{Generation, Slice, Update};
use super::recent::{self, Key as Id, Value as Receipt};
use super::{Database, Family, Run, StorageError};

/// When effects of blocks go into the database.
pub(super) enum Effects {
    /// With all other writes. Only for databases or keys that have no deferred effects.
    Now,
    /// Later. They are readable immediately, but a crash loses them.
    Deferred,
    /// With all other writes, together with all previously deferred effects.
    Due,
    /// With all other writes, together with these effects. Later ones stay deferred.
    Frozen(FrozenEffects),
}

/// The effects that were deferred when [`Database::freeze_effects`] was called.
pub struct FrozenEffects(pub(super) Arc<Generation>);

/// Writes to be applied together.
pub struct Writes<'a> {
    database: &'a Database,
    batch: WriteBatch,
    receipts: Vec<(Id, Receipt)>,
    updates: Vec<Update>,
    effects: Effects,
}

impl<'a> Writes<'a> {
    pub(super) fn new(database: &'a Database, effects: Effects) -> Self {
        Self { database, batch: WriteBatch::default(), receipts: Vec::new(), updates: Vec::new(), effects }
    }

    /// Sets a value.
    pub fn put(&mut self, family: Family, key: &[u8], value: &[u8]) -> Result<(), StorageError> {
        if family == Family::Transactions {
            self.receipts.push(recent::entry(key, value)?);
        } else if self.collects(family) {
            self.updates.push((family, Slice::from(key), Some(Slice::from(value))));
        } else {
            // An unmerged run would shadow this value. Nodes write history with `put_history`.
            self.database.settle(family)?;
            self.batch.put_cf(self.database.family(family)?, key, value);
        }
        Ok(())
    }

    /// Sets values of [`Family::Batches`] by key. They are written to disk once instead of twice, at the cost of a sync
    /// before returning. Only the thread that stores bodies may call this, once per commit.
    pub fn put_bodies(&mut self, bodies: &[(Vec<u8>, Vec<u8>)]) -> Result<(), StorageError> {
        self.database.segments.append(&self.database.db, &mut self.batch, bodies)
    }

    /// Sets all entries of [`Family::History`] for one checkpoint.
    pub fn put_history(&mut self, checkpoint: u64, run: Run) -> Result<(), StorageError> {
        self.database.runs.put(&self.database.db, &mut self.batch, checkpoint, run)
    }

    /// Removes a value, if it exists.
    pub fn delete(&mut self, family: Family, key: &[u8]) -> Result<(), StorageError> {
        if self.collects(family) {
            self.updates.push((family, Slice::from(key), None));
            return Ok(());
        }
        // This costs a running node nothing, because compaction removes its old receipts and history.
        self.database.settle(family)?;
        self.batch.delete_cf(self.database.family(family)?, key);
        Ok(())
    }

    /// Removes the keys from `from` up to but excluding `to`, at the cost of one delete. Deferred effects are not
    /// removed.
    pub fn delete_range(&mut self, family: Family, from: &[u8], to: &[u8]) -> Result<(), StorageError> {
        assert!(!Family::CACHED.contains(&family), "the cache would keep the entries");
        self.batch.delete_range_cf(self.database.family(family)?, from, to);
        Ok(())
    }

    /// True if the family's writes wait in `updates`. Those that the cache needs always do.
    fn collects(&self, family: Family) -> bool {
        Family::CACHED.contains(&family)
            || (!matches!(self.effects, Effects::Now) && Family::DEFERRED.contains(&family))
    }

    /// Commits the deferred effects of all executed blocks together with these writes.
    pub fn include_deferred(&mut self) {
        if matches!(self.effects, Effects::Deferred) {
            self.effects = Effects::Due;
        }
    }

    /// True after [`Self::include_deferred`]. All frozen effects must then be written before the commit.
    pub fn includes_deferred(&self) -> bool {
        matches!(self.effects, Effects::Due)
    }

    /// Applies all writes atomically and returns when they are durable, except for deferred effects.
    pub fn commit_synced(self) -> Result<(), StorageError> {
        self.commit(true)
    }

    /// Applies all writes atomically; a later synced commit makes them durable too.
    pub fn commit_unsynced(self) -> Result<(), StorageError> {
        self.commit(false)
    }

    fn commit(self, sync: bool) -> Result<(), StorageError> {
        let Self { database, mut batch, receipts, updates, effects } = self;
        match effects {
            Effects::Now if updates.is_empty() => write(database, batch, &receipts, sync)?,
            Effects::Now => {
                append_updates(database, &mut batch, &updates)?;
                let mut deferred = database.deferred.write();
                write(database, batch, &receipts, sync)?;
                deferred.cache(&updates);
            }
            Effects::Deferred => {
                // Write the blocks and bodies before exposing the effects that derive from them.
                if sync || !batch.is_empty() {
                    write(database, batch, &[], sync)?;
                }
                if !updates.is_empty() || !receipts.is_empty() {
                    database.deferred.write().extend(updates, receipts);
                }
                return Ok(());
            }
            Effects::Due => {
                // Readers are blocked, because they must not see these effects before the other writes. They do not
                // wait for the disk sync.
                let mut deferred = database.deferred.write();
                deferred.extend(updates, receipts);
                let generation = deferred.freeze();
                check_order(deferred.is_oldest(&generation))?;
                write_generation(database, batch, &generation, &[])?;
                deferred.release_oldest();
                drop(deferred);
                if sync {
                    database.sync()?;
                }
            }
            Effects::Frozen(FrozenEffects(generation)) => {
                check_order(database.deferred.read().is_oldest(&generation))?;
                write_generation(database, batch, &generation, &updates)?;
                database.deferred.write().release_oldest();
                if sync {
                    database.sync()?;
                }
            }
        }

        database.runs.merge_when_full(&database.db)?;
        database.recent.sort_when_full(&database.db)
    }
}

fn check_order(is_oldest: bool) -> Result<(), StorageError> {
    if is_oldest {
        return Ok(());
    }
    Err(StorageError::Failed("the effects of earlier blocks are not written".to_owned()))
}

/// Writes a generation together with `batch`. The few `updates` replace its values.
fn write_generation(
    database: &Database,
    mut batch: WriteBatch,
    generation: &Generation,
    updates: &[Update],
) -> Result<(), StorageError> {
    for family in Family::DEFERRED {
        let replaced: Vec<&[u8]> =
            updates.iter().filter(|(updated, ..)| *updated == family).map(|(_, key, _)| &**key).collect();
        let kept = generation.updates(family).filter(|(key, _)| !replaced.contains(key));
        append(database, &mut batch, family, kept)?;
    }
    append_updates(database, &mut batch, updates)?;
    write(database, batch, &generation.receipts(), false)
}

fn append_updates(database: &Database, batch: &mut WriteBatch, updates: &[Update]) -> Result<(), StorageError> {
    for of_family in updates.chunk_by(|(one, ..), (next, ..)| one == next) {
        let (family, ..) = of_family[0];
        append(database, batch, family, of_family.iter().map(|(_, key, value)| (&**key, value.as_deref())))?;
    }
    Ok(())
}

/// Adds updates of one family to a batch. RocksDB inserts ascending keys much faster, so they are sorted by their first
/// bytes. Updates of the same key keep their order.
fn append<'u>(
    database: &Database,
    batch: &mut WriteBatch,
    family: Family,
    updates: impl Iterator<Item = (&'u [u8], Option<&'u [u8]>)>,
) -> Result<(), StorageError> {
    let updates: Vec<_> = updates.collect();
    let prefix = |(key, _): &(&[u8], _)| key.first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes));
    let mut order: Vec<(u64, usize)> = updates.iter().map(prefix).zip(0..).collect();
    order.sort_unstable();

    let handle = database.family(family)?;
    for (_, index) in order {
        match updates[index] {
            (key, Some(value)) => batch.put_cf(handle, key, value),
            (key, None) => batch.delete_cf(handle, key),
        }
    }
    Ok(())
}

fn write(database: &Database, batch: WriteBatch, receipts: &[(Id, Receipt)], sync: bool) -> Result<(), StorageError> {
    let mut options = WriteOptions::default();
    options.set_sync(sync);
    if receipts.is_empty() {
        return database.db.write_opt(batch, &options).map_err(database.db.write_failed());
    }
    database.recent.write(&database.db, batch, &options, receipts)
}
