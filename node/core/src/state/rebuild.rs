//! Rebuilds the state at an earlier checkpoint into another database, from the current state and its history. Also
//! compares two databases that executed the same blocks.

use std::collections::BTreeMap;

use bizra_ledger::{Domain, EntryKey, LtHash, RECENT_BLOCKS, Registry, Stake, StakeTotals};
use bizra_simplex::block::CHECKPOINT_INTERVAL;
use bizra_simplex::types::Digest;
use bizra_transaction::Address;

use super::checkpoint::{checkpoint_key, decode_checkpoint, encode_checkpoint, summary_key};
use super::history::{Value, decode_history, read_log, split_history_key};
use super::legacy::failures;
use super::pruning::OLDEST_KEY;
use super::reader::LedgerReader;
use super::record::{LATTICE_KEY, STATE_KEY, SUPERSEDED, State, TransactionRecord, corrupt};
use super::sealing::{CommitmentError, commitment, encode_lattice};
use super::state_entries;
use crate::storage::{Database, Entry, Family, StorageError, Writes};

/// Entries per write batch to the target database.
const ENTRIES_PER_WRITE: usize = 10_000;

/// The amounts that blocks above a checkpoint added to the totals. A rebuild subtracts them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Since {
    /// Fees paid, base units.
    pub fees: u64,
    /// Transactions executed, failed ones included.
    pub transactions: u64,
    /// Slashed stake, base units.
    pub slashed: u64,
}

/// The lowest checkpoint whose state can be rebuilt if heights from `oldest` on are retained. The state includes the
/// digests of the blocks before the checkpoint.
pub fn rebuildable(oldest: u64) -> u64 {
    match oldest {
        0 => 0,
        oldest => super::checkpoint_of(oldest.saturating_add(RECENT_BLOCKS)),
    }
}

/// The values at a checkpoint of the entries that have changed since.
fn previous(source: &Database, checkpoint: u64, executed: u64) -> Result<BTreeMap<EntryKey, Value>, StorageError> {
    let mut previous = BTreeMap::new();
    for item in source.scan(Family::History, &[])? {
        let (key, value) = item?;
        let (entry, sealed) = split_history_key(&key)?;
        if sealed > checkpoint && !previous.contains_key(&entry) {
            let (_, old) = decode_history(sealed, &value)?.into_iter().next().ok_or_else(|| corrupt("history"))?;
            previous.insert(entry, old);
        }
    }

    let last_sealed = executed - executed % CHECKPOINT_INTERVAL;
    for height in last_sealed + 1..=executed {
        for change in read_log(source, height)? {
            previous.entry(change.key).or_insert(change.old);
        }
    }
    Ok(previous)
}

/// Writes state entries to the target database in batches, and sums them.
struct EntryWriter<'a> {
    target: &'a Database,
    writes: Writes<'a>,
    /// The number of entries in `writes`.
    waiting: usize,
    lattice: LtHash,
    staked: u64,
}

impl<'a> EntryWriter<'a> {
    fn new(target: &'a Database) -> Self {
        Self { target, writes: target.writes(), waiting: 0, lattice: LtHash::default(), staked: 0 }
    }

    fn put(&mut self, key: EntryKey, value: &[u8]) -> Result<(), StorageError> {
        self.lattice.add(&key, value);
        if key.0[0] == Domain::Stake as u8 {
            self.staked =
                self.staked.checked_add(Stake::decode(value)?.total_amount()).ok_or_else(|| corrupt("a stake"))?;
        }

        match key.account() {
            Some(address) => self.writes.put(Family::Accounts, &address.0, value)?,
            None => self.writes.put(Family::State, &key.0, value)?,
        }

        self.waiting += 1;
        if self.waiting == ENTRIES_PER_WRITE {
            self.waiting = 0;
            std::mem::replace(&mut self.writes, self.target.writes()).commit_unsynced()?;
        }
        Ok(())
    }
}

/// Copies all state entries. The values in `previous` replace the current ones.
fn copy_entries(
    source: &Database,
    previous: BTreeMap<EntryKey, Value>,
    writer: &mut EntryWriter<'_>,
) -> Result<(), StorageError> {
    for item in source.scan(Family::Accounts, &[])? {
        let (address, value) = item?;
        let address = Address((*address).try_into().map_err(|_| corrupt("the address of an account"))?);
        let key = EntryKey::of(Domain::Account, address);
        if !previous.contains_key(&key) {
            writer.put(key, &value)?;
        }
    }

    for item in state_entries::stored(source)? {
        let (key, value) = item?;
        if !previous.contains_key(&key) {
            writer.put(key, &value)?;
        }
    }

    for (key, old) in previous {
        if let Some(value) = old.bytes() {
            writer.put(key, value)?;
        }
    }
    Ok(())
}

/// Copies the receipts up to a checkpoint.
fn copy_receipts(source: &Database, checkpoint: u64, writes: &mut Writes<'_>) -> Result<(), StorageError> {
    for item in source.scan(Family::Transactions, &[])? {
        let (id, value) = item?;
        if TransactionRecord::height(&value)? <= checkpoint {
            writes.put(Family::Transactions, &id, &value)?;
        }
    }
    Ok(())
}

/// Copies the summaries of the recent blocks up to a checkpoint, and returns their digests, oldest first.
fn copy_summaries(source: &Database, checkpoint: u64, writes: &mut Writes<'_>) -> Result<Vec<Digest>, StorageError> {
    let mut recent = Vec::new();
    for height in checkpoint.saturating_sub(RECENT_BLOCKS - 1)..=checkpoint {
        let summary = source.get(Family::Ledger, &summary_key(height))?;
        let summary =
            summary.ok_or_else(|| StorageError::Corrupt(format!("the summary of block {height} is missing")))?;
        recent.push(super::BlockSummary::decode(&summary)?.hash);
        writes.put(Family::Ledger, &summary_key(height), &summary)?;
    }
    Ok(recent)
}

/// Writes the state at `checkpoint` to the empty database `target`, so that a ledger can be opened on it, and compares
/// its commitment with the stored one. Receipts up to the checkpoint are copied because they prevent re-execution.
pub fn rebuild(source: &Database, target: &Database, checkpoint: u64, since: Since) -> Result<(), CommitmentError> {
    let state = source.get(Family::Ledger, STATE_KEY)?.unwrap_or_default();
    let now = State::decode(&state)?;

    let previous = previous(source, checkpoint, now.executed)?;
    let mut entries = EntryWriter::new(target);
    copy_entries(source, previous, &mut entries)?;
    let EntryWriter { writes, lattice, staked, .. } = entries;
    writes.commit_unsynced()?;

    let mut writes = target.writes();
    copy_receipts(source, checkpoint, &mut writes)?;
    let recent = copy_summaries(source, checkpoint, &mut writes)?;

    let less = |now: u64, since: u64| now.checked_sub(since).ok_or_else(|| corrupt("the totals"));
    let state = State {
        executed: checkpoint,
        fees: less(now.fees, since.fees)?,
        transactions: less(now.transactions, since.transactions)?,
        money: StakeTotals { staked, slashed: less(now.money.slashed, since.slashed)? },
        next_cutoff: next_cutoff(target)?,
        ..now
    };

    let value = source.get(Family::Ledger, &checkpoint_key(checkpoint))?;
    let value = value.ok_or_else(|| StorageError::Corrupt(format!("checkpoint {checkpoint} is missing")))?;
    let stored = decode_checkpoint(checkpoint, &value)?;
    let found = commitment(&lattice, &state, &recent);
    if found != stored.state {
        return Err(CommitmentError::Differs { height: checkpoint, found, stored: stored.state });
    }

    writes.put(Family::Ledger, &checkpoint_key(checkpoint), &encode_checkpoint(&stored))?;
    writes.put(Family::Ledger, LATTICE_KEY, &encode_lattice(&lattice, &state))?;
    writes.put(Family::Ledger, STATE_KEY, &state.encode())?;
    Ok(writes.commit_unsynced()?)
}

/// The next scheduled cut-off of the state whose entries are in `database`.
fn next_cutoff(database: &Database) -> Result<u64, StorageError> {
    // The registry needs the genesis parameters only to judge votes.
    let parameters = LedgerReader::new(database.clone()).parameters()?;
    Registry::load(&parameters, state_entries::for_registry(database)?)?.next_scheduled_cutoff()
}

/// An entry that differs between two databases.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the entry {key} of {family:?} {what}")]
pub struct Difference {
    /// Its family.
    pub family: Family,
    /// Its key, in hex.
    pub key: String,
    /// How they differ.
    pub what: &'static str,
}

/// Compares all entries written by executing the blocks above `base`. Returns the number of equal entries, or the first
/// difference.
pub fn compare_ledgers(
    stored: &Database,
    replayed: &Database,
    base: u64,
) -> Result<Result<u64, Difference>, StorageError> {
    let mut equal = 0;
    let is_indexed = failures::is_indexed(stored)?;
    for family in [Family::Accounts, Family::State, Family::History, Family::Transactions, Family::Ledger] {
        let counts = move |item: &Result<Entry, StorageError>| match item {
            Ok((key, value)) => {
                is_replayed(family, key, value, base) && (is_indexed || !failures::is_listed(family, key))
            }
            Err(_) => true,
        };
        let mut stored = stored.scan(family, &[])?.filter(counts);
        let mut replayed = replayed.scan(family, &[])?.filter(counts);

        loop {
            let (key, what) = match (stored.next().transpose()?, replayed.next().transpose()?) {
                (None, None) => break,
                (Some((key, value)), Some((other, wanted))) if key == other => {
                    if value == wanted {
                        equal += 1;
                        continue;
                    }
                    (key, "differs from the replayed value")
                }
                (Some((key, _)), Some((other, _))) if key < other => (key, "was not written by any block"),
                (_, Some((other, _))) => (other, "is missing"),
                (Some((key, _)), None) => (key, "was not written by any block"),
            };
            return Ok(Err(Difference { family, key: hex::encode(key), what }));
        }
    }
    Ok(Ok(equal))
}

/// True if the blocks above `base` determine the entry. Undecodable entries are included so that they are reported.
fn is_replayed(family: Family, key: &[u8], value: &[u8], base: u64) -> bool {
    if base == 0 {
        // Only a pruned node's oldest retained height is not derived from blocks.
        return family != Family::Ledger || key != OLDEST_KEY;
    }
    match family {
        Family::History => split_history_key(key).map_or(true, |(_, sealed)| sealed > base),
        Family::Transactions => TransactionRecord::height(value).map_or(true, |height| height > base),
        Family::Ledger if key == OLDEST_KEY => false,
        Family::Ledger => match key {
            // Checkpoints, summaries, cut-off records, and replaced and failed receipts are keyed by height.
            [b'c' | b'r' | b't' | SUPERSEDED | failures::FAILED | failures::CHARGED, rest @ ..] => {
                rest.first_chunk().is_none_or(|number| u64::from_be_bytes(*number) > base)
            }
            _ => true,
        },
        _ => true,
    }
}
