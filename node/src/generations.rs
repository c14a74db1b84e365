//! A bounded cache that evicts entries that were not used recently.

use std::hash::Hash;

use ahash::HashMap;

/// A cache with two generations. When the young generation reaches half of the limit, it replaces the old one. This
/// evicts the entries that were not accessed since the previous rotation.
pub(crate) struct Generations<K, V> {
    young: HashMap<K, V>,
    old: HashMap<K, V>,
    generation_max: usize,
}

impl<K: Copy + Eq + Hash, V: Copy> Generations<K, V> {
    /// Keeps at most `entries_max` entries.
    pub(crate) fn new(entries_max: usize) -> Self {
        Self { young: HashMap::default(), old: HashMap::default(), generation_max: entries_max / 2 }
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

    /// Adds or replaces an entry.
    pub(crate) fn put(&mut self, key: K, value: V) {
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
}
