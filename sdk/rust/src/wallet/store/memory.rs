//! The store of one wallet without a database. If there is a journal, each change reaches it first.

use std::collections::{BTreeSet, HashMap};

use super::log::Log;
use super::{Position, Record, StoreError};

#[derive(Default)]
pub(super) struct Memory {
    records: HashMap<String, Record>,
    /// The nonces and IDs of the signed records, and of the open ones. An old journal can repeat a nonce.
    signed: BTreeSet<(u64, String)>,
    open: BTreeSet<(u64, String)>,
    log: Option<Log>,
}

impl Memory {
    pub(super) fn new(records: Vec<Record>, log: Option<Log>) -> Self {
        let mut memory = Self { log, ..Self::default() };
        memory.put(records);
        memory
    }

    pub(super) fn close_journal(&mut self) {
        if let Some(log) = &mut self.log {
            log.stop("the wallet is closed".to_owned());
        }
    }

    pub(super) fn get(&self, ids: &[String]) -> Vec<Record> {
        ids.iter().filter_map(|id| self.records.get(id)).cloned().collect()
    }

    pub(super) fn open_records(&self, limit: usize) -> Vec<Record> {
        self.open.iter().take(limit).map(|(_, id)| self.records[id].clone()).collect()
    }

    pub(super) fn records_from(&self, nonce: u64) -> impl Iterator<Item = &Record> {
        self.signed.range((nonce, String::new())..).map(|(_, id)| &self.records[id])
    }

    pub(super) fn position(&self, nonce: u64) -> Position {
        Position {
            next_nonce: self.signed.last().map_or(0, |(last, _)| last.saturating_add(1)).max(nonce),
            cost: self.records_from(nonce).fold(0, |sum, record| record.cost.saturating_add(sum)),
            has_open: self.open.last().is_some_and(|(last, _)| *last >= nonce),
        }
    }

    pub(super) fn insert(&mut self, records: Vec<Record>) -> Result<bool, StoreError> {
        if records.iter().any(|record| self.records.contains_key(&record.id) || self.is_taken(record.nonce)) {
            return Ok(false);
        }
        self.write(records)
    }

    pub(super) fn update(&mut self, mut records: Vec<Record>) -> Result<bool, StoreError> {
        records.retain(|record| self.can_update(record));
        for record in &mut records {
            record.revision += 1;
        }
        self.write(records)
    }

    /// True if the stored record has not changed since it was read, and a new nonce is free.
    fn can_update(&self, new: &Record) -> bool {
        let Some(old) = self.records.get(&new.id) else { return false };
        old.revision == new.revision && (old.nonce == new.nonce || !self.is_taken(new.nonce))
    }

    fn is_taken(&self, nonce: Option<u64>) -> bool {
        nonce.and_then(|nonce| self.records_from(nonce).next()).is_some_and(|record| record.nonce == nonce)
    }

    fn write(&mut self, records: Vec<Record>) -> Result<bool, StoreError> {
        if let Some(log) = &mut self.log {
            log.append(records.iter().map(|record| (self.records.get(&record.id), record)))?;
        }
        self.put(records);
        Ok(true)
    }

    fn put(&mut self, records: Vec<Record>) {
        for record in records {
            if let Some(old_key) = self.records.get(&record.id).and_then(index_key) {
                self.signed.remove(&old_key);
                self.open.remove(&old_key);
            }

            if let Some(key) = index_key(&record) {
                if record.is_open {
                    self.open.insert(key.clone());
                }
                self.signed.insert(key);
            }
            self.records.insert(record.id.clone(), record);
        }
    }
}

fn index_key(record: &Record) -> Option<(u64, String)> {
    Some((record.nonce?, record.id.clone()))
}
