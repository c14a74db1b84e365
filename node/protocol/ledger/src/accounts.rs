//! Accounts, and the working set of accounts that one block touches.

use ahash::{HashMap, HashMapExt as _};
use bizra_transaction::Address;

use crate::stored::{Fields, StorageError};

/// An account as of the last executed block. All fields of an unused account are zero.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Account {
    /// Balance, in base units.
    pub balance: u64,
    /// Number of nonces consumed so far, which is the nonce that the next transaction must carry.
    pub nonce: u64,
    /// True if the account has set keys. Its address is then a key only if the list contains it.
    pub has_keys: bool,
}

/// The bit of the stored nonce that holds [`Account::has_keys`]. No account can send enough to reach it.
const HAS_KEYS: u64 = 1 << 63;

impl Account {
    /// Size of the stored form.
    pub const BYTES: usize = 16;

    /// The stored form.
    pub fn encode(self) -> [u8; Self::BYTES] {
        let keys_flag = if self.has_keys { HAS_KEYS } else { 0 };
        let mut bytes = [0; Self::BYTES];
        bytes[..8].copy_from_slice(&self.balance.to_be_bytes());
        bytes[8..].copy_from_slice(&(self.nonce | keys_flag).to_be_bytes());
        bytes
    }

    /// Reads the stored form.
    pub fn decode(bytes: &[u8]) -> Result<Self, StorageError> {
        Self::read(Fields(bytes)).ok_or_else(|| StorageError::Corrupt("a stored account cannot be decoded".to_owned()))
    }

    fn read(mut fields: Fields<'_>) -> Option<Self> {
        let balance = fields.u64()?;
        let nonce_and_flag = fields.u64()?;
        fields.end()?;
        Some(Self { balance, nonce: nonce_and_flag & !HAS_KEYS, has_keys: nonce_and_flag & HAS_KEYS != 0 })
    }
}

/// Index of an account in a [`BlockAccounts`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Slot(u32);

/// An account that a block touches.
#[derive(Clone, Copy, Debug)]
pub struct Touched {
    /// The account's address.
    pub address: Address,
    /// The state before the block.
    pub before: Account,
    /// The current state.
    pub account: Account,
}

impl Touched {
    /// True if the block changed it.
    pub fn changed(&self) -> bool {
        self.before != self.account
    }

    fn load(&mut self, stored: Account) {
        self.before = stored;
        self.account = stored;
    }
}

/// The accounts one block touches, in the order of their first mention.
#[derive(Debug, Default)]
pub struct BlockAccounts {
    slots: HashMap<Address, Slot>,
    touched: Vec<Touched>,
    growth: i64,
}

impl BlockAccounts {
    /// Has room for this many accounts without growing.
    pub fn with_capacity(accounts: usize) -> Self {
        Self { slots: HashMap::with_capacity(accounts), touched: Vec::with_capacity(accounts), growth: 0 }
    }

    /// Returns the slot of an account. The slot is empty until [`Self::load`] is called.
    pub fn mention(&mut self, address: Address) -> Slot {
        let next = Slot(self.touched.len() as u32);
        let slot = *self.slots.entry(address).or_insert(next);
        if slot == next {
            self.touched.push(Touched { address, before: Account::default(), account: Account::default() });
        }
        slot
    }

    /// Loads all mentioned accounts: from memory where `known` has them, and the rest with one call to `read`, in slot
    /// order.
    pub fn load(
        &mut self,
        known: impl Fn(&Address) -> Option<Account>,
        read: impl FnOnce(&[Address]) -> Result<Vec<Account>, StorageError>,
    ) -> Result<(), StorageError> {
        let mut missing = Vec::new();
        for touched in &mut self.touched {
            match known(&touched.address) {
                Some(account) => touched.load(account),
                None => missing.push(touched),
            }
        }
        if missing.is_empty() {
            return Ok(());
        }

        let addresses: Vec<Address> = missing.iter().map(|touched| touched.address).collect();
        for (touched, account) in missing.into_iter().zip(read(&addresses)?) {
            touched.load(account);
        }
        Ok(())
    }

    /// Returns the slot of an account. Panics unless it was mentioned, because its balance would then be unknown.
    pub(crate) fn slot(&self, address: &Address) -> Slot {
        self.slots[address]
    }

    /// Returns the account in a slot.
    pub fn get(&self, Slot(index): Slot) -> Account {
        self.touched.get(index as usize).map_or_default(|touched| touched.account)
    }

    /// Returns the address of the account in a slot.
    pub fn address(&self, Slot(index): Slot) -> Option<Address> {
        self.touched.get(index as usize).map(|touched| touched.address)
    }

    /// Replaces the account in a slot.
    pub fn set(&mut self, Slot(index): Slot, account: Account) {
        if let Some(touched) = self.touched.get_mut(index as usize) {
            let was_used = touched.account != Account::default();
            let is_used = account != Account::default();
            self.growth += i64::from(is_used) - i64::from(was_used);
            touched.account = account;
        }
    }

    /// Counts other new entries as this many accounts.
    pub(crate) fn count_entries(&mut self, units: u64) {
        self.growth = self.growth.saturating_add_unsigned(units);
    }

    /// Returns the block's change to the account count. An account becomes unused again if it has never sent a
    /// transaction and pays its whole balance in another sender's.
    pub fn growth(&self) -> i64 {
        self.growth
    }

    /// Returns all touched accounts, in order of first mention.
    pub fn touched(&self) -> &[Touched] {
        &self.touched
    }
}
