//! Previous values of state entries, used for queries at a height and for the state commitment.
//!
//! Every block logs the values that it replaced, keyed by height. At a checkpoint, the logs since the previous
//! checkpoint become history, keyed by entry and checkpoint. History holds the value that an entry had before each
//! height at which it changed. Records at or below the oldest retained height are therefore useless to later heights,
//! and compaction can drop them based on the key alone.

use std::cmp::Ordering;

use bizra_ledger::{Account, EntryKey};

use super::checkpoint::checkpoint_of;
use super::record::{corrupt, numbered};
use crate::storage::{Database, Family, Fields, Run, StorageError, Writes};

const VERSION: u8 = 1;
/// Length that encodes an absent entry.
const ABSENT: u16 = u16::MAX;

/// The value of an entry, or its absence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Value {
    /// No entry.
    Absent,
    /// An account or a holding. Most entries have this size, so this variant avoids an allocation.
    Account([u8; Account::BYTES]),
    /// Any other entry.
    Entry(Vec<u8>),
}

impl Value {
    /// The value of an account. An account with no balance and no transactions is absent.
    pub(super) fn account(account: Account) -> Self {
        if account == Account::default() { Self::Absent } else { Self::Account(account.encode()) }
    }

    pub(super) fn entry(value: Option<impl AsRef<[u8]>>) -> Self {
        let present = |bytes: &[u8]| bytes.try_into().map_or_else(|_| Self::Entry(bytes.to_vec()), Self::Account);
        value.map_or(Self::Absent, |bytes| present(bytes.as_ref()))
    }

    pub(super) fn bytes(&self) -> Option<&[u8]> {
        match self {
            Self::Absent => None,
            Self::Account(bytes) => Some(bytes),
            Self::Entry(bytes) => Some(bytes),
        }
    }

    fn write(&self, out: &mut Vec<u8>) {
        let bytes = self.bytes();
        // The longest entry is a set of 128 validators, 17 KB.
        let length = bytes.map_or(ABSENT, |bytes| bytes.len() as u16);
        out.extend_from_slice(&length.to_be_bytes());
        out.extend_from_slice(bytes.unwrap_or_default());
    }

    fn read(fields: &mut Fields<'_>) -> Option<Self> {
        match fields.u16()? {
            ABSENT => Some(Self::Absent),
            length => fields.slice(length.into()).map(|bytes| Self::Entry(bytes.to_vec())),
        }
    }
}

/// An entry's value before a block changed it.
#[derive(Clone, Debug)]
pub(super) struct Change {
    pub(super) key: EntryKey,
    pub(super) height: u64,
    pub(super) old: Value,
}

impl Change {
    /// Compares by key and height.
    pub(super) fn compare(&self, other: &Self) -> Ordering {
        // Numbers compare much faster than keys, and the first bytes nearly always differ.
        let prefix = |change: &Self| change.key.0.first_chunk().map(|bytes| u64::from_be_bytes(*bytes));
        prefix(self).cmp(&prefix(other)).then_with(|| (&self.key, self.height).cmp(&(&other.key, other.height)))
    }
}

pub(super) fn log_key(height: u64) -> [u8; 9] {
    numbered(b'd', height)
}

/// Encodes the change log of one block.
pub(super) fn encode_log<'c>(changes: impl ExactSizeIterator<Item = &'c Change>) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(1 + changes.len() * (EntryKey::BYTES + 2 + Account::BYTES));
    bytes.push(VERSION);
    for change in changes {
        bytes.extend_from_slice(&change.key.0);
        change.old.write(&mut bytes);
    }
    bytes
}

pub(super) fn decode_log(height: u64, bytes: &[u8]) -> Result<Vec<Change>, StorageError> {
    let mut fields = Fields(bytes);
    let mut read = || {
        fields.version(VERSION)?;
        let mut changes = Vec::new();
        while !fields.is_empty() {
            changes.push(Change { key: EntryKey(fields.take()?), height, old: Value::read(&mut fields)? });
        }
        Some(changes)
    };
    read().ok_or_else(|| corrupt("a change log"))
}

/// Reads the change log of a block. It is empty once it has become history.
pub(super) fn read_log(database: &Database, height: u64) -> Result<Vec<Change>, StorageError> {
    let value = database.get(Family::Ledger, &log_key(height))?;
    value.map_or(Ok(Vec::new()), |bytes| decode_log(height, &bytes))
}

/// Writes the changes since the previous checkpoint as history: one record per entry, in ascending order.
pub(super) fn write_history(
    writes: &mut Writes<'_>,
    checkpoint: u64,
    changes: &mut [Change],
) -> Result<(), StorageError> {
    // A block can change a list of tags several times, and the order of those changes must stay.
    changes.sort_by(Change::compare);
    let mut run = Run::default();
    for group in changes.chunk_by(|first, second| first.key == second.key) {
        let Some(Change { key, .. }) = group.first() else { continue };
        run.push(&key.0, |value| {
            value.push(VERSION);
            for change in group {
                // The offset is less than CHECKPOINT_INTERVAL, so it fits in a byte.
                value.push(checkpoint.saturating_sub(change.height) as u8);
                change.old.write(value);
            }
        });
    }
    writes.put_history(checkpoint, run)
}

/// Splits a history key into its entry key and checkpoint.
pub(super) fn split_history_key(key: &[u8]) -> Result<(EntryKey, u64), StorageError> {
    let split = || {
        let (entry, checkpoint) = key.split_last_chunk()?;
        Some((EntryKey(entry.try_into().ok()?), u64::from_be_bytes(*checkpoint)))
    };
    split().ok_or_else(|| corrupt("a history key"))
}

pub(super) fn decode_history(checkpoint: u64, bytes: &[u8]) -> Result<Vec<(u64, Value)>, StorageError> {
    let mut fields = Fields(bytes);
    let mut read = || {
        fields.version(VERSION)?;
        let mut values = Vec::new();
        while !fields.is_empty() {
            let below = fields.u8()?;
            values.push((checkpoint.checked_sub(below.into())?, Value::read(&mut fields)?));
        }
        Some(values)
    };
    read().ok_or_else(|| corrupt("history"))
}

/// The value of an entry at `height` if it changed between then and `executed`. `None` means that the current value
/// applies.
pub(super) fn value_at(
    database: &Database,
    key: &EntryKey,
    height: u64,
    executed: u64,
) -> Result<Option<Value>, StorageError> {
    if height >= executed {
        return Ok(None);
    }
    if let Some(old) = replaced_after(database, key, height)? {
        return Ok(Some(old));
    }

    // Every block that is not sealed has a log.
    let mut logged = None;
    for changed in (height + 1..=executed).rev() {
        let Some(log) = database.get(Family::Ledger, &log_key(changed))? else {
            // The earlier logs may have become history only now.
            return Ok(replaced_after(database, key, height)?.or(logged));
        };
        let change = decode_log(changed, &log)?.into_iter().find(|change| change.key == *key);
        logged = change.map(|change| change.old).or(logged);
    }
    Ok(logged)
}

/// The value that the first change above `height` in the history has replaced.
fn replaced_after(database: &Database, key: &EntryKey, height: u64) -> Result<Option<Value>, StorageError> {
    for item in database.history_of(&key.0, checkpoint_of(height.saturating_add(1)))? {
        let (found, value) = item?;
        let changes = decode_history(split_history_key(&found)?.1, &value)?;
        if let Some((_, old)) = changes.into_iter().find(|(changed, _)| *changed > height) {
            return Ok(Some(old));
        }
    }
    Ok(None)
}
