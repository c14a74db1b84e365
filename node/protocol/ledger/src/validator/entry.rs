//! Keys of the ledger's state entries. Accounts have their own column family; all other state is stored under these
//! keys.

use std::collections::BTreeMap;

use crate::stored::StorageError;
use bizra_transaction::Address;

/// The kind of a state entry. The letter is the first byte of its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Domain {
    /// An account, by address.
    Account = b'a',
    /// A holding, by the hash of its asset and holder. It sorts before the domains that are scanned.
    Holding = b'b',
    /// The number of accounts, from protocol version 4. Holdings, assets and key lists count too (A5).
    AccountCount = b'c',
    /// An issued asset, by number.
    Asset = b'd',
    /// The set of an epoch, by number.
    ValidatorSet = b'e',
    /// The number of issued assets.
    AssetCount = b'f',
    /// The version that a consensus key last signaled, by key.
    Signal = b'g',
    /// Digests of the last blocks.
    RecentBlocks = b'h',
    /// The capacity in force, unless it is the default.
    Capacity = b'i',
    /// The used part of a full ledger's reserve, by number (A8).
    Reserves = b'j',
    /// The keys of an account that has set any, by address.
    Keys = b'k',
    /// Leader turns since the last scheduled cut-off, by owner.
    Turns = b'l',
    /// The number of epochs that ended no era, and the budgets for early cut-offs, from protocol version 7 (E9).
    EarlyCutoffs = b'm',
    /// An owner's power limit, probation and price of power, by owner.
    Standing = b'n',
    /// The policy in force, unless it is the default.
    Policy = b'o',
    /// The parameters in force.
    Parameters = b'p',
    /// Parameters that a validator's owner has approved, by owner.
    Approval = b'q',
    /// The ballots of a member's owner that have not taken effect, by owner.
    Ballots = b'r',
    /// The stake of an account, by address.
    Stake = b's',
    /// The ledger's totals and counters.
    Totals = b't',
    /// The allowances that are below their maximum (D8).
    Allowances = b'u',
    /// A registered validator, by owner.
    Validator = b'v',
    /// Epoch and view of the last block.
    LastView = b'w',
    /// A consensus key that was punished, by key.
    Punished = b'x',
    /// The last epoch in which a block reported a consensus key, by key.
    Reported = b'y',
    /// The count and the head of an account's tags, by address (A10). It sorts after the domains that are scanned.
    Tags = b'z',
}

/// Key of a state entry: its domain and 32 bytes. The fixed size makes the boundary between key and value unambiguous.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct EntryKey(pub [u8; Self::BYTES]);

impl EntryKey {
    /// Size of a key.
    pub const BYTES: usize = 33;

    /// Key of the entry with this 32-byte ID.
    pub fn new(domain: Domain, id: [u8; 32]) -> Self {
        let mut key = [domain as u8; Self::BYTES];
        key[1..].copy_from_slice(&id);
        Self(key)
    }

    /// Key of an entry that belongs to an account.
    pub fn of(domain: Domain, address: Address) -> Self {
        Self::new(domain, address.0)
    }

    /// Key of a singleton entry.
    pub fn single(domain: Domain) -> Self {
        Self::new(domain, [0; 32])
    }

    /// Key of a numbered entry.
    pub fn numbered(domain: Domain, number: u64) -> Self {
        let mut id = [0; 32];
        id[24..].copy_from_slice(&number.to_be_bytes());
        Self::new(domain, id)
    }

    /// Returns the 32-byte ID.
    pub fn id(&self) -> [u8; 32] {
        let [_, id @ ..] = self.0;
        id
    }

    /// True if the entry is of this kind.
    pub fn is_in(&self, domain: Domain) -> bool {
        self.0[0] == domain as u8
    }

    /// Returns the address if this is the key of an account.
    pub fn account(&self) -> Option<Address> {
        self.is_in(Domain::Account).then(|| Address(self.id()))
    }
}

/// The state entries as of the transaction being executed.
pub trait Entries {
    /// Reads an entry.
    fn get(&self, key: &EntryKey) -> Result<Option<Vec<u8>>, StorageError>;
    /// Sets or removes an entry.
    fn set(&mut self, key: EntryKey, value: Option<Vec<u8>>) -> Result<(), StorageError>;

    /// Announces entries that the block may read, so that a database can read them together. Their order is arbitrary.
    fn prefetch(&mut self, _keys: &[EntryKey]) -> Result<(), StorageError> {
        Ok(())
    }
}

/// An in-memory implementation.
impl Entries for BTreeMap<EntryKey, Vec<u8>> {
    fn get(&self, key: &EntryKey) -> Result<Option<Vec<u8>>, StorageError> {
        Ok(Self::get(self, key).cloned())
    }

    fn set(&mut self, key: EntryKey, value: Option<Vec<u8>>) -> Result<(), StorageError> {
        match value {
            Some(value) => drop(self.insert(key, value)),
            None => drop(self.remove(&key)),
        }
        Ok(())
    }
}
