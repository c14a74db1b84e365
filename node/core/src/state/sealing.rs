//! Seals checkpoints: the net changes since the previous checkpoint become history and enter the commitment (H1, H2).

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bizra_ledger::{Account, Domain, EntryKey, LATTICE_BYTES, LtHash, RECENT_BLOCKS, merkle};
use bizra_simplex::Checkpoint;
use bizra_simplex::block::CHECKPOINT_INTERVAL;
use bizra_simplex::types::{Digest, Height};
use bizra_transaction::Address;
use parking_lot::Mutex;

use super::checkpoint::{BlockSummary, checkpoint_key, decode_checkpoint, encode_checkpoint, summary_key};
use super::history::{Change, Value, log_key, read_log, write_history};
use super::record::{LATTICE_KEY, STATE_KEY, State};
use super::state_entries;
use super::unsealed::Unsealed;
use crate::storage::{Database, Family, StorageError, Writes};

/// What an executed block contributes to its checkpoint.
pub struct BlockChanges {
    /// Each with its new value.
    pub(super) changes: Vec<(Change, Value)>,
    pub(super) leaf: Digest,
    /// The totals and the recent block digests, if the block is at a checkpoint height.
    pub(super) checkpoint: Option<(State, VecDeque<Digest>)>,
}

impl BlockChanges {
    /// The block's leaf in the receipts tree of its checkpoint.
    pub fn leaf(&self) -> Digest {
        self.leaf
    }

    /// True if the block is at a checkpoint height.
    pub fn is_checkpoint(&self) -> bool {
        self.checkpoint.is_some()
    }
}

/// Computes the checkpoints of one ledger. Clones share their state, so that another thread can do this work.
#[derive(Clone)]
pub struct Sealer(Arc<Mutex<Interval>>);

/// The blocks since the last checkpoint.
struct Interval {
    /// The state commitment, excluding the totals and the recent block digests.
    unsealed: Unsealed,
    changes: Vec<Change>,
    /// Their Merkle leaves.
    leaves: Vec<Digest>,
}

/// Encodes the lattice lanes and the totals at their checkpoint.
pub(super) fn encode_lattice(lattice: &LtHash, state: &State) -> Vec<u8> {
    [lattice.encode(), state.encode()].concat()
}

fn read_lattice(database: &Database) -> Result<(LtHash, State), StorageError> {
    let bytes = database.get(Family::Ledger, LATTICE_KEY)?.unwrap_or_default();
    let (lanes, state) = bytes
        .split_at_checked(LATTICE_BYTES)
        .ok_or_else(|| StorageError::Corrupt("the state commitment is missing".to_owned()))?;
    Ok((LtHash::decode(lanes)?, State::decode(state)?))
}

/// The state commitment that headers carry. It covers the entries, the totals and the recent block digests. The last
/// two change with every block, so they are added only here.
pub(super) fn commitment<'d>(lattice: &LtHash, state: &State, recent: impl IntoIterator<Item = &'d Digest>) -> Digest {
    let mut sum = lattice.clone();
    sum.add(&EntryKey::single(Domain::Totals), &state.encode());
    let recent: Vec<u8> = recent.into_iter().flat_map(|digest| digest.0).collect();
    sum.add(&EntryKey::single(Domain::RecentBlocks), &recent);
    sum.digest()
}

fn summary(database: &Database, height: u64) -> Result<BlockSummary, StorageError> {
    let bytes = database.get(Family::Ledger, &summary_key(height))?;
    let bytes = bytes.ok_or_else(|| StorageError::Corrupt(format!("the summary of block {height} is missing")))?;
    BlockSummary::decode(&bytes)
}

/// Digests of the most recent blocks up to a height, oldest first.
pub(super) fn recent_blocks(database: &Database, height: u64) -> Result<VecDeque<Digest>, StorageError> {
    let first = (height + 1).saturating_sub(RECENT_BLOCKS);
    (first..=height).map(|height| Ok(summary(database, height)?.hash)).collect()
}

/// Restores the ledger's in-memory sealing state from the database.
pub(super) fn recover(database: &Database, executed: u64) -> Result<Sealer, StorageError> {
    let (lattice, State { executed: checkpoint, .. }) = read_lattice(database)?;
    if checkpoint != executed - executed % CHECKPOINT_INTERVAL {
        return Err(StorageError::Corrupt(format!(
            "the state commitment is for height {checkpoint}, not for the last checkpoint"
        )));
    }

    let mut changes = Vec::new();
    let mut leaves = Vec::new();
    for height in checkpoint + 1..=executed {
        changes.append(&mut read_log(database, height)?);
        let BlockSummary { transactions_root, receipts_root, .. } = summary(database, height)?;
        leaves.push(BlockSummary::leaf(height, transactions_root, receipts_root));
    }

    let current = changes.iter().map(|change| Ok((change.clone(), current_value(database, &change.key)?)));
    let unsealed = Unsealed::recover(lattice, &current.collect::<Result<Vec<_>, StorageError>>()?);
    Ok(Sealer(Arc::new(Mutex::new(Interval { unsealed, changes, leaves }))))
}

fn current_value(database: &Database, key: &EntryKey) -> Result<Value, StorageError> {
    let value = match key.account() {
        Some(address) => database.get(Family::Accounts, &address.0)?,
        None => database.get(Family::State, &key.0)?,
    };
    Ok(Value::entry(value))
}

impl Sealer {
    /// The hash over all entries after the last added block.
    pub(super) fn lattice(&self) -> LtHash {
        self.0.lock().unsealed.lattice()
    }

    /// Adds the next block. At a checkpoint height, it adds the history and the checkpoint to `writes`, which must
    /// include the effects of the blocks up to this one and of no later block.
    pub fn add(&self, block: BlockChanges, writes: &mut Writes<'_>) -> Result<Option<Checkpoint>, StorageError> {
        let Interval { unsealed, changes, leaves } = &mut *self.0.lock();
        unsealed.note(&block.changes);
        changes.extend(block.changes.into_iter().map(|(change, _)| change));
        leaves.push(block.leaf);
        let Some((totals, recent)) = block.checkpoint else { return Ok(None) };

        writes.include_deferred();
        let height = totals.executed;
        write_history(writes, height, changes)?;
        let lattice = unsealed.seal(changes);
        changes.clear();
        for logged in height.saturating_sub(CHECKPOINT_INTERVAL) + 1..=height {
            writes.delete(Family::Ledger, &log_key(logged))?;
        }

        let receipts = merkle::root(&std::mem::take(leaves));
        let checkpoint = Checkpoint { height: Height(height), state: commitment(lattice, &totals, &recent), receipts };
        writes.put(Family::Ledger, &checkpoint_key(height), &encode_checkpoint(&checkpoint))?;
        writes.put(Family::Ledger, LATTICE_KEY, &encode_lattice(lattice, &totals))?;
        Ok(Some(checkpoint))
    }
}

/// The stored commitment does not match the stored state.
#[derive(Debug, thiserror::Error)]
pub enum CommitmentError {
    /// Reading failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The commitments differ.
    #[error("the state at checkpoint {height} has commitment {found}, but {stored} was stored")]
    Differs {
        /// The checkpoint.
        height: u64,
        /// The commitment computed from the entries.
        found: Digest,
        /// The commitment stored in the checkpoint.
        stored: Digest,
    },
}

/// Computes the lattice hash over all stored entries that are not in `except`.
fn sum_entries(database: &Database, except: &BTreeMap<EntryKey, Value>) -> Result<LtHash, StorageError> {
    let mut lattice = LtHash::default();
    for item in database.scan(Family::Accounts, &[])? {
        let (address, value) = item?;
        let address = Address((*address).try_into().map_err(|_| super::record::corrupt("the address of an account"))?);
        let key = EntryKey::of(Domain::Account, address);
        if !except.contains_key(&key) {
            lattice.add(&key, &Account::decode(&value)?.encode());
        }
    }
    for item in state_entries::stored(database)? {
        let (key, value) = item?;
        if !except.contains_key(&key) {
            lattice.add(&key, &value);
        }
    }
    Ok(lattice)
}

/// Recomputes the commitment at the last checkpoint from all entries and compares it with the stored one. Scans the
/// whole state, so use it only on a database that no node is running on or that was just imported.
pub fn verify_commitment(database: &Database) -> Result<Checkpoint, CommitmentError> {
    let (stored_lattice, totals) = read_lattice(database)?;
    let checkpoint = totals.executed;
    let executed = database.get(Family::Ledger, STATE_KEY)?.map(|bytes| State::decode(&bytes)).transpose()?;
    let executed = executed.map_or(checkpoint, |state| state.executed);

    // The first change after the checkpoint holds the value at the checkpoint.
    let mut before = BTreeMap::new();
    for height in checkpoint + 1..=executed {
        for Change { key, old, .. } in read_log(database, height)? {
            before.entry(key).or_insert(old);
        }
    }

    let mut lattice = sum_entries(database, &before)?;
    for (key, old) in &before {
        if let Some(bytes) = old.bytes() {
            lattice.add(key, bytes);
        }
    }
    let found = commitment(&lattice, &totals, &recent_blocks(database, checkpoint)?);

    let value = database.get(Family::Ledger, &checkpoint_key(checkpoint))?;
    let value = value.ok_or_else(|| StorageError::Corrupt(format!("checkpoint {checkpoint} is missing")))?;
    let stored = decode_checkpoint(checkpoint, &value)?;
    // The genesis has no commitment in any header.
    let matches_checkpoint = found == stored.state || checkpoint == 0;
    if matches_checkpoint && lattice == stored_lattice {
        Ok(stored)
    } else {
        Err(CommitmentError::Differs { height: checkpoint, found, stored: stored.state })
    }
}
