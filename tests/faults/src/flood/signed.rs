//! Keeps what the attackers have signed, so that they can sign before a phase begins. Real attackers do not sign on the
//! validators' cores.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Mutex, PoisonError};

pub(super) struct Signed<K, V>(Mutex<HashMap<K, V>>);

impl<K, V> Default for Signed<K, V> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: Hash + Eq, V: Clone> Signed<K, V> {
    /// Returns the message with this key, and signs it only the first time.
    pub(super) fn get(&self, key: K, sign: impl FnOnce() -> V) -> V {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).entry(key).or_insert_with(sign).clone()
    }
}
