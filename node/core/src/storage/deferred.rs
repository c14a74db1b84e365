//! Effects of the blocks since the last checkpoint, in memory (ADR 0035).
//!
//! Blocks and bodies are durable before their effects are reported, and executing them again gives the same result.
//! Effects can therefore stay in memory, where every read finds them, and be written to the database together. An
//! account that changes often is written once, and data that only lives until the checkpoint is never written.
//!
//! At a checkpoint, the effects so far are frozen. Another thread writes them, while reads still find them here and
//! later blocks add to a new generation.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use ahash::{HashMap, HashMapExt as _};
use smallvec::SmallVec;

use super::Family;
use super::account_cache::{AccountCache, cache_key};
use super::recent::{Key as Id, Value as Receipt};

/// A key or a value. Those of accounts and holdings fit without an allocation.
pub type Slice = SmallVec<u8, 36>;

/// A key's new value, or its deletion.
pub(super) type Update = (Family, Slice, Option<Slice>);

/// A key, and its value unless it is removed.
pub(super) type Known = (Box<[u8]>, Option<Box<[u8]>>);

/// The updates of each family and the receipts that are written together.
#[derive(Default)]
pub(super) struct Generation {
    families: [HashMap<Slice, Option<Slice>>; Family::ALL.len()],
    receipts: HashMap<Id, Receipt>,
}

impl Generation {
    fn get(&self, family: Family, key: &[u8]) -> Found<'_> {
        let found = match family {
            Family::Transactions => self.receipts.get(key).map(|receipt| Some(receipt.as_slice())),
            family => self.families[family as usize].get(key).map(Option::as_deref),
        };
        found.map_or(Found::NotDeferred, Found::Here)
    }

    /// The updates of a family, in no particular order.
    pub(super) fn updates(&self, family: Family) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        let others = self.families[family as usize].iter().map(|(key, value)| (key.as_slice(), value.as_deref()));
        let receipts = (family == Family::Transactions).then_some(&self.receipts).into_iter().flatten();
        others.chain(receipts.map(|(id, receipt)| (id.as_slice(), Some(receipt.as_slice()))))
    }

    pub(super) fn receipts(&self) -> Vec<(Id, Receipt)> {
        self.receipts.iter().map(|(id, receipt)| (*id, *receipt)).collect()
    }
}

/// The effects that are not in the database yet.
#[derive(Default)]
pub(super) struct Deferred {
    open: Generation,
    /// Oldest first.
    frozen: VecDeque<Arc<Generation>>,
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
        self.cached(family, key).map_or_else(|| self.find(family, key), |value| Found::Here(Some(value)))
    }

    pub(super) fn cached(&self, family: Family, key: &[u8]) -> Option<&[u8]> {
        self.accounts.get(cache_key(family, key)?)
    }

    fn find(&self, family: Family, key: &[u8]) -> Found<'_> {
        let mut newest_first = self.generations().rev().map(|generation| generation.get(family, key));
        newest_first.find(|found| matches!(found, Found::Here(_))).unwrap_or(Found::NotDeferred)
    }

    /// Oldest first.
    fn generations(&self) -> impl DoubleEndedIterator<Item = &Generation> {
        self.frozen.iter().map(Arc::as_ref).chain([&self.open])
    }

    /// Speeds up the lookups of these keys that follow.
    pub(super) fn prefetch(&self, family: Family, keys: &[&[u8]]) {
        self.accounts.prefetch(keys.iter().filter_map(|key| cache_key(family, key)));
    }

    /// The deferred updates of a family from a key on, in key order.
    pub(super) fn sorted(&self, family: Family, from: &[u8]) -> Vec<Known> {
        let mut newest = BTreeMap::new();
        for generation in self.generations() {
            newest.extend(generation.updates(family).filter(|(key, _)| *key >= from));
        }
        newest.into_iter().map(|(key, value)| (Box::from(key), value.map(Box::from))).collect()
    }

    /// Adds the effects of one commit.
    pub(super) fn extend(&mut self, updates: Vec<Update>, receipts: Vec<(Id, Receipt)>) {
        self.cache(&updates);
        for (family, key, value) in updates {
            self.open.families[family as usize].insert(key, value);
        }
        self.open.receipts.extend(receipts);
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
        if matches!(self.find(family, key), Found::NotDeferred)
            && let Some(key) = cache_key(family, key)
        {
            self.accounts.update(key, Some(value));
        }
    }

    /// Ends the open generation. The next one starts with room for as many effects.
    pub(super) fn freeze(&mut self) -> Arc<Generation> {
        let next = Generation {
            families: self.open.families.each_ref().map(|updates| HashMap::with_capacity(updates.len())),
            receipts: HashMap::with_capacity(self.open.receipts.len()),
        };
        let frozen = Arc::new(std::mem::replace(&mut self.open, next));
        self.frozen.push_back(Arc::clone(&frozen));
        frozen
    }

    /// True if all earlier generations are written.
    pub(super) fn is_oldest(&self, generation: &Arc<Generation>) -> bool {
        self.frozen.front().is_some_and(|oldest| Arc::ptr_eq(oldest, generation))
    }

    /// Drops the oldest generation, which the database has now.
    pub(super) fn release_oldest(&mut self) {
        self.frozen.pop_front();
    }
}

#[cfg(test)]
#[path = "deferred_tests.rs"]
mod tests;
