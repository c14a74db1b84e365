//! Computes `status.backup` and the condition `BackupCurrent` of a Network, `NodePool` or `BizraNode` from the reports
//! of the nodes that write to its destination. Performs no I/O.

use std::{collections::BTreeMap, time::Duration};

use bizra_monitoring::{DatedAhead, block_age};
use bizra_proto::v1::{self, BackupFault};
use k8s_openapi::{
    api::core::v1::Pod,
    apimachinery::pkg::apis::meta::v1::{Condition, Time},
    jiff::Timestamp,
};
use kube::ResourceExt as _;

use super::saturating_i64;
use crate::{
    api::{Activity, BackupSpec, BackupStatus, BizraNode, Code, Network, OwnerSeedBackup, condition},
    domain::{
        conditions::{ConditionStatus, Reason, find},
        quorum,
    },
    probe::ReportedStatus,
    resources::{backup, startup},
    runtime::{named, shorten},
};

/// A backup whose last block is older than this is lagging. An idle chain is uploaded once a minute.
const LAG_MAX: Duration = Duration::from_mins(2);
/// Maximum length of a node's error in the condition.
const ERROR_MAX_BYTES: usize = 1024;
/// Length of a block hash in hexadecimal.
const BLOCK_HASH_BYTES: usize = 64;

/// A node that is meant to write a backup.
pub(super) struct Writer<'a> {
    pub node: &'a BizraNode,
    pub pod: Option<&'a Pod>,
    pub reported: Option<&'a ReportedStatus>,
}

impl<'a> Writer<'a> {
    /// Pairs nodes with their pods and their latest responses.
    pub(super) fn all(
        nodes: impl Iterator<Item = &'a BizraNode>,
        pods: &'a [Pod],
        statuses: &'a BTreeMap<String, ReportedStatus>,
    ) -> Vec<Self> {
        nodes
            .map(|node| Self { node, pod: named(pods, &node.name_any()), reported: statuses.get(&node.name_any()) })
            .collect()
    }

    /// Reads the pod and not the spec, because a pod keeps its destination until it is replaced.
    fn writes_to(&self, url: &str) -> bool {
        self.pod.and_then(backup::destination) == Some(url)
    }
}

/// A backup URL, and what is known about it.
pub(super) struct Destination<'a> {
    pub spec: &'a BackupSpec,
    pub writers: Vec<Writer<'a>>,
    /// The previous `status.backup`.
    pub recorded: Option<&'a BackupStatus>,
    /// Why the operator cannot encrypt the owners' seed.
    pub seed_error: Option<&'a str>,
}

impl<'a> Destination<'a> {
    /// The most advanced report, except those that predate a check which found nothing to restore.
    pub(super) fn reported(&self) -> Option<&'a v1::BackupStatus> {
        let writers = self.writers.iter().filter(|writer| writer.writes_to(&self.spec.url));
        let reports = writers.filter_map(|writer| writer.reported?.status()?.backup.as_ref());
        let empty = reports.clone().filter(|report| report.height == 0);
        let emptied_at = empty.map(|report| report.checked_milliseconds).max().unwrap_or(0);
        reports.filter(|report| report.checked_milliseconds >= emptied_at).max_by_key(|report| report.height)
    }

    /// What the destination can restore. The recorded range stands until a node has checked the bucket again.
    pub(super) fn status(&self) -> Option<BackupStatus> {
        let url = Some(self.spec.url.clone());
        let Some(report) = self.reported().filter(|report| report.height > 0 || report.checked_milliseconds > 0) else {
            // Older operators recorded no URL.
            let recorded = self.recorded.filter(|recorded| recorded.url.is_none() || recorded.url == url)?;
            return Some(BackupStatus { url, ..recorded.clone() });
        };
        (report.height > 0).then(|| BackupStatus {
            url,
            earliest_height: (report.earliest_height > 0).then(|| saturating_i64(report.earliest_height)),
            height: saturating_i64(report.height),
            block_hash: shorten(&report.block_hash, BLOCK_HASH_BYTES),
            time: Time(Timestamp::from_second(saturating_i64(report.time_milliseconds / 1000)).unwrap_or_default()),
            snapshot_height: saturating_i64(report.snapshot_height),
        })
    }

    /// Computes `BackupCurrent`. The chain does not depend on the backup, so it does not affect `Ready`.
    pub(super) fn condition(
        &self,
        network: Option<&Network>,
        old: &[Condition],
        now: Timestamp,
    ) -> (ConditionStatus, Reason) {
        if network.is_some_and(|network| network.spec.activity == Activity::Hibernated) {
            let reason = Reason::new(Code::Hibernated, "the backup node is stopped with the network");
            return (ConditionStatus::Unknown, reason);
        }

        // Otherwise every restart of the operator would report an outage.
        if let Some(old) = find(old, condition::BACKUP_CURRENT)
            .filter(|old| old.status != "Unknown" && network.is_some() && self.awaits_first_poll())
        {
            return ((old.status == "True").into(), old.into());
        }

        match self.fault(now) {
            Some(fault) => (ConditionStatus::False, fault),
            None => (ConditionStatus::True, Reason::new(Code::BackupWritten, "the backup can restore a recent block")),
        }
    }

    fn awaits_first_poll(&self) -> bool {
        self.reported().is_none()
            && self.writers.iter().any(|writer| {
                writer.writes_to(&self.spec.url)
                    && writer.pod.is_some_and(|pod| quorum::container_runs(pod) && !startup::is_waiting(pod))
                    && writer.reported == Some(&ReportedStatus::Unasked)
            })
    }

    /// Why the backup is not current.
    pub(super) fn fault(&self, now: Timestamp) -> Option<Reason> {
        let Some(report) = self.reported() else { return Some(self.without_writer()) };
        let lagging = |message: &str| (Code::BackupLagging, message.to_owned());
        let age = self.status().map_or(Ok(Duration::MAX), |status| age(&status.time, now));
        let lacks_seed =
            self.spec.owner_seed == OwnerSeedBackup::Encrypted && (self.seed_error.is_some() || !report.has_owner_seed);

        let (code, message) = match report.fault() {
            BackupFault::UploadFailed => (Code::UploadRejected, stable(&report.error)),
            BackupFault::OtherChain => (Code::GenesisMismatch, report.error.clone()),
            BackupFault::Gap => lagging(&report.error),
            BackupFault::Unspecified if report.height == 0 => {
                lagging("the node has found no block to restore in the bucket yet")
            }
            BackupFault::Unspecified if age.is_err() => {
                lagging("the backup's last block is dated in the future, so its age is unknown (runbook clock-offset)")
            }
            BackupFault::Unspecified if age.is_ok_and(|age| age > LAG_MAX) => {
                lagging("the backup has no block of the last two minutes; see status.backup")
            }
            BackupFault::Unspecified if lacks_seed => {
                let why = self
                    .seed_error
                    .unwrap_or("the node has not uploaded it yet, or the chart has no ownerSeedRecipients");
                let remedy = "if you back it up yourself, set spec.backup.ownerSeed to External";
                (
                    Code::OwnerSeedNotBackedUp,
                    format!("a lost chain cannot resume without the owners' seed: {why}; {remedy}"),
                )
            }
            BackupFault::Unspecified => return None,
        };
        Some(Reason::new(code, shorten(&message, ERROR_MAX_BYTES)))
    }

    fn without_writer(&self) -> Reason {
        let why = self.writers.first().map(|writer| {
            let why = match writer.reported.and_then(ReportedStatus::status) {
                None => "is not running or does not respond; see its Ready condition",
                Some(_) if writer.writes_to(&self.spec.url) => "is starting, or its image is too old",
                Some(_) => "validates, or its pod predates this URL",
            };
            format!("; BizraNode {} {why}", writer.node.name_any())
        });
        Reason::new(Code::BackupNodeDown, format!("no node writes to {}{}", self.spec.url, why.unwrap_or_default()))
    }
}

/// Returns the age of a block with this time.
pub(super) fn age(time: &Time, now: Timestamp) -> Result<Duration, DatedAhead> {
    let milliseconds = |time: Timestamp| u64::try_from(time.as_millisecond()).unwrap_or(0);
    block_age(milliseconds(time.0), milliseconds(now))
}

/// Removes the durations and request IDs from a client's error. They would change the status on every attempt.
pub(super) fn stable(error: &str) -> String {
    let is_duration =
        |word: &str| word.starts_with(|c: char| c.is_ascii_digit()) && word.trim_end_matches(',').ends_with('s');
    let error = error.split("<RequestId>").next().unwrap_or(error);
    let words: Vec<&str> = error.split(' ').map(|word| if is_duration(word) { "…" } else { word }).collect();
    shorten(&words.join(" "), ERROR_MAX_BYTES)
}

#[cfg(test)]
#[path = "destination_tests.rs"]
mod tests;
