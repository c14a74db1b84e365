//! The canonical content of a snapshot: the ledger as of a scheduled cut-off, item by item (E1).
//!
//! A snapshot holds everything that executing the next block depends on: the checkpoint, the totals, the summaries of
//! the last [`RECENT_BLOCKS`] blocks, every state entry that the commitment covers, and the receipts that still prevent
//! re-execution. From protocol version 3 on, those are only the receipts of failures under older versions, which soon
//! expire. The cost of creating and importing a snapshot then depends on the number of entries, not of past
//! transactions.
//!
//! Items are sorted by section and key, and changes since the cut-off are undone using the logs and the history. Every
//! node therefore produces the same bytes, whenever it reads the snapshot.
//!
//! [`bizra_simplex::schedule`] defines the terms *cut-off* and *era*.

use std::collections::BTreeMap;

use bizra_ledger::{Account, Domain, EntryKey, LATTICE_BYTES, LtHash, RECEIPT_BLOCKS, RECENT_BLOCKS};
use bizra_simplex::Checkpoint;
use bizra_simplex::block::CHECKPOINT_INTERVAL;
use bizra_simplex::types::Digest;
use bizra_transaction::TransactionId;

use super::checkpoint::{BlockSummary, checkpoint_key, decode_checkpoint, summary_key};
use super::history::{decode_history, decode_log, log_key, split_history_key};
use super::legacy::failures::{self, StoredReceipt};
use super::pruning::OLDEST_KEY;
use super::record::{
    LATTICE_KEY, STATE_KEY, SUPERSEDED, State, TransactionRecord, corrupt, superseded_key, totals_key,
};
use super::sealing::{commitment, encode_lattice, recent_blocks};
use crate::storage::{Database, Family, Fields, StorageError, View, Writes, history_key, merge};

/// The kind of a snapshot item. The number identifies and orders it in chunks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Section {
    /// The checkpoint at the cut-off, by height; the first item.
    Checkpoint = 1,
    /// The totals, by height.
    Totals = 2,
    /// A block summary, by height.
    Block = 3,
    /// A state entry, by domain and name.
    Entry = 4,
    /// A receipt, by transaction.
    Receipt = 5,
}

impl Section {
    /// Width of the section's keys.
    pub fn key_bytes(self) -> usize {
        match self {
            Self::Checkpoint | Self::Totals | Self::Block => 8,
            Self::Entry => EntryKey::BYTES,
            Self::Receipt => 32,
        }
    }

    /// The section of a number.
    pub fn from_number(number: u8) -> Option<Self> {
        let all = [Self::Checkpoint, Self::Totals, Self::Block, Self::Entry, Self::Receipt];
        all.into_iter().find(|section| *section as u8 == number)
    }
}

/// One item; `key` has the section's width, `value` is shorter than 64 KiB.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotItem {
    /// The kind of item.
    pub section: Section,
    /// The key within the section.
    pub key: Vec<u8>,
    /// The encoded value.
    pub value: Vec<u8>,
}

/// The value of an entry, if it exists.
type Stored = Option<Vec<u8>>;

/// The source of a snapshot: a point-in-time view of a database that has executed at least the cut-off.
struct SnapshotSource<'v> {
    view: &'v View<'v>,
    cutoff: u64,
    executed: u64,
}

impl SnapshotSource<'_> {
    fn required(&self, key: &[u8], what: &str) -> Result<Vec<u8>, StorageError> {
        let value = self.view.get(Family::Ledger, key)?;
        value.ok_or_else(|| StorageError::Corrupt(format!("{what} of cut-off {} is missing", self.cutoff)))
    }

    /// The height of the last checkpoint.
    fn sealed(&self) -> u64 {
        self.executed - self.executed % CHECKPOINT_INTERVAL
    }

    /// Entries that the blocks above the last checkpoint changed, as they were at the cut-off.
    fn logged(&self) -> Result<BTreeMap<EntryKey, Stored>, StorageError> {
        let mut before = BTreeMap::new();
        for height in self.sealed().max(self.cutoff) + 1..=self.executed {
            let Some(log) = self.view.get(Family::Ledger, &log_key(height))? else { continue };
            for change in decode_log(height, &log)? {
                before.entry(change.key).or_insert_with(|| change.old.bytes().map(<[u8]>::to_vec));
            }
        }
        Ok(before)
    }

    /// Entries that the checkpoints above the cut-off changed, as they were at the cut-off.
    fn historical(&self) -> Result<impl Iterator<Item = Result<(EntryKey, Stored), StorageError>> + '_, StorageError> {
        let sealed_since = self.sealed() > self.cutoff;
        let mut history = if sealed_since { Some(self.view.history()?) } else { None };
        let mut next = move || -> Result<Option<(EntryKey, Stored)>, StorageError> {
            let Some(history) = &mut history else { return Ok(None) };
            while let Some((name, value)) = history.entry()? {
                let (key, checkpoint) = split_history_key(name)?;
                // An entry's history may be long. Only its first change above the cut-off holds the value at the
                // cut-off.
                if checkpoint <= self.cutoff {
                    history.advance(&history_key(&key.0, self.cutoff + 1))?;
                    continue;
                }

                let oldest = decode_history(checkpoint, value)?.into_iter().next();
                let (_, old) = oldest.ok_or_else(|| corrupt("history"))?;
                history.advance(&history_key(&key.0, u64::MAX))?;
                return Ok(Some((key, old.bytes().map(<[u8]>::to_vec))));
            }
            Ok(None)
        };
        Ok(std::iter::from_fn(move || next().transpose()))
    }

    fn current(&self) -> Result<impl Iterator<Item = Result<(EntryKey, Stored), StorageError>> + '_, StorageError> {
        let accounts = self.view.scan(Family::Accounts, &[])?.map(|item| {
            let (address, value) = item?;
            let id = (*address).try_into().map_err(|_| corrupt("the address of an account"))?;
            Ok((EntryKey::new(Domain::Account, id), Some(value.into_vec())))
        });
        let others = self.view.scan(Family::State, &[])?.map(|item| {
            let (key, value) = item?;
            let key = (*key).try_into().map_err(|_| corrupt("the key of a state entry"))?;
            Ok((EntryKey(key), Some(value.into_vec())))
        });
        // The account domain sorts first.
        Ok(accounts.chain(others))
    }

    /// Receipts that were replaced since the cut-off, as they were then.
    fn superseded(&self) -> Result<BTreeMap<[u8; 32], Vec<u8>>, StorageError> {
        let mut replaced = BTreeMap::new();
        let from = superseded_key(self.cutoff + 1, &TransactionId([0; 32]));
        for item in self.view.scan(Family::Ledger, &from)? {
            let (key, value) = item?;
            let mut fields = Fields(&key);
            if fields.take() != Some([SUPERSEDED]) {
                break;
            }
            let id = fields.u64().and_then(|_| fields.take()).ok_or_else(|| corrupt("a replaced receipt"))?;
            if self.keeps(&value)? {
                replaced.entry(id).or_insert(value.into_vec());
            }
        }
        Ok(replaced)
    }

    /// True for a receipt that existed at the cut-off and matters to a block above it.
    fn keeps(&self, record: &[u8]) -> Result<bool, StorageError> {
        let height = TransactionRecord::height(record)?;
        Ok(height <= self.cutoff && height + RECEIPT_BLOCKS > self.cutoff)
    }

    fn receipts(&self) -> Result<impl Iterator<Item = Result<StoredReceipt, StorageError>> + '_, StorageError> {
        Ok(self.view.scan(Family::Transactions, &[])?.filter_map(|item| {
            let read = || {
                let (id, value) = item?;
                let id = (*id).try_into().map_err(|_| corrupt("the id of a transaction"))?;
                Ok(self.keeps(&value)?.then(|| (id, value.into_vec())))
            };
            read().transpose()
        }))
    }
}

/// Passes the items of the snapshot at an executed cut-off height to `take`, in order. Scans the whole state from a
/// point-in-time view, so it does not block writers.
pub fn read_snapshot<E: From<StorageError>>(
    database: &Database,
    cutoff: u64,
    mut take: impl FnMut(SnapshotItem) -> Result<(), E>,
) -> Result<(), E> {
    let view = database.view();
    let state = view.get(Family::Ledger, STATE_KEY)?.unwrap_or_default();
    let executed = State::decode(&state)?.executed;
    let reading = SnapshotSource { view: &view, cutoff, executed };

    let height = cutoff.to_be_bytes().to_vec();
    let checkpoint = reading.required(&checkpoint_key(cutoff), "the checkpoint")?;
    take(SnapshotItem { section: Section::Checkpoint, key: height.clone(), value: checkpoint })?;
    let totals = reading.required(&totals_key(cutoff), "the totals")?;
    take(SnapshotItem { section: Section::Totals, key: height, value: totals })?;

    for height in (cutoff + 1).saturating_sub(RECENT_BLOCKS)..=cutoff {
        let value = reading.required(&summary_key(height), "a block's summary")?;
        take(SnapshotItem { section: Section::Block, key: height.to_be_bytes().to_vec(), value })?;
    }

    let logged = reading.logged()?.into_iter().map(Ok);
    for entry in merge(merge(reading.historical()?, logged), reading.current()?) {
        if let (key, Some(value)) = entry? {
            take(SnapshotItem { section: Section::Entry, key: key.0.to_vec(), value })?;
        }
    }

    let mut take_receipt =
        |(id, value): StoredReceipt| take(SnapshotItem { section: Section::Receipt, key: id.to_vec(), value });
    if failures::are_charged(&view, cutoff)? {
        return failures::listed(&view, cutoff)?.into_iter().try_for_each(take_receipt);
    }

    // A view excludes unsettled receipts.
    database.settle(Family::Transactions)?;
    let view = database.view();
    let reading = SnapshotSource { view: &view, ..reading };
    for receipt in merge(reading.superseded()?.into_iter().map(Ok), reading.receipts()?) {
        take_receipt(receipt?)?;
    }
    Ok(())
}

/// The scheduled cut-offs from `oldest` on that are executed, newest first.
pub fn cutoffs_since(database: &Database, oldest: u64) -> Result<Vec<u64>, StorageError> {
    let totals = super::LedgerReader::new(database.clone()).totals()?;
    let epoch_blocks = super::LedgerReader::new(database.clone()).parameters()?.epoch_blocks;
    let newest = totals.next_cutoff.saturating_sub(epoch_blocks);
    let cutoffs = std::iter::successors(Some(newest), |cutoff| cutoff.checked_sub(epoch_blocks.max(1)));

    let mut found = Vec::new();
    for cutoff in cutoffs.take_while(|cutoff| *cutoff > 0 && *cutoff >= oldest) {
        // A restart skips cut-offs: those heights are never reached or are ordinary blocks.
        if database.get(Family::Ledger, &totals_key(cutoff))?.is_some() {
            found.push(cutoff);
        }
    }
    Ok(found)
}

/// Adds items to a database that is being built from a snapshot, and adds their entries to its lattice hash in the same
/// write. Items may arrive in any order, but each only once. Commit `writes` before the next call.
pub fn put_items(database: &Database, writes: &mut Writes<'_>, items: &[SnapshotItem]) -> Result<(), StorageError> {
    let mut lattice = imported_lattice(database)?;
    items.iter().try_for_each(|item| put_item(writes, &mut lattice, item))?;
    writes.put(Family::Ledger, LATTICE_KEY, &lattice.encode())
}

/// The lattice hash of the entries imported so far. Sealing only appends the totals to it.
fn imported_lattice(database: &Database) -> Result<LtHash, StorageError> {
    let stored = database.get(Family::Ledger, LATTICE_KEY)?;
    stored.map_or(Ok(LtHash::default()), |bytes| LtHash::decode(bytes.get(..LATTICE_BYTES).unwrap_or_default()))
}

/// An undecodable value is rejected even though a quorum vouches for it, so that everything stored can be read.
fn put_item(writes: &mut Writes<'_>, lattice: &mut LtHash, item: &SnapshotItem) -> Result<(), StorageError> {
    let SnapshotItem { section, key, value } = item;
    let height = || Fields(key).u64().ok_or_else(|| corrupt("the height of a snapshot's item"));
    match section {
        Section::Checkpoint => {
            decode_checkpoint(height()?, value)?;
            writes.put(Family::Ledger, &checkpoint_key(height()?), value)
        }
        Section::Totals => {
            State::decode(value)?;
            writes.put(Family::Ledger, &totals_key(height()?), value)
        }
        Section::Block => {
            BlockSummary::decode(value)?;
            writes.put(Family::Ledger, &summary_key(height()?), value)
        }
        Section::Entry => {
            let key = EntryKey(key.as_slice().try_into().map_err(|_| corrupt("the key of a snapshot's entry"))?);
            lattice.add(&key, value);
            match key.account() {
                Some(address) => {
                    Account::decode(value)?;
                    writes.put(Family::Accounts, &address.0, value)
                }
                None => writes.put(Family::State, &key.0, value),
            }
        }
        Section::Receipt => {
            let id = key.as_slice().try_into().map_err(|_| corrupt("the id of a snapshot's receipt"))?;
            TransactionRecord::decode(TransactionId(id), value)?;
            writes.put(Family::Transactions, key, value)
        }
    }
}

/// Turns the items of a complete snapshot into a ledger that starts at the cut-off, after checking that its entries
/// add up to the commitment. The duration does not depend on the size of the state. Returns the cut-off's checkpoint.
pub fn seal_snapshot(database: &Database, cutoff: u64) -> Result<Checkpoint, StorageError> {
    let stored = |key: &[u8], what: &str| {
        let value = database.get(Family::Ledger, key)?;
        value.ok_or_else(|| StorageError::Corrupt(format!("the snapshot at {cutoff} holds no {what}")))
    };
    let checkpoint = decode_checkpoint(cutoff, &stored(&checkpoint_key(cutoff), "checkpoint")?)?;
    let totals = State::decode(&stored(&totals_key(cutoff), "totals")?)?;

    let lattice = imported_lattice(database)?;
    let found = commitment(&lattice, &totals, &recent_blocks(database, cutoff)?);
    if found != checkpoint.state || totals.executed != cutoff {
        let named = checkpoint.state;
        return Err(StorageError::Corrupt(format!(
            "the snapshot at {cutoff} has commitment {found}, but its checkpoint states {named}"
        )));
    }

    let mut writes = database.writes();
    writes.put(Family::Ledger, LATTICE_KEY, &encode_lattice(&lattice, &totals))?;
    // The effects of the cut-off block itself are not in the snapshot.
    writes.put(Family::Ledger, OLDEST_KEY, &cutoff.saturating_add(1).to_be_bytes())?;
    writes.put(Family::Ledger, STATE_KEY, &totals.encode())?;
    writes.commit_synced()?;
    Ok(checkpoint)
}

/// The digest of a block at or below a snapshot's cut-off, as the snapshot has it.
pub fn recent_block(database: &Database, height: u64) -> Result<Option<Digest>, StorageError> {
    let value = database.get(Family::Ledger, &summary_key(height))?;
    value.map(|bytes| BlockSummary::decode(&bytes).map(|summary| summary.hash)).transpose()
}
