//! Detects validators that were down at the same time. Uses the order of pod events rather than a clock.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, PoisonError},
};

use futures::StreamExt as _;
use k8s_openapi::api::core::v1::Pod;
use kube::{
    ResourceExt as _,
    runtime::{WatchStreamExt as _, watcher},
};
use tokio::task::JoinHandle;

use crate::scenario::Scenario;

#[derive(Default)]
struct Record {
    down: BTreeSet<String>,
    /// The largest value of `down` since the last reset.
    worst: BTreeSet<String>,
}

impl Record {
    fn observe(&mut self, validator: String, is_running: bool) {
        if is_running {
            self.down.remove(&validator);
        } else {
            self.down.insert(validator);
        }
        if self.down.len() > self.worst.len() {
            self.worst.clone_from(&self.down);
        }
    }
}

/// Watches the pods of validators until it is dropped.
pub struct Outages {
    record: Arc<Mutex<Record>>,
    task: JoinHandle<()>,
}

impl Outages {
    /// Starts to watch the pods with these names.
    pub fn watch(scenario: &Scenario, validators: &'static [&str]) -> Self {
        let record = Arc::new(Mutex::new(Record::default()));
        let shared = Arc::clone(&record);
        let mut events = watcher(scenario.api::<Pod>(), watcher::Config::default()).default_backoff().boxed();
        let task = tokio::spawn(async move {
            while let Some(event) = events.next().await {
                let (name, is_running) = match event {
                    Ok(watcher::Event::Apply(pod) | watcher::Event::InitApply(pod)) => {
                        (pod.name_any(), is_running(&pod))
                    }
                    Ok(watcher::Event::Delete(pod)) => (pod.name_any(), false),
                    _ => continue,
                };
                if validators.contains(&name.as_str()) {
                    shared.lock().unwrap_or_else(PoisonError::into_inner).observe(name, is_running);
                }
            }
        });
        Self { record, task }
    }

    /// Returns the largest set of validators that were down together since the previous call.
    pub fn take_worst(&self) -> BTreeSet<String> {
        let mut record = self.record.lock().unwrap_or_else(PoisonError::into_inner);
        let down = record.down.clone();
        std::mem::replace(&mut record.worst, down)
    }
}

impl Drop for Outages {
    fn drop(&mut self) {
        self.task.abort();
    }
}

fn is_running(pod: &Pod) -> bool {
    let mut containers = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
    pod.metadata.deletion_timestamp.is_none()
        && containers.any(|container| container.state.as_ref().is_some_and(|state| state.running.is_some()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_outages_that_overlap_count_together() {
        let mut record = Record::default();
        for (validator, is_running) in [("a", false), ("a", true), ("b", false), ("b", false)] {
            record.observe(validator.to_owned(), is_running);
        }
        assert_eq!(record.worst.len(), 1);
        for (validator, is_running) in [("c", false), ("b", true), ("c", true)] {
            record.observe(validator.to_owned(), is_running);
        }
        assert_eq!(Vec::from_iter(record.worst), ["b", "c"]);
    }
}
