//! Reads an account's list of tags (A10) from the earlier values of its state entry, each of which has the latest tag.

use bizra_ledger::{EntryKey, TagList};
use bizra_simplex::block::CHECKPOINT_INTERVAL;
use bizra_transaction::{Address, TagLink};

use super::checkpoint::checkpoint_of;
use super::history::{Value, decode_history, decode_log, log_key, split_history_key};
use super::reader::LedgerReader;
use crate::storage::{Entry, Family, StorageError};

/// A tag in its account's list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AppendedTag {
    /// The tag, as its transaction has it.
    pub link: TagLink,
    /// The height of that transaction's block.
    pub height: u64,
}

/// A part of an account's tags.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TagPage {
    /// The state of the whole list.
    pub list: TagList,
    /// Consecutive tags from the requested position on. `None` if the node no longer has the first of them.
    pub tags: Option<Vec<AppendedTag>>,
}

/// A list as it was before the block at `height` appended another tag.
#[derive(Clone, Copy)]
struct Replaced {
    list: TagList,
    height: u64,
}

impl Replaced {
    fn decode(height: u64, old: &Value) -> Result<Self, StorageError> {
        Ok(Self { list: TagList::decode(old.bytes())?, height })
    }

    /// Reads one checkpoint's record of the history.
    fn in_record((key, value): &Entry) -> Result<Vec<Self>, StorageError> {
        let (_, checkpoint) = split_history_key(key)?;
        decode_history(checkpoint, value)?.iter().map(|(height, old)| Self::decode(*height, old)).collect()
    }
}

impl LedgerReader {
    /// At most `limit` of an account's tags, from a position on. Positions count from 0.
    pub fn tags(&self, account: Address, from: u64, limit: u64) -> Result<TagPage, StorageError> {
        // The order of reads matters. Every earlier value is in the logs or in the history, and logs become history.
        let key = TagList::key(account);
        let list = TagList::decode(self.database.get(Family::State, &key.0)?.as_deref())?;
        let end = list.count.min(from.saturating_add(limit));
        if from >= end {
            return Ok(TagPage { list, tags: Some(Vec::new()) });
        }

        let executed = self.totals()?.height;
        let logged = self.logged_lists(&key, from, executed)?;
        let is_logged = logged.first().is_some_and(|first| first.list.count <= from);
        let sealed = if is_logged { Vec::new() } else { self.sealed_lists(&key, from, end, executed)? };

        // The tag at a position is in the value that follows it, so this takes the values from `from` to `end`.
        let mut values = Vec::new();
        for value in sealed.into_iter().chain(logged).chain([Replaced { list, height: executed }]) {
            let next_count = from + values.len() as u64;
            if value.list.count == next_count && next_count <= end {
                values.push(value);
            }
        }

        let appended = |[before, after]: &[Replaced; 2]| AppendedTag {
            link: TagLink { account, previous: before.list.head, tag: after.list.last },
            height: before.height,
        };
        let tags: Vec<_> = values.array_windows().map(appended).collect();
        Ok(TagPage { list, tags: (!tags.is_empty()).then_some(tags) })
    }

    /// The values that the unsealed blocks have replaced, oldest first. It reads back only as far as the position `from`.
    fn logged_lists(&self, key: &EntryKey, from: u64, executed: u64) -> Result<Vec<Replaced>, StorageError> {
        let mut newest_first: Vec<Replaced> = Vec::new();
        for height in (1..=executed).rev() {
            if newest_first.last().is_some_and(|oldest| oldest.list.count <= from) {
                break;
            }
            let Some(log) = self.database.get(Family::Ledger, &log_key(height))? else { break };
            for change in decode_log(height, &log)?.iter().rev().filter(|change| change.key == *key) {
                newest_first.push(Replaced::decode(height, &change.old)?);
            }
        }

        newest_first.reverse();
        Ok(newest_first)
    }

    /// The values in the history, oldest first. They include those with the counts `from` to `end` that the node keeps.
    fn sealed_lists(&self, key: &EntryKey, from: u64, end: u64, executed: u64) -> Result<Vec<Replaced>, StorageError> {
        let mut values: Vec<Replaced> = Vec::new();
        for record in self.database.history_of(&key.0, self.checkpoint_with(key, from, executed)?)? {
            values.extend(Replaced::in_record(&record?)?);
            if values.last().is_some_and(|last| last.list.count >= end) {
                break;
            }
        }
        Ok(values)
    }

    /// Finds a retained checkpoint from which the next record is the first that reaches this position.
    fn checkpoint_with(&self, key: &EntryKey, position: u64, executed: u64) -> Result<u64, StorageError> {
        // Compaction may have dropped any record up to the oldest height.
        let mut low = checkpoint_of(self.oldest()? + 1) / CHECKPOINT_INTERVAL;
        let mut high = checkpoint_of(executed) / CHECKPOINT_INTERVAL;
        while low < high {
            let middle = low.midpoint(high);
            let next_record = self.database.history_of(&key.0, middle * CHECKPOINT_INTERVAL)?.next().transpose()?;
            let values = next_record.as_ref().map_or(Ok(Vec::new()), Replaced::in_record)?;

            if values.last().is_some_and(|last| last.list.count < position) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        Ok(low * CHECKPOINT_INTERVAL)
    }
}
