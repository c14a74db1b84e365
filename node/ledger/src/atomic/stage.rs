//! The uncommitted changes of one atomic transaction, and the charge for the state entries that it creates (A5).

use bizra_transaction::{Address, AssetId};

use super::require;
use crate::account_limit;
use crate::accounts::{Account, BlockAccounts};
use crate::asset::{Asset, Holding};
use crate::effect::Effect;
use crate::execution::{ExecutionContext, supply_exceeded};
use crate::failure::Failure;
use crate::stored::StorageError;
use crate::validator::{Entries, EntryKey, OperationError};

/// The price of a new holding in base units of the coin, and the number of accounts that it counts as.
const HOLDING_UNITS: u64 = 1;

/// The same for an asset or a key list, which is several times larger.
pub(super) const RECORD_UNITS: u64 = 8;

/// A few changed values. A transaction changes at most a few dozen, so a search is faster than hashing.
struct Changes<K, V>(Vec<(K, V)>);

impl<K: PartialEq, V> Changes<K, V> {
    fn get(&self, key: &K) -> Option<&V> {
        self.0.iter().find(|(known, _)| known == key).map(|(_, value)| value)
    }

    fn set(&mut self, key: K, value: V) {
        match self.0.iter_mut().find(|(known, _)| *known == key) {
            Some((_, old)) => *old = value,
            None => self.0.push((key, value)),
        }
    }
}

/// The block's state with the changes of the actions so far. Dropping it discards them.
pub(super) struct Stage<'s, 'c, E> {
    pub(super) sender: Address,
    /// The part of the fee that has not yet paid for an emptied account.
    pub(super) spare_fee: u64,
    pub(super) effects: Vec<Effect>,
    block: &'s mut BlockAccounts,
    context: &'s mut ExecutionContext<'c, E>,
    accounts: Changes<Address, Account>,
    holdings: Changes<(AssetId, Address), (EntryKey, Holding)>,
    records: Changes<EntryKey, Vec<u8>>,
    /// The asset that was last read or written.
    asset: Option<(AssetId, Asset)>,
    /// Base units charged for new entries.
    charged: u64,
    /// What the new entries and accounts add to the account count.
    growth: u64,
}

impl<'s, 'c, E: Entries> Stage<'s, 'c, E> {
    pub(super) fn new(
        sender: (Address, Account),
        fee: u64,
        block: &'s mut BlockAccounts,
        context: &'s mut ExecutionContext<'c, E>,
    ) -> Self {
        Self {
            sender: sender.0,
            spare_fee: fee,
            effects: Vec::new(),
            block,
            context,
            accounts: Changes(vec![sender]),
            holdings: Changes(Vec::new()),
            records: Changes(Vec::new()),
            asset: None,
            charged: 0,
            growth: 0,
        }
    }

    /// An account and the entries as they were before the transaction.
    pub(super) fn before(&self, address: Address) -> (Account, &E) {
        (self.block.get(self.block.slot(&address)), self.context.turn.entries)
    }

    pub(super) fn account(&self, address: Address) -> Account {
        self.accounts.get(&address).copied().unwrap_or_else(|| self.before(address).0)
    }

    pub(super) fn set_account(&mut self, address: Address, account: Account) -> Result<(), OperationError> {
        if account != Account::default() && self.account(address) == Account::default() {
            self.grow(1, Some(address))?;
        }
        self.accounts.set(address, account);
        Ok(())
    }

    /// Reads an entry other than a holding.
    pub(super) fn record(&self, key: &EntryKey) -> Result<Option<Vec<u8>>, StorageError> {
        self.records.get(key).map_or_else(|| self.context.turn.entries.get(key), |value| Ok(Some(value.clone())))
    }

    pub(super) fn set_record(&mut self, key: EntryKey, value: Vec<u8>) {
        self.records.set(key, value);
    }

    pub(super) fn asset(&mut self, id: AssetId) -> Result<Asset, OperationError> {
        if let Some((_, asset)) = self.asset.filter(|(last, _)| *last == id) {
            return Ok(asset);
        }
        let asset = Asset::decode(&self.record(&Asset::key(id))?.ok_or(Failure::UnknownAsset)?)?;
        self.asset = Some((id, asset));
        Ok(asset)
    }

    pub(super) fn set_asset_entry(&mut self, id: AssetId, asset: &Asset) {
        self.asset = Some((id, *asset));
        self.set_record(Asset::key(id), asset.encode());
    }

    /// Changes a holding, and charges for it if that creates its entry.
    pub(super) fn update_holding(
        &mut self,
        asset: AssetId,
        holder: Address,
        change: impl FnOnce(&mut Holding) -> Result<(), OperationError>,
    ) -> Result<(), OperationError> {
        let (key, stored) = if let Some(&(key, holding)) = self.holdings.get(&(asset, holder)) {
            (key, Some(holding))
        } else {
            let key = Holding::key(asset, holder);
            (key, self.context.turn.entries.get(&key)?.as_deref().map(Holding::decode).transpose()?)
        };
        let before = stored.unwrap_or(Holding::empty(asset));
        let mut holding = before;
        change(&mut holding)?;
        if holding != before {
            if stored.is_none() {
                self.charge(HOLDING_UNITS, None)?;
            }
            self.holdings.set((asset, holder), (key, holding));
        }
        Ok(())
    }

    /// Charges the sender for a new entry. If the entry is part of `account`, it may use the owners' reserve.
    pub(super) fn charge(&mut self, units: u64, account: Option<Address>) -> Result<(), OperationError> {
        self.grow(units, account)?;
        let mut sender = self.account(self.sender);
        sender.balance = sender.balance.checked_sub(units).ok_or(Failure::EntryChargeUnpaid)?;
        self.charged += units;
        self.set_account(self.sender, sender)
    }

    fn grow(&mut self, units: u64, account: Option<Address>) -> Result<(), OperationError> {
        self.growth += units;
        let count = self.context.account_count(self.block).unwrap_or_default().saturating_add(self.growth);
        let parties = [account.map(|_| self.sender), account];
        require(account_limit::has_room(count - 1, parties, self.context.registry), Failure::AccountLimitReached)
    }

    /// Applies the changes to the block's state.
    pub(super) fn commit(self) -> Result<(), StorageError> {
        let Self { block, context, charged, .. } = self;
        for (address, account) in self.accounts.0 {
            block.set(block.slot(&address), account);
        }
        let holdings = self.holdings.0.into_iter().map(|(_, (key, holding))| (key, holding.encode()));
        for (key, value) in holdings.chain(self.records.0) {
            context.turn.entries.set(key, Some(value))?;
        }
        if charged > 0 {
            *context.fees = context.fees.checked_add(charged).ok_or_else(supply_exceeded)?;
            block.count_entries(charged);
            context.effects.push(Effect::EntriesCharged { amount: charged });
        }
        context.effects.extend(self.effects);
        Ok(())
    }
}
