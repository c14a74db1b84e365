//! The limit on the number of accounts (D7). Used accounts are permanent, and every node must snapshot all of them in
//! each epoch. Without a limit, account holders could grow the state until no validator can end an epoch.

use bizra_transaction::Address;

use crate::block::State;
use crate::stored::StorageError;
use crate::validator::{Domain, Entries, EntryKey, Registry};

/// The number of accounts from which a transfer cannot create another one. `make bench-state` measures this size.
pub const ACCOUNTS_MAX: u64 = 10_000_000;

/// Further accounts for transfers from or to members' and approved owners, so that the owner of a new validator can be
/// funded on a full ledger.
const OWNERS_RESERVE: u64 = 10_000;

/// True if a transfer between these addresses may add an account to `count` existing ones.
pub(crate) fn has_room(count: u64, parties: [Option<Address>; 2], registry: &Registry) -> bool {
    count < ACCOUNTS_MAX
        || count < ACCOUNTS_MAX + OWNERS_RESERVE
            && parties.into_iter().flatten().any(|address| registry.is_privileged(address))
}

/// Returns the number of accounts before the block. Only the first block under the limit has to count them.
pub(crate) fn read_count(state: &mut impl State) -> Result<u64, StorageError> {
    let Some(stored) = state.entries().get(&EntryKey::single(Domain::AccountCount))? else {
        let count = state.count_accounts()?;
        return write_count(state.entries(), count).map(|()| count);
    };
    let fixed = stored.try_into().map_err(|_| StorageError::Corrupt("the account count cannot be decoded".to_owned()));
    Ok(u64::from_be_bytes(fixed?))
}

pub(crate) fn write_count(entries: &mut impl Entries, count: u64) -> Result<(), StorageError> {
    entries.set(EntryKey::single(Domain::AccountCount), Some(count.to_be_bytes().to_vec()))
}
