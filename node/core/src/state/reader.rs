//! Reads of the ledger as of the last committed block. Cheap to clone; safe from any thread.

use bizra_ledger::{
    Account, Allowances, Asset, Domain, EntryKey, Holding, OwnerState, Receipt, StakeTotals, Standing,
    ValidatorSetRecord,
};
use bizra_proto::capacity::Capacity;
use bizra_proto::parameters::Parameters;
use bizra_proto::policy::Policy;
use bizra_simplex::Checkpoint;
use bizra_transaction::{Address, AssetId, KeyList, TransactionId};

use super::checkpoint::{BlockSummary, checkpoint_key, decode_checkpoint, summary_key};
use super::history;
use super::legacy::failures;
use super::pruning::oldest_retained;
use super::record::{STATE_KEY, State, TransactionRecord, corrupt};
use super::state_entries::StateEntries;
use crate::storage::{Database, Family, Slice, StorageError};

/// The result of a query at a height.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AtHeight<T> {
    /// The value after the block at this height.
    Found(T, u64),
    /// The height is below the oldest height that this node retains.
    Pruned {
        /// The oldest retained height.
        oldest: u64,
    },
    /// The height is above the last executed one.
    Future {
        /// The last executed height.
        executed: u64,
    },
}

impl<T> AtHeight<T> {
    fn try_map<U>(self, map: impl FnOnce(T) -> Result<U, StorageError>) -> Result<AtHeight<U>, StorageError> {
        Ok(match self {
            Self::Found(value, height) => AtHeight::Found(map(value)?, height),
            Self::Pruned { oldest } => AtHeight::Pruned { oldest },
            Self::Future { executed } => AtHeight::Future { executed },
        })
    }
}

/// An asset with its number, and one account's holding of it.
type HeldAsset = (AssetId, Asset, Holding);

/// Sums over the whole ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Totals {
    /// Height of the last executed block.
    pub height: u64,
    /// Total supply in base units, fixed by the genesis.
    pub supply: u64,
    /// The fee pool, base units.
    pub fees: u64,
    /// Transactions executed since genesis, failed ones included.
    pub transactions: u64,
    /// Reserved and unbonding stakes, base units.
    pub staked: u64,
    /// Funds slashed from equivocating validators, in base units. No account owns them.
    pub slashed: u64,
    /// Height of the next scheduled cut-off. An epoch can end earlier (E9).
    pub next_cutoff: u64,
}

/// Serves queries about accounts and transactions.
#[derive(Clone)]
pub struct LedgerReader {
    pub(super) database: Database,
}

impl LedgerReader {
    /// Creates a reader. The ledger must already have been opened on this database.
    pub fn new(database: Database) -> Self {
        Self { database }
    }

    /// The totals as of the last committed block.
    pub fn totals(&self) -> Result<Totals, StorageError> {
        let bytes = self
            .database
            .get(Family::Ledger, STATE_KEY)?
            .ok_or_else(|| StorageError::Corrupt("the ledger is not initialized".to_owned()))?;
        let State { executed, supply, fees, transactions, money, next_cutoff, .. } = State::decode(&bytes)?;
        let StakeTotals { staked, slashed } = money;
        Ok(Totals { height: executed, supply, fees, transactions, staked, slashed, next_cutoff })
    }

    /// The parameters in force.
    pub fn parameters(&self) -> Result<Parameters, StorageError> {
        let bytes = self.database.get(Family::State, &EntryKey::single(Domain::Parameters).0)?.unwrap_or_default();
        let fixed = bytes.as_slice().try_into();
        let fixed = fixed.map_err(|_| StorageError::Corrupt("cannot decode the stored parameters".to_owned()))?;
        Ok(Parameters::decode(fixed))
    }

    /// The policy in force.
    pub fn policy(&self) -> Result<Policy, StorageError> {
        let value = self.database.get(Family::State, &EntryKey::single(Domain::Policy).0)?;
        value.map_or(Ok(Policy::default()), |bytes| bizra_ledger::decode_policy(&bytes))
    }

    /// The owners' allowances.
    pub fn allowances(&self) -> Result<Allowances, StorageError> {
        let value = self.database.get(Family::State, &Allowances::key().0)?;
        value.as_deref().map_or(Ok(Allowances::default()), Allowances::decode)
    }

    /// The capacity in force.
    pub fn capacity(&self) -> Result<Capacity, StorageError> {
        let value = self.database.get(Family::State, &EntryKey::single(Domain::Capacity).0)?;
        value.as_deref().map_or(Ok(Capacity::DEFAULT), bizra_ledger::decode_capacity)
    }

    /// The number of entries that count toward the limit, from protocol version 4.
    pub fn entry_count(&self) -> Result<Option<u64>, StorageError> {
        let value = self.database.get(Family::State, &EntryKey::single(Domain::AccountCount).0)?;
        value.as_deref().map(bizra_ledger::decode_count).transpose()
    }

    /// An account as of a height, by default the last executed one. An unknown address has an empty account.
    pub fn account(&self, address: &Address, height: Option<u64>) -> Result<AtHeight<Account>, StorageError> {
        let found = self.entry(&EntryKey::of(Domain::Account, *address), height)?;
        found.try_map(|value| value.map_or(Ok(Account::default()), |bytes| Account::decode(&bytes)))
    }

    /// An account's keys as of a height, by default the last executed one.
    pub fn keys(&self, address: &Address, height: Option<u64>) -> Result<AtHeight<KeyList>, StorageError> {
        self.entry(&EntryKey::of(Domain::Keys, *address), height)?
            .try_map(|value| bizra_ledger::decode_keys(*address, value))
    }

    /// True if these signers may currently act for the account.
    pub fn is_authorized(&self, address: Address, account: Account, signers: &[Address]) -> Result<bool, StorageError> {
        bizra_ledger::is_authorized(address, account, signers, |key| self.database.get(Family::State, &key.0))
    }

    /// An asset as of a height, by default the last executed one.
    pub fn asset(&self, id: AssetId, height: Option<u64>) -> Result<AtHeight<Option<Asset>>, StorageError> {
        self.entry(&Asset::key(id), height)?.try_map(|value| value.as_deref().map(Asset::decode).transpose())
    }

    /// The number of issued assets.
    pub fn asset_count(&self) -> Result<u32, StorageError> {
        Asset::decode_count(self.database.get(Family::State, &EntryKey::single(Domain::AssetCount).0)?)
    }

    /// Assets at the last executed height, up to the first that does not exist.
    pub fn assets(&self, ids: impl Iterator<Item = AssetId>) -> Result<AtHeight<Vec<(AssetId, Asset)>>, StorageError> {
        let height = self.totals()?.height;
        let mut assets = Vec::new();
        for id in ids {
            match self.asset(id, Some(height))? {
                AtHeight::Found(Some(asset), _) => assets.push((id, asset)),
                end => return end.try_map(|_| Ok(assets)),
            }
        }
        Ok(AtHeight::Found(assets, height))
    }

    /// A holding as of a height, by default the last executed one.
    pub fn holding(
        &self,
        id: AssetId,
        holder: Address,
        height: Option<u64>,
    ) -> Result<AtHeight<Holding>, StorageError> {
        let found = self.entry(&Holding::key(id, holder), height)?;
        found.try_map(|value| value.map_or(Ok(Holding::empty(id)), |bytes| Holding::decode(&bytes)))
    }

    /// The holdings that an account has among these assets, up to the first asset that does not exist.
    pub fn holdings(
        &self,
        holder: Address,
        ids: impl Iterator<Item = AssetId>,
        height: u64,
    ) -> Result<AtHeight<Vec<HeldAsset>>, StorageError> {
        let mut holdings = Vec::new();
        for id in ids {
            let asset = match self.asset(id, Some(height))? {
                AtHeight::Found(Some(asset), _) => asset,
                end => return end.try_map(|_| Ok(holdings)),
            };
            match self.entry(&Holding::key(id, holder), Some(height))? {
                AtHeight::Found(Some(bytes), _) => holdings.push((id, asset, Holding::decode(&bytes)?)),
                AtHeight::Found(None, _) => {}
                unavailable => return unavailable.try_map(|_| Ok(holdings)),
            }
        }
        Ok(AtHeight::Found(holdings, height))
    }

    /// The state of a validator's owner as of a height, by default the last executed one.
    pub fn validator(&self, owner: &Address, height: Option<u64>) -> Result<AtHeight<OwnerState>, StorageError> {
        let at = height.map_or_else(|| self.totals().map(|totals| totals.height), Ok)?;
        let mut state = OwnerState::default();
        for (domain, key) in OwnerState::entries(*owner) {
            match self.entry(&key, Some(at))? {
                AtHeight::Found(Some(bytes), _) => state.load(domain, &bytes)?,
                AtHeight::Found(None, _) => {}
                unavailable => return unavailable.try_map(|_| Ok(state)),
            }
        }
        Ok(AtHeight::Found(state, at))
    }

    /// The retained validator set of an epoch, or the latest computed set if `epoch` is `None`.
    pub fn validator_set(&self, epoch: Option<u64>) -> Result<Option<ValidatorSetRecord>, StorageError> {
        let key = |epoch| EntryKey::numbered(Domain::ValidatorSet, epoch);
        if let Some(epoch) = epoch {
            let value = self.database.get(Family::State, &key(epoch).0)?;
            return value.map(|bytes| ValidatorSetRecord::decode(&bytes)).transpose();
        }

        let mut last = None;
        for item in self.database.scan(Family::State, &key(0).0)? {
            let (name, value) = item?;
            if name.first() != Some(&(Domain::ValidatorSet as u8)) {
                break;
            }
            last = Some(value);
        }
        last.map(|bytes| ValidatorSetRecord::decode(&bytes)).transpose()
    }

    /// An entry as of a height.
    fn entry(&self, key: &EntryKey, height: Option<u64>) -> Result<AtHeight<Option<Vec<u8>>>, StorageError> {
        // The order of reads matters. The current value is at least as new as the requested height, and every later
        // change is in the logs or in the history.
        let before = self.totals()?.height;
        let wanted = height.unwrap_or(before);
        if wanted > before {
            return Ok(AtHeight::Future { executed: before });
        }

        let now = match key.account() {
            Some(address) => self.database.get(Family::Accounts, &address.0)?,
            None => self.database.get(Family::State, &key.0)?,
        };
        let previous = history::value_at(&self.database, key, wanted, self.totals()?.height)?;

        let oldest = oldest_retained(&self.database)?;
        if wanted < oldest {
            return Ok(AtHeight::Pruned { oldest });
        }
        Ok(AtHeight::Found(previous.map_or(now, |previous| previous.bytes().map(<[u8]>::to_vec)), wanted))
    }

    /// The oldest height that can be queried on this node.
    pub fn oldest(&self) -> Result<u64, StorageError> {
        oldest_retained(&self.database)
    }

    /// The summary of an executed block, or `None` if the block is not executed or was pruned.
    pub fn block_summary(&self, height: u64) -> Result<Option<BlockSummary>, StorageError> {
        let value = self.database.get(Family::Ledger, &summary_key(height))?;
        value.map(|bytes| BlockSummary::decode(&bytes)).transpose()
    }

    /// The commitment at a checkpoint height. Returns `None` for other heights, unsealed heights and pruned heights.
    pub fn checkpoint(&self, height: u64) -> Result<Option<Checkpoint>, StorageError> {
        let value = self.database.get(Family::Ledger, &checkpoint_key(height))?;
        value.map(|bytes| decode_checkpoint(height, &bytes)).transpose()
    }

    /// Many accounts, in the order of the addresses.
    pub fn accounts(&self, addresses: &[Address]) -> Result<Vec<Account>, StorageError> {
        super::accounts::read(&self.database, addresses)
    }

    /// Whether each address is known to have an account, without reading the disk.
    pub fn are_cached<'a>(&self, addresses: impl Iterator<Item = &'a [u8; 32]>) -> Vec<bool> {
        self.database.are_cached(addresses)
    }

    /// Up to `limit` addresses that have an account, in ascending order from `first` on.
    pub fn addresses(&self, first: Address, limit: usize) -> Result<Vec<Address>, StorageError> {
        let view = self.database.view();
        let address = |key: &[u8]| key.try_into().map(Address).map_err(|_| corrupt("the address of an account"));
        view.scan(Family::Accounts, &first.0)?.take(limit).map(|entry| address(&entry?.0)).collect()
    }

    /// True if a block of this epoch must not report this consensus key any more (V7).
    pub fn is_reported(&self, key: [u8; 32], epoch: u64) -> Result<bool, StorageError> {
        bizra_ledger::is_reported(&StateEntries::new(self.database.clone()), key, epoch)
    }

    /// True if the address has a stake or a validator, which lets it send even if its account is empty.
    pub fn is_owner(&self, address: &Address) -> Result<bool, StorageError> {
        let entry = |domain| self.database.get(Family::State, &EntryKey::of(domain, *address).0);
        Ok(entry(Domain::Stake)?.is_some() || entry(Domain::Validator)?.is_some())
    }

    /// True if the members' owners have approved this owner's validator.
    pub fn is_approved(&self, owner: &Address) -> Result<bool, StorageError> {
        let value = self.database.get(Family::State, &EntryKey::of(Domain::Standing, *owner).0)?;
        value.map_or(Ok(false), |bytes| Ok(Standing::decode(&bytes)?.power_limit > 0))
    }

    /// All owners for which [`Self::is_approved`] holds.
    pub fn approved_owners(&self) -> Result<Vec<Address>, StorageError> {
        let mut owners = Vec::new();
        for item in self.database.scan(Family::State, &EntryKey::single(Domain::Standing).0)? {
            let (name, value) = item?;
            let Some(owner) = name.strip_prefix(&[Domain::Standing as u8]).and_then(|id| id.try_into().ok()) else {
                break;
            };
            if Standing::decode(&value)?.power_limit > 0 {
                owners.push(Address(owner));
            }
        }
        Ok(owners)
    }

    /// The receipt of a finalized transaction and the location of its bytes.
    pub fn transaction(&self, id: &TransactionId) -> Result<Option<TransactionRecord>, StorageError> {
        let value = self.database.get(Family::Transactions, &id.0)?;
        value.map(|bytes| TransactionRecord::decode(*id, &bytes)).transpose()
    }

    /// The receipts of many transactions, in the order of the ids.
    pub fn transactions(&self, ids: &[TransactionId]) -> Result<Vec<Option<TransactionRecord>>, StorageError> {
        let values = self.database.get_many(Family::Transactions, ids.iter().map(|id| id.0.as_slice()))?;
        let decode = |(id, value): (&TransactionId, Option<Slice>)| {
            value.map(|bytes| TransactionRecord::decode(*id, &bytes)).transpose()
        };
        ids.iter().zip(values).map(decode).collect()
    }

    /// True if these are the receipts of a block. Compares their root and each stored receipt, except receipts that
    /// were pruned or replaced by a later execution of the transaction.
    pub fn has_receipts(&self, height: u64, receipts: &[Receipt]) -> Result<bool, StorageError> {
        let Some(summary) = self.block_summary(height)? else { return Ok(false) };
        let ids: Vec<TransactionId> = receipts.iter().map(|receipt| receipt.id).collect();
        let stored = self.transactions(&ids)?;
        let equal = stored.into_iter().zip(receipts).all(|(stored, receipt)| {
            stored.is_none_or(|stored| stored.receipt == *receipt || stored.receipt.height > height)
        });
        Ok(equal && summary == BlockSummary::of(summary.hash, receipts))
    }

    /// True if a transaction failed without consuming its nonce (protocol versions 1 and 2) and only its receipt blocks
    /// it above this height. Otherwise, every transaction with a receipt has consumed its nonce.
    pub fn has_free_failures(&self, height: u64) -> Result<bool, StorageError> {
        failures::remain(&self.database, height)
    }

    /// Whether each transaction is finalized, in the order of the ids.
    pub fn finalized(&self, ids: &[TransactionId]) -> Result<Vec<bool>, StorageError> {
        let values = self.database.get_many(Family::Transactions, ids.iter().map(|id| id.0.as_slice()))?;
        Ok(values.into_iter().map(|value| value.is_some()).collect())
    }

    /// How many transactions the block at `height` executed; `None` if it is not executed yet, or pruned.
    pub fn block_transactions(&self, height: u64) -> Result<Option<u32>, StorageError> {
        Ok(self.block_summary(height)?.map(|summary| summary.transactions))
    }
}
