#![allow(clippy::unwrap_used, clippy::panic)]
use std::time::Duration;

use k8s_openapi::{api::core::v1::ConfigMap, apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};

use super::*;
use crate::resources::labels;

fn map(name: &str, uid: &str, version: u64) -> ConfigMap {
    let mut map = ConfigMap::default();
    map.metadata.name = Some(name.to_owned());
    map.metadata.namespace = Some("default".to_owned());
    map.metadata.uid = Some(uid.to_owned());
    map.metadata.resource_version = Some(version.to_string());
    // Labeled as one of many objects, so that it is stored as JSON.
    let labels = [(labels::NETWORK, "demo"), (labels::NODE, name)];
    map.metadata.labels = Some(labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into());
    map
}

fn key(name: &str) -> ObjectKey {
    ("default".to_owned(), name.to_owned())
}

fn version(version: u64) -> PendingWrite {
    PendingWrite::Version { version: version.to_string(), is_report: false }
}

/// Simulates a relist with exactly these objects, and returns the number of changes.
fn list(cache: &Cache<ConfigMap>, namespace: Option<&str>, objects: Vec<ConfigMap>) -> usize {
    let listed = objects.iter().map(key_of).collect();
    let updated = objects.into_iter().filter_map(|object| cache.put(object)).count();
    updated + cache.keep_only(namespace, &listed).len()
}

fn known(cache: &Cache<ConfigMap>, name: &str) -> Option<String> {
    match cache.lookup(&key(name)) {
        Lookup::Known(map) => map.resource_version(),
        _ => None,
    }
}

#[test]
fn nothing_is_planned_from_a_cache_that_lacks_an_own_write() {
    let cache = Cache::default();
    cache.put(map("a", "u", 10));
    cache.record_write(key("a"), version(12));
    assert_eq!(cache.lookup(&key("a")), Lookup::Behind);
    assert_eq!(cache.behind("default"), [key("a")]);
    cache.put(map("a", "u", 11));
    assert_eq!(cache.lookup(&key("a")), Lookup::Behind);
    cache.put(map("a", "u", 13));
    assert_eq!(known(&cache, "a").as_deref(), Some("13"));
    // A response that arrives after the watch event leaves no pending write.
    cache.record_write(key("a"), version(13));
    assert_eq!(known(&cache, "a").as_deref(), Some("13"));
}

#[test]
fn an_object_is_behind_until_its_creation_or_termination_is_observed() {
    let cache = Cache::default();
    cache.record_write(key("new"), version(5));
    assert_eq!(cache.lookup(&key("new")), Lookup::Behind);
    cache.put(map("new", "u", 5));
    assert!(known(&cache, "new").is_some());

    cache.record_write(key("new"), PendingWrite::End { uid: "u".to_owned() });
    assert_eq!(cache.lookup(&key("new")), Lookup::Behind);
    let mut terminating = map("new", "u", 6);
    terminating.metadata.deletion_timestamp = Some(Time(Timestamp::UNIX_EPOCH));
    cache.put(terminating.clone());
    assert!(known(&cache, "new").is_some());
    cache.remove(&terminating);
    assert_eq!(cache.lookup(&key("new")), Lookup::Absent);
}

#[test]
fn a_write_to_an_externally_deleted_object_does_not_stay_pending() {
    let cache = Cache::default();
    cache.record_write(key("a"), version(5));
    cache.remove(&map("a", "u", 6));
    assert_eq!(cache.lookup(&key("a")), Lookup::Absent);
    // The watch was interrupted and relists, so one live read is needed.
    cache.record_write(key("b"), version(5));
    list(&cache, None, Vec::new());
    assert_eq!(cache.lookup(&key("b")), Lookup::Behind);
    cache.learn(&key("b"), None, cache.before());
    assert_eq!(cache.lookup(&key("b")), Lookup::Gone);
}

#[test]
fn an_unknown_outcome_requires_a_live_read() {
    let cache = Cache::default();
    cache.put(map("a", "u", 10));
    cache.record_write(key("a"), PendingWrite::Unknown);
    cache.record_write(key("a"), version(9));
    cache.put(map("a", "u", 11));
    assert_eq!(cache.lookup(&key("a")), Lookup::Behind);
    cache.learn(&key("a"), Some(&map("a", "u", 12)), cache.before());
    assert_eq!(cache.lookup(&key("a")), Lookup::Behind);
    cache.put(map("a", "u", 12));
    assert!(known(&cache, "a").is_some());
}

#[test]
fn a_live_read_older_than_a_write_does_not_clear_it() {
    let cache = Cache::default();
    cache.put(map("a", "u", 10));
    let before = cache.before();
    // The object is written while the live read is in flight.
    cache.record_write(key("a"), version(12));
    cache.learn(&key("a"), Some(&map("a", "u", 10)), before);
    assert_eq!(cache.lookup(&key("a")), Lookup::Behind);
    cache.record_write(key("b"), version(13));
    cache.learn(&key("b"), None, before);
    assert_eq!(cache.lookup(&key("b")), Lookup::Behind);
    cache.put(map("a", "u", 12));
    cache.put(map("b", "v", 13));
    assert!(known(&cache, "a").is_some() && known(&cache, "b").is_some());
}

#[test]
fn an_object_created_and_deleted_before_the_watch_event_is_not_alive() {
    let cache = Cache::default();
    cache.record_write(key("a"), version(5));
    cache.record_write(key("a"), PendingWrite::End { uid: "u".to_owned() });
    cache.put(map("a", "u", 5));
    assert_eq!(cache.lookup(&key("a")), Lookup::Behind);
    cache.remove(&map("a", "u", 6));
    assert_eq!(cache.lookup(&key("a")), Lookup::Absent);
}

#[test]
fn an_object_that_no_watch_selects_is_always_read_live() {
    let cache: Cache<ConfigMap> = Cache::default();
    let mut foreign = map("a", "u", 3);
    foreign.metadata.labels = None;
    assert_eq!(cache.lookup(&key("a")), Lookup::Absent);
    cache.learn(&key("a"), Some(&foreign), cache.before());
    assert_eq!(cache.lookup(&key("a")), Lookup::Behind);
    cache.learn(&key("a"), None, cache.before());
    assert_eq!(cache.lookup(&key("a")), Lookup::Gone);
}

#[test]
fn a_stale_list_does_not_roll_objects_back() {
    let cache = Cache::default();
    cache.put(map("a", "u", 10));
    assert_eq!(list(&cache, None, vec![map("a", "u", 8)]), 0);
    assert_eq!(known(&cache, "a").as_deref(), Some("10"));
    assert_eq!(list(&cache, None, vec![map("a", "former", 9)]), 0);
    assert_eq!(list(&cache, None, vec![map("a", "next", 11)]), 1);
}

#[test]
fn a_network_finds_its_objects_and_a_list_touches_its_own_namespace_only() {
    let cache = Cache::default();
    cache.put(map("a", "u", 1));
    let mut elsewhere = map("b", "v", 2);
    elsewhere.metadata.namespace = Some("other".to_owned());
    cache.put(elsewhere);
    assert_eq!(cache.of_network("default", "demo").len(), 1);
    let mut moved = map("a", "u", 3);
    moved.metadata.labels = Some([(labels::NETWORK.to_owned(), "next".to_owned())].into());
    cache.put(moved);
    assert_eq!(cache.of_network("default", "demo"), []);
    assert_eq!(cache.of_network("default", "next").len(), 1);
    assert_eq!(list(&cache, Some("default"), Vec::new()), 1);
    assert_eq!(cache.len(), 1);
}

#[test]
fn an_own_status_update_is_distinguished_from_other_changes() {
    let cache = Cache::default();
    cache.put(map("a", "u", 1));
    cache.record_write(key("a"), PendingWrite::Version { version: "2".to_owned(), is_report: true });
    assert_eq!(cache.behind("default"), []);
    assert!(cache.put(map("a", "u", 2)).unwrap().is_own_report);
    assert!(!cache.put(map("a", "u", 3)).unwrap().is_own_report);
    // A status update on top of another write represents both writes.
    cache.record_write(key("a"), version(4));
    cache.record_write(key("a"), PendingWrite::Version { version: "5".to_owned(), is_report: true });
    cache.put(map("a", "u", 4));
    assert_eq!(cache.behind("default"), [key("a")]);
}

#[tokio::test]
async fn waiting_ends_with_the_watch_event_or_a_timeout() {
    let cache = Arc::new(Cache::default());
    cache.record_write(key("a"), version(5));
    assert!(!cache.catch_up(&key("a"), timeouts(10, 600_000)).await);
    let shared = Arc::clone(&cache);
    let watch = tokio::spawn(async move {
        tokio::time::sleep(Duration::from_millis(10)).await;
        shared.put(map("a", "u", 5));
    });
    assert!(cache.catch_up(&key("a"), timeouts(10_000, 10_000)).await);
    watch.await.unwrap();
    assert!(cache.catch_up(&key("never-written"), timeouts(0, 0)).await);
}

fn timeouts(silence: u64, lag: u64) -> WatchTimeouts {
    WatchTimeouts { silence: Duration::from_millis(silence), lag: Duration::from_millis(lag) }
}

#[tokio::test]
async fn a_lagging_watch_is_awaited_only_until_the_lag_timeout() {
    for (lag, catches_up) in [(600_000, true), (100, false)] {
        let cache = Cache::default();
        cache.record_write(key("a"), version(1_000));
        let watch = async {
            // In total, longer than the silence timeout.
            for number in 1..=60 {
                tokio::time::sleep(Duration::from_millis(20)).await;
                cache.put(map("b", "v", number));
            }
            cache.put(map("a", "u", 1_000));
        };
        let key = key("a");
        assert_eq!(tokio::join!(cache.catch_up(&key, timeouts(1_000, lag)), watch).0, catches_up);
    }
}
