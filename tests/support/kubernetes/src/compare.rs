//! Compares two states of a namespace. The caller first masks the values that may differ.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::incidents::api::ClusterState;

/// Describes each difference, by its path. Within an object, a null field equals a missing one.
pub fn differences(before: &ClusterState, after: &ClusterState) -> BTreeMap<String, String> {
    let mut found = BTreeMap::new();
    for key in before.keys().chain(after.keys()).collect::<BTreeSet<_>>() {
        match (before.get(key), after.get(key)) {
            (Some(before), Some(after)) => compare(key, before, after, &mut found),
            (Some(_), None) => drop(found.insert(key.clone(), format!("{key} is gone"))),
            (None, _) => drop(found.insert(key.clone(), format!("{key} is left over"))),
        }
    }
    found
}

fn compare(path: &str, before: &Value, after: &Value, found: &mut BTreeMap<String, String>) {
    if let (Value::Object(one), Value::Object(other)) = (before, after) {
        for key in one.keys().chain(other.keys()).collect::<BTreeSet<_>>() {
            compare(&format!("{path} {key}"), &before[key], &after[key], found);
        }
    } else if before != after {
        found.insert(path.to_owned(), format!("{path}: {before} has become {after}"));
    }
}
