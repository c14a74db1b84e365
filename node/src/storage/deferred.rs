//! Effects of the blocks since the last checkpoint, in memory (ADR 0046).
//!
//! Blocks and bodies are durable before their effects are reported, and executing them again gives the same result.
//! Effects can therefore stay in memory, where every read finds them, and be written to the database together. An
//! account that changes often is written once, and data that only lives until the checkpoint is never written.

use std::hash::Hash;

use ahash::HashMap;
use smallvec::SmallVec;

use super::Family;
use super::account_cache::{AccountCache, cache_key};
use super::recent::{Key as Id, Value as Receipt};

/// A key or a value. Those of accounts and holdings fit without an allocation.
pub type Slice = SmallVec<[u8; 36]>;

/// A key's new value, or its deletion.
pub(super) type Update = (Family, Slice, Option<Slice>);

/// A key, and its value unless it is removed.
pub(super) type Known = (Box<[u8]>, Option<Box<[u8]>>);

/// The deferred updates of each family, and the deferred receipts.
#[derive(Default)]
pub(super) struct Deferred {
    families: [HashMap<Slice, Option<Slice>>; Family::ALL.len()],
    receipts: HashMap<Id, Receipt>,
    /// It shares the lock of the effects, so that readers see both change at once.
    accounts: AccountCache,
}

/// The result of looking up a key in the deferred effects.
pub(super) enum Found<'a> {
    /// The deferred or cached value, or `None` if the key was deleted.
    Here(Option<&'a [u8]>),
    /// The key is not in memory, so read the database.
    NotDeferred,
}

impl Deferred {
    /// Looks a key up.
    pub(super) fn get(&self, family: Family, key: &[u8]) -> Found<'_> {
        let found = match family {
            Family::Transactions => self.receipts.get(key).map(|receipt| Some(receipt.as_slice())),
            _ if let Some(value) = cache_key(family, key).and_then(|key| self.accounts.get(key)) => Some(Some(value)),
            family => self.families[family as usize].get(key).map(Option::as_deref),
        };
        found.map_or(Found::NotDeferred, Found::Here)
    }

    /// Speeds up the lookups of these keys that follow.
    pub(super) fn prefetch(&self, family: Family, keys: &[&[u8]]) {
        self.accounts.prefetch(keys.iter().filter_map(|key| cache_key(family, key)));
    }

    /// The deferred updates of a family from a key on, in key order.
    pub(super) fn sorted(&self, family: Family, from: &[u8]) -> Vec<Known> {
        let others = self.families[family as usize].iter().map(|(key, value)| (key.as_slice(), value.as_deref()));
        let receipts = (family == Family::Transactions).then_some(&self.receipts).into_iter().flatten();
        let receipts = receipts.map(|(id, receipt)| (id.as_slice(), Some(receipt.as_slice())));
        let wanted = others.chain(receipts).filter(|(key, _)| *key >= from);
        let mut entries: Vec<_> = wanted.map(|(key, value)| (Box::from(key), value.map(Box::from))).collect();
        entries.sort_unstable();
        entries
    }

    /// Adds a turn's effects.
    pub(super) fn extend(&mut self, updates: Vec<Update>, receipts: Vec<(Id, Receipt)>) {
        self.cache(&updates);
        for (family, key, value) in updates {
            self.families[family as usize].insert(key, value);
        }
        self.receipts.extend(receipts);
    }

    /// Passes the updates of accounts and holdings to their cache.
    pub(super) fn cache(&mut self, updates: &[Update]) {
        self.accounts.prefetch(updates.iter().filter_map(|(family, key, _)| cache_key(*family, key)));
        for (family, key, value) in updates {
            if let Some(key) = cache_key(*family, key) {
                self.accounts.update(key, value.as_deref());
            }
        }
    }

    /// Caches a value from the database, unless a deferred update replaces it.
    pub(super) fn cache_stored(&mut self, family: Family, key: &[u8], value: &[u8]) {
        if !self.families[family as usize].contains_key(key)
            && let Some(key) = cache_key(family, key)
        {
            self.accounts.update(key, Some(value));
        }
    }

    /// Removes and returns the receipts.
    pub(super) fn take_receipts(&mut self) -> Vec<(Id, Receipt)> {
        drain(&mut self.receipts).collect()
    }

    /// Removes and returns the updates of a family other than `Transactions`.
    pub(super) fn take(&mut self, family: Family) -> impl Iterator<Item = Update> {
        drain(&mut self.families[family as usize]).map(move |(key, value)| (family, key, value))
    }
}

/// Empties a map. It keeps capacity for about twice its current size instead of its peak size.
fn drain<K: Eq + Hash, V>(map: &mut HashMap<K, V>) -> impl Iterator<Item = (K, V)> {
    map.shrink_to(2 * map.len());
    map.drain()
}

#[cfg(test)]
#[path = "deferred_tests.rs"]
mod tests;
