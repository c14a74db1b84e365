//! The latest values of the accounts that were written since the database was opened (ADR 0068).
//!
//! Every write of an account passes through the cache, and only writes fill it. A cached value is therefore never
//! stale, and queries cannot evict the accounts that execution needs.

use ahash::{HashMap, RandomState};
use bizra_ledger::Account;

type Address = [u8; 32];

/// Votes would wait while a single table of this size grows.
const SHARDS: usize = 1_024;

/// What a hash table with 2,048 buckets holds. All shards together hold 1.8 million accounts in 98 MiB.
const SHARD_ACCOUNTS_MAX: usize = 1_792;

pub(super) struct AccountCache {
    shards: Vec<HashMap<Address, [u8; Account::BYTES]>>,
    /// Senders choose their recipients' addresses, but must not be able to choose a shard.
    hasher: RandomState,
}

impl Default for AccountCache {
    fn default() -> Self {
        Self { shards: vec![HashMap::default(); SHARDS], hasher: RandomState::new() }
    }
}

impl AccountCache {
    fn shard_of(&self, address: &Address) -> usize {
        self.hasher.hash_one(address) as usize % SHARDS
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<&[u8]> {
        let address: &Address = key.try_into().ok()?;
        Some(self.shards[self.shard_of(address)].get(address)?)
    }

    /// Records a write or a deletion. A full shard is emptied, and its busy accounts return with their next write.
    pub(super) fn update(&mut self, key: &[u8], value: Option<&[u8]>) {
        let Ok(address) = Address::try_from(key) else { return };
        let index = self.shard_of(&address);
        let shard = &mut self.shards[index];
        if let Some(account) = value.and_then(|value| value.try_into().ok()) {
            if shard.len() >= SHARD_ACCOUNTS_MAX {
                shard.clear();
            }
            shard.insert(address, account);
        } else {
            shard.remove(&address);
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::super::{Database, Family};
    use super::*;

    #[test]
    fn the_cache_holds_a_million_accounts_and_stays_bounded_beyond_its_limit() {
        let (mut cache, key) = (AccountCache::default(), |number: u128| [number.to_be_bytes(); 2].concat());
        for number in 0..2_000_000 {
            cache.update(&key(number), Some(&number.to_be_bytes()));
            if number == 1_000_000 {
                assert!((0..number).all(|number| cache.get(&key(number)) == Some(&number.to_be_bytes())));
            }
        }
        assert!(cache.shards.iter().all(|shard| shard.capacity() <= SHARD_ACCOUNTS_MAX));
    }

    #[test]
    fn every_kind_of_write_replaces_a_cached_account_unless_it_is_not_committed() {
        let (folder, address) = (tempfile::tempdir().unwrap(), [7; 32]);
        let database = Database::open(folder.path()).unwrap();
        let due = || {
            let mut writes = database.writes_deferring_effects();
            writes.include_deferred();
            writes
        };
        let values: [Option<&[u8]>; 5] = [Some(&[1; 16]), Some(&[2; 16]), None, Some(&[3; 16]), Some(b"malformed")];
        for begin in [&(|| database.writes()) as &dyn Fn() -> _, &|| database.writes_deferring_effects(), &due] {
            for value in values {
                let mut writes = begin();
                match value {
                    Some(value) => writes.put(Family::Accounts, &address, value).unwrap(),
                    None => writes.delete(Family::Accounts, &address).unwrap(),
                }
                writes.commit_unsynced().unwrap();
                begin().put(Family::Accounts, &address, &[9; 16]).unwrap();
                assert_eq!(database.get(Family::Accounts, &address).unwrap().as_deref(), value);
            }
        }
    }
}
