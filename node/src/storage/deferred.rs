//! Effects of the blocks since the last checkpoint, in memory (ADR 0046).
//!
//! Blocks and bodies are durable before anybody hears of their effects, and executing them again gives the same. So effects wait here, where
//! every read finds them, and go into the database together: an account that changes often is written once, and what only lives until the
//! checkpoint never is.

use std::hash::Hash;

use ahash::HashMap;
use smallvec::SmallVec;

use super::Family;
use super::recent::{Key as Id, Value as Receipt};

/// A key or a value. Those of accounts need no allocation.
pub(super) type Slice = SmallVec<[u8; 32]>;

/// A new value of a key, or that it has none any more.
pub(super) type Update = (Family, Slice, Option<Slice>);

/// A key, and its value unless it is removed.
pub(super) type Known = (Box<[u8]>, Option<Box<[u8]>>);

/// See the module.
#[derive(Default)]
pub(super) struct Deferred {
    families: [HashMap<Slice, Option<Slice>>; Family::ALL.len()],
    receipts: HashMap<Id, Receipt>,
}

/// What is known here of a key.
pub(super) enum Found<'a> {
    /// Its value, or that it was removed.
    Here(Option<&'a [u8]>),
    /// The database has the answer.
    Elsewhere,
}

impl Deferred {
    /// Looks a key up.
    pub(super) fn get(&self, family: Family, key: &[u8]) -> Found<'_> {
        let found = match family {
            Family::Transactions => self.receipts.get(key).map(|receipt| Some(receipt.as_slice())),
            family => self.families[family as usize].get(key).map(Option::as_deref),
        };
        found.map_or(Found::Elsewhere, Found::Here)
    }

    /// What is known of a family from a key on, in the order of the keys.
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
        for (family, key, value) in updates {
            self.families[family as usize].insert(key, value);
        }
        self.receipts.extend(receipts);
    }

    /// Takes out the receipts.
    pub(super) fn take_receipts(&mut self) -> Vec<(Id, Receipt)> {
        drain(&mut self.receipts).collect()
    }

    /// Takes out what there is of another family.
    pub(super) fn take(&mut self, family: Family) -> impl Iterator<Item = (Slice, Option<Slice>)> {
        drain(&mut self.families[family as usize])
    }
}

/// Empties a map, which keeps room for about as much again and not for the most there ever was.
fn drain<K: Eq + Hash, V>(map: &mut HashMap<K, V>) -> impl Iterator<Item = (K, V)> {
    map.shrink_to(2 * map.len());
    map.drain()
}

#[cfg(test)]
#[path = "deferred_tests.rs"]
mod tests;
