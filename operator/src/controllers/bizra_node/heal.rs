//! Diagnoses a node that cannot recover on its own and chooses a repair. Performs no I/O.
//!
//! A repair replaces the pod, either unchanged (a restart) or with its database moved aside and fetched from peers (a
//! resync). The repair is first written to the status and is executed by a later reconcile that reads it back, so an
//! operator that takes over in between knows which pod to replace and why. A node that may vote also needs a permit
//! from its Network.
//!
//! A failed poll is never the only evidence. A node is stuck only if its kubelet also reports it as continuously not
//! ready. Its database is corrupt, or its keys refuse to sign, only if its termination message says so. New keys are
//! generated only for a node without voting power, or if a Validator can rotate to the new key on the chain.

use bizra_proto::{
    exit::{ExitReason, Termination},
    v1::{NodeStatus, SyncState},
};
use k8s_openapi::{
    api::core::v1::{ContainerStateTerminated, ContainerStatus, Pod},
    apimachinery::pkg::apis::meta::v1::Time,
    jiff::{SignedDuration, Timestamp},
};
use kube::ResourceExt as _;

use super::observe::Observed;
use crate::{
    api::{BizraNode, Repair, RepairAction, RepairCause, condition},
    domain::{
        conditions::{Reason, is_true},
        hosts,
        quorum::container_runs,
    },
    probe::ReportedStatus,
    resources::{labels, pod},
    runtime::shorten,
};

/// Number of consecutive failed repairs after which a person must intervene.
pub const REPAIRS_MAX: i32 = 3;
/// Number of restarts to try on a stuck node before resyncing its database.
pub const RESTARTS_MAX: i32 = 2;
/// Number of consecutive container exits that count as a crash loop.
const CRASHES_MIN: i32 = 3;
/// The kubelet resets its backoff when the last exit is older than this.
const CRASH_LOOP_WINDOW: SignedDuration = SignedDuration::from_mins(10);
/// Maximum length of a node's termination message when quoted in a condition.
const TERMINATION_MESSAGE_MAX_BYTES: usize = 400;

/// Timeouts for automatic repair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HealingLimits {
    /// A node that makes no progress for this long is stuck.
    pub stuck_after: SignedDuration,
    /// Minimum time between two repairs of a node. A node that is healthy after this time counts as repaired.
    pub cool_down: SignedDuration,
}

impl Default for HealingLimits {
    fn default() -> Self {
        Self { stuck_after: SignedDuration::from_mins(5), cool_down: SignedDuration::from_mins(10) }
    }
}

/// The fault that a node shows.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Diagnosis {
    /// The node has stopped and reports a corrupt database.
    Corrupt(String),
    /// The node runs but makes no progress.
    Stuck(String),
    /// The node has stopped, reports that its keys are missing or refuse to sign, and is eligible for new keys.
    Keyless(String),
    /// The node exits repeatedly.
    Crashing(String),
}

/// The repair decision for a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Healing {
    /// The fault and the action being taken, for the `Degraded` condition.
    pub trouble: Option<Reason>,
    /// The repair to record in the status.
    pub repair: Option<Repair>,
    /// The next action.
    pub next: Next,
}

/// The saga's next action.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Next {
    /// Do nothing for now.
    #[default]
    Wait,
    /// Execute the repair: it was recorded earlier, and the current pod still needs it.
    Act,
    /// Stop attempting repairs.
    GiveUp,
}

impl Healing {
    /// Keeps the recorded repair and decides nothing new.
    pub fn unchanged(node: &BizraNode) -> Self {
        Self { repair: node.status.as_ref().and_then(|status| status.repair.clone()), ..Self::default() }
    }
}

/// Diagnoses a node and decides whether to repair it.
pub fn decide(node: &BizraNode, observed: &Observed) -> Healing {
    let mut healing = judge(node, observed);
    healing.trouble = healing.trouble.or_else(|| unreachable_host(observed));
    healing
}

/// Reports a node that does not respond and whose host Kubernetes considers unreachable. It is not repaired, because
/// neither its volume nor its process, which may still be running, can be reached.
fn unreachable_host(observed: &Observed) -> Option<Reason> {
    let pod = observed.pod.as_ref().filter(|_| matches!(observed.word, ReportedStatus::Unknown(_)))?;
    let lost = hosts::loss(pod)?.what;
    let message = format!("{lost}, and the node does not respond; it resumes with its volume when the host recovers");
    Some(Reason::new("HostUnreachable", message))
}

/// Combines the current diagnosis with the repair recorded in the status.
fn judge(node: &BizraNode, observed: &Observed) -> Healing {
    let kept = node.status.as_ref().and_then(|status| status.repair.clone());
    let Some(pod) = observed.pod.as_ref().filter(|pod| pod.metadata.deletion_timestamp.is_none()) else {
        let trouble = kept.as_ref().filter(|kept| is_recent(kept, observed)).map(under_way);
        return Healing { trouble, repair: kept, next: Next::Wait };
    };
    match diagnose(node, observed, pod) {
        None => without_fault(observed, pod, kept),
        Some(Diagnosis::Crashing(what)) => {
            let message = format!("{what}; the kubelet restarts it with increasing backoff");
            Healing { trouble: Some(Reason::new("CrashLoop", message)), repair: kept, next: Next::Wait }
        }
        Some(Diagnosis::Corrupt(what)) => with_fault(observed, pod, kept, (RepairCause::DatabaseCorrupt, &what)),
        Some(Diagnosis::Keyless(what)) => {
            // Earlier repairs for other causes do not count toward a key repair.
            let kept = kept.filter(|kept| kept.cause == RepairCause::KeyRefused);
            with_fault(observed, pod, kept, (RepairCause::KeyRefused, &what))
        }
        Some(Diagnosis::Stuck(what)) => with_fault(observed, pod, kept, (RepairCause::Stuck, &what)),
    }
}

fn is_recent(repair: &Repair, observed: &Observed) -> bool {
    since(observed.now, &repair.ordered_at) < observed.limits.cool_down
}

fn since(now: Timestamp, then: &Time) -> SignedDuration {
    now.duration_since(then.0)
}

/// True if this pod was created to execute the repair.
pub fn is_used(repair: &Repair, pod: &Pod) -> bool {
    pod::annotation(&pod.metadata, labels::REPAIR) == Some(&repair.pod_uid)
}

fn under_way(repair: &Repair) -> Reason {
    let what = match repair.action {
        RepairAction::Restart => "the node was restarted",
        RepairAction::Resync => "the database was moved aside and is being resynced from peers",
        RepairAction::NewVolume => "the node has a new volume and new keys, and is resyncing its database from peers",
        RepairAction::NewKeys => "the node has new keys",
    };
    Reason::new(
        "Repairing",
        format!("{what}, because of {:?} (repair {} of {REPAIRS_MAX})", repair.cause, repair.attempt),
    )
}

/// Handles a node that currently shows no fault.
fn without_fault(observed: &Observed, pod: &Pod, kept: Option<Repair>) -> Healing {
    let Some(kept) = kept else { return Healing::default() };
    let used = is_used(&kept, pod);
    if matches!(&observed.word, ReportedStatus::Status(said) if said.sync_state() == SyncState::InSync) {
        // Clear the repair once the cool-down has passed, or if the node recovered without it.
        let over = !used || since(observed.now, &kept.ordered_at) >= observed.limits.cool_down;
        return Healing { repair: (!over).then_some(kept), ..Healing::default() };
    }
    let trouble = if used {
        under_way(&kept)
    } else {
        // The kubelet is merely restarting the container.
        Reason::new(
            &format!("{:?}", kept.cause),
            "the node showed this fault earlier; waiting to see whether it recovers",
        )
    };
    Healing { trouble: Some(trouble), repair: Some(kept), next: Next::Wait }
}

/// Handles a repairable fault.
fn with_fault(observed: &Observed, pod: &Pod, kept: Option<Repair>, (cause, what): (RepairCause, &str)) -> Healing {
    let word = format!("{cause:?}");
    let uid = pod.uid().unwrap_or_default();
    let told = |next: &str, repair: Option<Repair>| Healing {
        trouble: Some(Reason::new(&word, format!("{what}; {next}"))),
        repair,
        next: Next::Wait,
    };
    if observed.is_on_trial {
        // A repair would hide a bad image: a node that diverges would restart from its peers' state and look healthy.
        return told("a canary is not repaired while it tests a new image; revert spec.image of its Network", None);
    }
    // A repair that was never executed does not count: the pod was replaced for another reason.
    let tried = kept.as_ref().map_or(0, |kept| kept.attempt - i32::from(!is_used(kept, pod)));
    if let Some(kept) = kept.as_ref().filter(|kept| kept.pod_uid == uid && kept.cause == cause) {
        let next = match kept.action {
            RepairAction::Restart => "restarting the node (a validator first needs a permit from its Network)",
            RepairAction::Resync => {
                "resyncing the database from peers (a validator first needs a permit from its Network, granted to one node at a time while a quorum of the others is in sync at its height)"
            }
            RepairAction::NewVolume | RepairAction::NewKeys => {
                "replacing the node's keys (a validator first needs a permit from its Network, granted to one node at a time while a quorum of the others is in sync at its height)"
            }
        };
        return Healing { next: Next::Act, ..told(next, Some(kept.clone())) };
    }
    if tried >= REPAIRS_MAX {
        let message = format!(
            "{what}; {tried} repairs failed and automatic repair has stopped; see the runbook repair-exhausted"
        );
        return Healing { trouble: Some(Reason::new("RepairExhausted", message)), repair: kept, next: Next::GiveUp };
    }
    if tried > 0
        && let Some(kept) = &kept
        && is_recent(kept, observed)
    {
        let left = observed.limits.cool_down.saturating_sub(since(observed.now, &kept.ordered_at));
        // Use minutes, so that the message does not change on every reconcile.
        let next = format!("repair {tried} did not fix it; next attempt in {} min", left.as_secs() / 60 + 1);
        return told(&next, Some(kept.clone()));
    }
    let action = match cause {
        RepairCause::Stuck if tried < RESTARTS_MAX => RepairAction::Restart,
        RepairCause::Stuck | RepairCause::DatabaseCorrupt => RepairAction::Resync,
        RepairCause::VolumeLost => RepairAction::NewVolume,
        RepairCause::KeyRefused => RepairAction::NewKeys,
    };
    told("scheduling a repair", Some(order(observed.now, (cause, action), uid, tried + 1)))
}

/// Creates a repair record with the current time.
pub fn order(now: Timestamp, (cause, action): (RepairCause, RepairAction), pod_uid: String, attempt: i32) -> Repair {
    // The API server stores whole seconds.
    let seconds = Timestamp::from_second(now.as_second()).unwrap_or(now);
    Repair { cause, action, pod_uid, ordered_at: Time(seconds), attempt }
}

fn diagnose(node: &BizraNode, observed: &Observed, pod: &Pod) -> Option<Diagnosis> {
    if let Some(what) = refused_keys(pod).filter(|_| may_have_new_keys(node, observed)) {
        return Some(Diagnosis::Keyless(what));
    }
    let container = pod::node_status(pod)?;
    let runs = container_runs(pod);
    if !runs
        && let Some(end) = last_end(container)
        && reason_of(end) == Some(ExitReason::DatabaseCorrupt)
    {
        return Some(Diagnosis::Corrupt(format!("the node stopped: {}", termination_message(end))));
    }
    if let Some(what) = crashing(observed, container, runs) {
        return Some(Diagnosis::Crashing(what));
    }
    stuck(observed, pod).map(Diagnosis::Stuck)
}

/// True if the node has no voting power, or if its owner can rotate a lost key on the chain.
pub fn may_have_new_keys(node: &BizraNode, observed: &Observed) -> bool {
    observed.is_full_node(node) || observed.keeper.is_some()
}

/// The termination message of a stopped node, if it reports that the keys are missing or refuse to sign. The message
/// may also come from the init container.
fn refused_keys(pod: &Pod) -> Option<String> {
    let status = pod.status.as_ref().filter(|_| !container_runs(pod))?;
    let mut init = status.init_container_statuses.iter().flatten();
    let key = init.find(|container| container.name == pod::KEY_CONTAINER);
    let ends = [key.and_then(last_end), pod::node_status(pod).and_then(last_end)];
    let end = ends.into_iter().flatten().find(|end| reason_of(end) == Some(ExitReason::SigningRecordRefused))?;
    Some(format!("the node stopped: {}", termination_message(end)))
}

/// True if the node has stopped and its termination message reports a full volume.
pub fn is_stopped_by_full_volume(pod: &Pod) -> bool {
    let end = pod::node_status(pod).and_then(last_end);
    !container_runs(pod) && end.is_some_and(|end| reason_of(end) == Some(ExitReason::VolumeFull))
}

/// The container's most recent termination, whether current or previous.
fn last_end(container: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    let now = container.state.as_ref().and_then(|state| state.terminated.as_ref());
    now.or_else(|| container.last_state.as_ref()?.terminated.as_ref())
}

/// The exit reason that the node reported.
fn reason_of(end: &ContainerStateTerminated) -> Option<ExitReason> {
    let words = serde_json::from_str::<Termination>(end.message.as_deref().unwrap_or_default());
    words.map(|words| words.reason).ok().or_else(|| ExitReason::from_code(end.exit_code))
}

fn termination_message(end: &ContainerStateTerminated) -> String {
    let message = end.message.as_deref().unwrap_or_default();
    let text = match serde_json::from_str::<Termination>(message) {
        Ok(words) => format!("{}: {}", words.reason, words.message),
        Err(_) => format!("exit code {} {message}", end.exit_code),
    };
    shorten(text.trim_end(), TERMINATION_MESSAGE_MAX_BYTES)
}

fn crashing(observed: &Observed, container: &ContainerStatus, runs: bool) -> Option<String> {
    // A corrupt database is diagnosed separately, even while the kubelet restarts the container.
    let end =
        last_end(container).filter(|end| end.exit_code != 0 && reason_of(end) != Some(ExitReason::DatabaseCorrupt))?;
    let is_recent = end.finished_at.as_ref().is_none_or(|at| since(observed.now, at) < CRASH_LOOP_WINDOW);
    if container.restart_count < CRASHES_MIN || (runs && !is_recent) {
        return None;
    }
    Some(format!(
        "the node's container has exited {} times, most recently with {}",
        container.restart_count,
        termination_message(end)
    ))
}

/// Describes a node that runs but makes no progress. The kubelet must have reported it as continuously not ready, and
/// the network must have a quorum without it, which shows that the fault lies with this node.
fn stuck(observed: &Observed, pod: &Pod) -> Option<String> {
    let stuck_after = observed.limits.stuck_after;
    let network = observed.network.as_ref()?.status.as_ref()?;
    if !is_true(&network.conditions, condition::QUORUM_SAFE) || !container_runs(pod) || observed.idle < stuck_after {
        return None;
    }
    // On a lost host, `Ready=False` is set by the control plane, not by the kubelet, so it is no evidence.
    if hosts::loss(pod).is_some() {
        return None;
    }
    let status = pod.status.as_ref()?;
    let ready = status.conditions.iter().flatten().find(|condition| condition.type_ == "Ready")?;
    let unready_since = ready.last_transition_time.as_ref().filter(|_| ready.status == "False")?;
    if since(observed.now, unready_since) < stuck_after {
        return None;
    }
    let seconds = stuck_after.as_secs();
    match &observed.word {
        ReportedStatus::Status(said) => stands_still(said).map(|state| {
            format!(
                "the node reports that it is {state} at height {} and has made no progress for {seconds} s",
                said.finalized_height
            )
        }),
        ReportedStatus::Unknown(_) => {
            Some(format!("the node does not respond, and its kubelet has reported it as not ready for {seconds} s"))
        }
        ReportedStatus::Unasked => None,
    }
}

fn stands_still(said: &NodeStatus) -> Option<&'static str> {
    match said.sync_state() {
        SyncState::Starting => Some("starting"),
        SyncState::CatchingUp => Some("catching up"),
        // A restart does not fix whatever keeps a synced node from voting.
        SyncState::InSync | SyncState::Unspecified => None,
    }
}

#[cfg(test)]
#[path = "heal_tests.rs"]
mod tests;
