//! The limit on the number of accounts (D7). Used accounts are permanent, and every node must snapshot all of them in
//! each epoch. Without a limit, account holders could grow the state until no validator can end an epoch.
//!
//! A full ledger still takes the entries that protect funds (A8). Account holders can exhaust
//! any reserve that is open to them. The reserves are therefore counted separately, and replacing a key needs none.

use bizra_proto::capacity::Capacity;
use bizra_simplex::Rules;
use bizra_transaction::Address;

use crate::block::State;
use crate::failure::Failure;
use crate::stored::StorageError;
use crate::validator::{Domain, Entries, EntryKey, OperationError, Registry};

/// The limit of a chain that has not voted for another.
pub const ACCOUNTS_MAX: u64 = Capacity::DEFAULT.entries_max.get();

/// The size of the owners' reserve, in accounts.
const OWNERS_RESERVE_UNITS: u64 = 10_000;

/// Each other reserve is this fraction of the limit, but no less than [`OPEN_RESERVE_MIN_UNITS`].
const OPEN_RESERVE_DIVISOR: u64 = 100;
const OPEN_RESERVE_MIN_UNITS: u64 = 100;

/// Room beyond the limit. The discriminant is the number of the entry that counts its use.
#[derive(Clone, Copy)]
enum Reserve {
    /// For members' and approved owners, so that they can fund a new owner, and sponsor key changes and freezes.
    Owners = 0,
    Keys = 1,
    Freezes = 2,
}

impl Reserve {
    fn units(self, entries_max: u64) -> u64 {
        match self {
            Self::Owners => OWNERS_RESERVE_UNITS,
            Self::Keys | Self::Freezes => (entries_max / OPEN_RESERVE_DIVISOR).max(OPEN_RESERVE_MIN_UNITS),
        }
    }

    fn key(self) -> EntryKey {
        EntryKey::numbered(Domain::Reserves, self as u64)
    }
}

/// Why a transaction needs room.
#[derive(Clone, Copy)]
pub(crate) enum Purpose {
    /// An asset, or a holding that is not frozen.
    Ordinary,
    /// The account of a payment's recipient.
    Account(Address),
    /// The first key list of an existing account, with a single key. The number of accounts bounds these lists.
    Rotation(Address),
    /// Any other change of this account's keys.
    Keys(Address),
    /// The holding that records a freeze.
    Freeze,
}

/// A request for room.
#[derive(Clone, Copy)]
pub(crate) struct Growth {
    pub(crate) sender: Address,
    pub(crate) purpose: Purpose,
    pub(crate) units: u64,
    /// The account count if the request is granted.
    pub(crate) count_after: u64,
}

impl Growth {
    /// Fails unless the ledger has room. If the room is a reserve's, returns the entry that the caller must write.
    pub(crate) fn admit(
        self,
        registry: &Registry,
        rules: Rules,
        read: impl Fn(&EntryKey) -> Result<Option<Vec<u8>>, StorageError>,
    ) -> Result<Option<(EntryKey, Vec<u8>)>, OperationError> {
        let limit = registry.capacity().entries_max.get();
        if self.count_after <= limit {
            return Ok(None);
        }

        let is_for_owner = self.is_for_owner(registry, rules);
        if rules.legacy.lacks_capacity {
            let fits = is_for_owner && self.count_after - limit <= Reserve::Owners.units(limit);
            return if fits { Ok(None) } else { Err(Failure::AccountLimitReached.into()) };
        }

        let open_reserve = match self.purpose {
            Purpose::Rotation(_) => return Ok(None),
            Purpose::Keys(_) => Some(Reserve::Keys),
            Purpose::Freeze => Some(Reserve::Freezes),
            Purpose::Ordinary | Purpose::Account(_) => None,
        };
        let owners_reserve = is_for_owner.then_some(Reserve::Owners);
        for reserve in open_reserve.into_iter().chain(owners_reserve) {
            let used_before = read(&reserve.key())?.as_deref().map_or(Ok(0), decode_count)?;
            let used = used_before.saturating_add(self.units);
            if used <= reserve.units(limit) {
                return Ok(Some((reserve.key(), used.to_be_bytes().to_vec())));
            }
        }
        Err(Failure::AccountLimitReached.into())
    }

    fn is_for_owner(self, registry: &Registry, rules: Rules) -> bool {
        match self.purpose {
            Purpose::Ordinary => false,
            Purpose::Freeze => registry.is_privileged(self.sender) && !rules.legacy.lacks_capacity,
            Purpose::Account(account) | Purpose::Rotation(account) | Purpose::Keys(account) => {
                registry.is_privileged(self.sender) || registry.is_privileged(account)
            }
        }
    }
}

/// Makes all of each reserve available again.
pub(crate) fn refill_reserves(entries: &mut impl Entries) -> Result<(), StorageError> {
    for reserve in [Reserve::Owners, Reserve::Keys, Reserve::Freezes] {
        entries.set(reserve.key(), None)?;
    }
    Ok(())
}

/// Reads an entry of [`Domain::AccountCount`] or [`Domain::Reserves`].
pub fn decode_count(stored: &[u8]) -> Result<u64, StorageError> {
    let fixed = stored.try_into().map_err(|_| StorageError::Corrupt("an entry count cannot be decoded".to_owned()));
    Ok(u64::from_be_bytes(fixed?))
}

/// Returns the number of accounts before the block. Only the first block under the limit has to count them.
pub(crate) fn read_count(state: &mut impl State) -> Result<u64, StorageError> {
    let Some(stored) = state.entries().get(&EntryKey::single(Domain::AccountCount))? else {
        let count = state.count_accounts()?;
        write_count(state.entries(), count)?;
        return Ok(count);
    };
    decode_count(&stored)
}

pub(crate) fn write_count(entries: &mut impl Entries, count: u64) -> Result<(), StorageError> {
    entries.set(EntryKey::single(Domain::AccountCount), Some(count.to_be_bytes().to_vec()))
}
