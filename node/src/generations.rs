//! A bounded cache that evicts entries that were not used recently.

use std::hash::Hash;

use ahash::HashMap;

/// After its first rotation, the cache takes one in this many new entries. If there are far more keys than it holds,
/// most entries would be evicted unused. A key that is used often still gets in soon.
const OFFERS_PER_ENTRY: u64 = 16;

/// A cache with two generations. When the young generation reaches half of the limit, it replaces the old one. This
/// evicts the entries that were not accessed since the previous rotation.
pub(crate) struct Generations<K, V> {
    young: HashMap<K, V>,
    old: HashMap<K, V>,
    generation_max: usize,
    offers: u64,
}

impl<K: Copy + Eq + Hash, V: Copy> Generations<K, V> {
    /// Keeps at most `entries_max` entries.
    pub(crate) fn new(entries_max: usize) -> Self {
        Self { young: HashMap::default(), old: HashMap::default(), generation_max: entries_max / 2, offers: 0 }
    }

    /// Returns the value for `key` and marks it as recently used.
    pub(crate) fn get(&mut self, key: &K) -> Option<V> {
        if let Some(value) = self.young.get(key) {
            return Some(*value);
        }
        let value = self.old.remove(key)?;
        self.put(*key, value);
        Some(value)
    }

    /// Offers an entry that [`Self::get`] did not find.
    pub(crate) fn offer(&mut self, key: K, value: V) {
        self.offers += 1;
        // The hash keeps a periodic sequence of keys from always missing its turn.
        if self.old.is_empty() || self.young.hasher().hash_one(self.offers).is_multiple_of(OFFERS_PER_ENTRY) {
            self.put(key, value);
        }
    }

    fn put(&mut self, key: K, value: V) {
        if self.young.len() >= self.generation_max && !self.young.contains_key(&key) {
            // Reusing the table avoids growing a new one.
            std::mem::swap(&mut self.young, &mut self.old);
            self.young.clear();
        }
        self.young.insert(key, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unused_entries_are_evicted_and_the_size_stays_bounded() {
        let mut cache = Generations::new(4);
        cache.put(255_u8, 7);
        for number in 0..100_u8 {
            cache.put(number, number);
            assert_eq!(cache.get(&255), Some(7));
            assert!(cache.young.len() + cache.old.len() <= 4);
        }
        assert_eq!(cache.get(&99), Some(99));
        assert_eq!(cache.get(&0), None);
    }

    #[test]
    fn a_flood_of_new_keys_evicts_slowly_and_a_frequent_key_gets_in() {
        let mut cache = Generations::new(2_000);
        for number in 1..=4_000 {
            cache.offer(number, ());
            if number > 2_000 && cache.get(&0).is_none() {
                cache.offer(0, ());
            }
        }
        assert!((0..100).all(|number| cache.get(&number).is_some()));
    }
}
