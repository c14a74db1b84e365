//! The latest values of the accounts and holdings that were written since the database was opened (ADR 0068).
//!
//! Every write of an account passes through the cache, and only writes fill it. A cached value is therefore never
//! stale, and queries cannot evict the accounts that execution needs.

use ahash::{HashMap, RandomState};
use bizra_ledger::{Account, Domain, EntryKey};

use super::Family;

/// Returns the key in the cache, if the cache holds entries of this kind.
pub(super) fn cache_key(family: Family, key: &[u8]) -> Option<EntryKey> {
    match family {
        Family::Accounts => Some(EntryKey::new(Domain::Account, key.try_into().ok()?)),
        Family::State if key.first() == Some(&(Domain::Holding as u8)) => key.try_into().ok().map(EntryKey),
        _ => None,
    }
}

/// Votes would wait while a single table of this size grows.
const SHARDS: usize = 1_024;

/// What a hash table with 2,048 buckets holds. All shards together hold 1.8 million entries in 100 MiB.
const SHARD_ACCOUNTS_MAX: usize = 1_792;

pub(super) struct AccountCache {
    shards: Vec<HashMap<EntryKey, [u8; Account::BYTES]>>,
    /// Senders choose their recipients' addresses, but must not be able to choose a shard.
    hasher: RandomState,
}

impl Default for AccountCache {
    fn default() -> Self {
        Self { shards: vec![HashMap::default(); SHARDS], hasher: RandomState::new() }
    }
}

impl AccountCache {
    fn shard_of(&self, key: &EntryKey) -> usize {
        self.hasher.hash_one(key) as usize % SHARDS
    }

    pub(super) fn get(&self, key: &EntryKey) -> Option<&[u8]> {
        Some(self.shards[self.shard_of(key)].get(key)?)
    }

    /// Records a write or a deletion. A full shard is emptied, and its busy accounts return with their next write.
    pub(super) fn update(&mut self, key: &EntryKey, value: Option<&[u8]>) {
        let index = self.shard_of(key);
        let shard = &mut self.shards[index];
        if let Some(account) = value.and_then(|value| value.try_into().ok()) {
            if shard.len() >= SHARD_ACCOUNTS_MAX {
                shard.clear();
            }
            shard.insert(*key, account);
        } else {
            shard.remove(key);
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::super::Database;
    use super::*;

    #[test]
    fn the_cache_holds_a_million_accounts_and_stays_bounded_beyond_its_limit() {
        let (mut cache, key) =
            (AccountCache::default(), |number: u128| EntryKey::numbered(Domain::Account, number as u64));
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
        check_writes(Family::Accounts, &[7; 32]);
        check_writes(Family::State, &EntryKey::new(Domain::Holding, [7; 32]).0);
    }

    fn check_writes(family: Family, key: &[u8]) {
        let folder = tempfile::tempdir().unwrap();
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
                    Some(value) => writes.put(family, key, value).unwrap(),
                    None => writes.delete(family, key).unwrap(),
                }
                writes.commit_unsynced().unwrap();
                begin().put(family, key, &[9; 16]).unwrap();
                assert_eq!(database.get(family, key).unwrap().as_deref(), value);
            }
        }
    }
}
