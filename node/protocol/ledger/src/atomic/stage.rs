//! The uncommitted changes of one atomic transaction, and the charge for the state entries that it creates (A5).

use bizra_proto::capacity::AssetCreators;
use bizra_transaction::{Address, AssetId};

use crate::account_limit::{Growth, Purpose};
use crate::accounts::{Account, BlockAccounts};
use crate::asset::{Asset, Holding};
use crate::effect::Effect;
use crate::execution::{ExecutionContext, supply_exceeded};
use crate::failure::Failure;
use crate::fee::FeeMeter;
use crate::stored::StorageError;
use crate::validator::{Entries, EntryKey, OperationError};

/// The number of accounts that a holding counts as, for the price and for the limit.
const HOLDING_UNITS: u64 = 1;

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
    pub(super) effects: Vec<Effect>,
    meter: &'s mut FeeMeter,
    block: &'s mut BlockAccounts,
    context: &'s mut ExecutionContext<'c, E>,
    accounts: Changes<Address, Account>,
    holdings: Changes<(AssetId, Address), (EntryKey, Holding)>,
    records: Changes<EntryKey, Vec<u8>>,
    /// The asset that was last read or written.
    asset: Option<(AssetId, Asset)>,
    /// Base units charged for new entries.
    charged: u64,
    new_accounts: u64,
    /// What the other new entries add to the account count.
    new_units: u64,
}

impl<'s, 'c, E: Entries> Stage<'s, 'c, E> {
    pub(super) fn new(
        sender: Address,
        sender_account: Account,
        meter: &'s mut FeeMeter,
        block: &'s mut BlockAccounts,
        context: &'s mut ExecutionContext<'c, E>,
    ) -> Self {
        Self {
            sender,
            meter,
            effects: Vec::new(),
            block,
            context,
            accounts: Changes(vec![(sender, sender_account)]),
            holdings: Changes(Vec::new()),
            records: Changes(Vec::new()),
            asset: None,
            charged: 0,
            new_accounts: 0,
            new_units: 0,
        }
    }

    /// An account and the entries as they were before the transaction.
    pub(super) fn before(&self, address: Address) -> (Account, &E) {
        (self.block.get(self.block.slot(&address)), self.context.turn.entries)
    }

    pub(super) fn account(&self, address: Address) -> Account {
        self.accounts.get(&address).copied().unwrap_or_else(|| self.before(address).0)
    }

    /// Changes an account. Call [`Self::open_account`] first if it may be unused.
    pub(super) fn set_account(&mut self, address: Address, account: Account) {
        self.accounts.set(address, account);
    }

    /// Charges the sender for an account if it is unused, and returns the account.
    pub(super) fn open_account(&mut self, address: Address, purpose: Purpose) -> Result<Account, OperationError> {
        if self.account(address) == Account::default() {
            self.new_accounts += 1;
            self.find_room(1, purpose)?;
            self.bill(1, self.context.registry.capacity().account_charge())?;
        }
        Ok(self.account(address))
    }

    /// True if the capacity lets this issuer create an asset (A7). An owner consents by sending the transaction.
    pub(super) fn may_issue(&self, issuer: Address) -> bool {
        let registry = &self.context.registry;
        match registry.capacity().asset_creators {
            AssetCreators::Anyone => true,
            AssetCreators::Owners => registry.is_privileged(issuer) || registry.is_privileged(self.sender),
        }
    }

    /// Reads an entry other than a holding.
    pub(super) fn record(&self, key: &EntryKey) -> Result<Option<Vec<u8>>, StorageError> {
        match self.records.get(key) {
            Some(changed) => Ok(Some(changed.clone())),
            None => self.context.turn.entries.get(key),
        }
    }

    pub(super) fn set_record(&mut self, key: EntryKey, value: Vec<u8>) {
        self.records.set(key, value);
    }

    pub(super) fn asset(&mut self, id: AssetId) -> Result<Asset, OperationError> {
        if let Some((_, asset)) = self.asset.filter(|(last, _)| *last == id) {
            return Ok(asset);
        }

        let stored = self.record(&Asset::key(id))?.ok_or(Failure::UnknownAsset)?;
        let asset = Asset::decode(&stored)?;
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
            let bytes = self.context.turn.entries.get(&key)?;
            (key, bytes.as_deref().map(Holding::decode).transpose()?)
        };

        let before = stored.unwrap_or(Holding::empty(asset));
        let mut holding = before;
        change(&mut holding)?;
        if holding == before {
            return Ok(());
        }

        if stored.is_none() {
            let purpose = if holding.frozen { Purpose::Freeze } else { Purpose::Ordinary };
            self.charge(HOLDING_UNITS, purpose)?;
        }
        self.holdings.set((asset, holder), (key, holding));
        Ok(())
    }

    /// Charges the sender for a new entry other than an account.
    pub(super) fn charge(&mut self, units: u64, purpose: Purpose) -> Result<(), OperationError> {
        self.new_units += units;
        self.find_room(units, purpose)?;
        let price = self.context.registry.capacity().entry_price.get();
        self.bill(units, price.checked_mul(units).ok_or(Failure::EntryChargeUnpaid)?)
    }

    /// Finds room for more keys in a list that is already paid for. Otherwise, every list that a full ledger took for
    /// its single key could grow to eight.
    pub(super) fn lengthen_keys(&mut self, account: Address, added: usize) -> Result<(), OperationError> {
        if added == 0 || self.context.turn.rules.legacy.lacks_capacity {
            return Ok(());
        }
        self.find_room(added as u64, Purpose::Keys(account))
    }

    /// Charges the sender for an account that is emptied and stays in the state.
    pub(super) fn charge_emptied(&mut self) -> Result<(), Failure> {
        let mut sender = self.account(self.sender);
        self.meter.count_emptied(&mut sender.balance)?;
        self.set_account(self.sender, sender);
        Ok(())
    }

    /// Takes the `amount` that these units of new entries cost from the sender.
    fn bill(&mut self, units: u64, amount: u64) -> Result<(), OperationError> {
        self.meter.count_entries(units, self.context.registry.capacity(), self.context.turn.rules)?;

        let mut sender = self.account(self.sender);
        sender.balance = sender.balance.checked_sub(amount).ok_or(Failure::EntryChargeUnpaid)?;
        self.charged = self.charged.checked_add(amount).ok_or_else(supply_exceeded)?;
        self.set_account(self.sender, sender);
        Ok(())
    }

    /// Checks the limit for units that have already been counted.
    fn find_room(&mut self, units: u64, purpose: Purpose) -> Result<(), OperationError> {
        let count = self.context.account_count(self.block).unwrap_or_default();
        let count_after = count.saturating_add(self.new_accounts + self.new_units);
        let growth = Growth { sender: self.sender, purpose, units, count_after };
        let reserve = growth.admit(self.context.registry, self.context.turn.rules, |key| self.record(key))?;
        if let Some((key, used)) = reserve {
            self.set_record(key, used);
        }
        Ok(())
    }

    /// Applies the changes to the block's state.
    pub(super) fn commit(self) -> Result<(), StorageError> {
        let Self { block, context, charged, new_units, .. } = self;
        for (address, account) in self.accounts.0 {
            block.set(block.slot(&address), account);
        }

        let holdings = self.holdings.0.into_iter().map(|(_, (key, holding))| (key, holding.encode()));
        for (key, value) in holdings.chain(self.records.0) {
            context.turn.entries.set(key, Some(value))?;
        }

        block.count_entries(new_units);
        context.collect_charge(charged)?;
        context.effects.extend(self.effects);
        Ok(())
    }
}
