//! Computes a node's status as a pure function of spec, observation and outcome. The status is written last, and only
//! if it changed.

use bizra_proto::v1::{Freshness, NodeStatus, SigningState, SyncState};
use k8s_openapi::{
    api::core::v1::{ContainerStatus, Pod},
    jiff::{SignedDuration, Timestamp},
};
use kube::{Resource as _, ResourceExt as _};

use super::{
    eviction, history, images,
    observe::Observed,
    plan::{Blocker, Plan, Suspension},
    waits,
};
use crate::{
    api::{BackupStatus, BizraNode, BizraNodeStatus, Code, Network, VolumeStatus, condition},
    controllers::{Context, ReconcileError, jailings, saturating_i64},
    domain::{
        conditions::{
            ConditionStatus, Conditions, Reason, ReconcileProgress, condition_events, find, is_startup_step, is_true,
            refused,
        },
        deadline::{Deadline, Wait},
        hosts, ignored,
        key_report::KeyReading,
        quorum, termination,
    },
    planted::{self, Bug},
    probe::ReportedStatus,
    resources::{config_map, pod, startup},
    runtime::WriteError,
};

/// A pod that still exists this long after its grace period may be on a host that is down.
const TERMINATION_OVERDUE: SignedDuration = SignedDuration::from_secs(60);

/// Writes the status if it changed; true if the node is ready.
pub async fn report(
    context: &Context,
    node: &BizraNode,
    observed: &Observed,
    plan: &Plan,
    outcome: Result<&(), &WriteError>,
) -> Result<bool, ReconcileError> {
    let uid = node.uid().unwrap_or_default();
    let old = node.status.clone().unwrap_or_default();
    let new = status(node, observed, plan, outcome.err());
    context.set_waiting(&uid, &new.waits);
    let ready = is_true(&new.conditions, condition::READY);
    let changed = without_counters(&old) != without_counters(&new);
    if !changed && (old == new || !context.counters_are_due(&uid)) {
        return Ok(ready);
    }

    let mut events = condition_events(&old.conditions, &new.conditions);
    // Startup passes through many routine states, so throttle those writes. Anything unusual is reported immediately.
    let is_routine_startup = old.version.is_none()
        && is_startup_step(find(&new.conditions, condition::READY))
        && outcome.is_ok()
        && events.is_empty()
        && !is_true(&new.conditions, condition::STALLED)
        && old.repair == new.repair;
    if changed && is_routine_startup && !context.may_report_during_startup(&uid) {
        return Ok(false);
    }

    let mut written = node.clone();
    // A new node's first sync is a routine step and needs no Event.
    if old.version.is_none() && (old.conditions.is_empty() || is_startup_step(find(&old.conditions, condition::READY)))
    {
        events.retain(|new_event| new_event.reason != Code::InSync);
    }

    let fault =
        |status: &BizraNodeStatus| find(&status.conditions, condition::DEGRADED).map(|found| found.reason.clone());
    let new_fault = fault(&new).filter(|reason| fault(&old).as_ref() != Some(reason));
    written.status = Some(new);
    // The write carries the observed resourceVersion, so it fails if the spec has changed since.
    match context.write_status(&written).await {
        Ok(()) => {
            context.note_status_written(&uid);
            if let Some(reason) = new_fault {
                context.metrics.node_faults.with_label_values(&[reason.as_str()]).inc();
            }
            for new_event in events {
                context.recorder.emit(node.object_ref(&()), new_event);
            }
            Ok(ready)
        }
        Err(kube::Error::Api(response)) if matches!(response.code, 404 | 409) => Ok(false),
        Err(_) if planted::is(Bug::LostReport) => Ok(ready),
        Err(error) => Err(ReconcileError::Report(error)),
    }
}

/// The part of a status whose changes are written immediately and trigger other reconciles.
pub(in crate::controllers) fn without_counters(status: &BizraNodeStatus) -> BizraNodeStatus {
    BizraNodeStatus {
        height: None,
        oldest_height: None,
        history_restore_height: status.history_restore_height.map(|_| 0),
        backup: status.backup.as_ref().map(BackupStatus::without_counters),
        lag: None,
        last_voted_height: None,
        peers: None,
        volume: None,
        ..status.clone()
    }
}

/// Computes the status.
pub fn status(node: &BizraNode, observed: &Observed, plan: &Plan, failure: Option<&WriteError>) -> BizraNodeStatus {
    let old = node.status.clone().unwrap_or_default();
    let generation = node.metadata.generation.unwrap_or(0);
    let refused = failure.filter(|error| error.is_refusal()).map(refused);
    let (ready, mut reason) = readiness(node, observed, plan);
    // The API server rejected a write, so the pod or PVC is not being created.
    if let Some(refused) = &refused
        && matches!(reason.code, Code::PodMissing | Code::VolumePending)
    {
        reason = refused.clone();
    }

    let mut conditions = Conditions::new(&old.conditions, generation, observed.now);
    conditions.set(condition::READY, ready, &reason);

    let cause = fence_reason(node, observed);
    let fence = cause.as_ref().map(|cause| fence(cause, observed, &old));
    let suspended_by = active_suspension(plan, observed, fence.as_ref(), &reason);

    let stalled = match &plan.blocker {
        Some(Blocker::Stalled(reason)) => Some(reason),
        _ => None,
    };
    let refused_eviction = eviction::refusal(node, plan, observed.now);
    let blocked_eviction = refused_eviction.as_ref().and_then(|refusal| eviction::stall(observed, plan, refusal));
    let (up_to_date, why) = up_to_date(plan);
    conditions.set_progress(&ReconcileProgress {
        ready: ready == ConditionStatus::True,
        reason: &reason,
        is_done: plan.steps.is_empty(),
        behind: (up_to_date == ConditionStatus::False).then_some(&why),
        failure: if refused.is_some() { None } else { failure.map(ToString::to_string) },
        stalled: stalled.or(refused.as_ref()).or(blocked_eviction.as_ref()).or(plan.refused_image.as_ref()),
        suspended_by,
    });

    set_exceptions(&mut conditions, node, observed, plan, cause.as_ref(), fence.as_ref());
    if let Some(destination) = observed.destination(node) {
        let (is_current, reason) = destination.condition(observed.network.as_ref(), &old.conditions, observed.now);
        conditions.set(condition::BACKUP_CURRENT, is_current, &reason);
    }
    ignored::report(&mut conditions, ignored::of_node(&node.spec.template, observed.claim.as_ref()));
    set_synced(&mut conditions, &observed.reported);
    conditions.set(condition::UP_TO_DATE, up_to_date, &why);
    if plan.key_not_in_genesis {
        let message = "the key on the volume does not belong to a genesis validator (a new volume has a new key); the node runs as a full node and does not vote";
        conditions.set(
            condition::KEY_NOT_IN_GENESIS,
            ConditionStatus::True,
            &Reason::new(Code::KeyNotInGenesis, message),
        );
    }

    let mut open: Vec<Wait<'_>> = failure.map(Wait::retry).into_iter().collect();
    // The pod of a replaced node remains for as long as its host is down, and nothing waits for it.
    if suspended_by.is_none() && observed.replaced_by.is_none() {
        if ready != ConditionStatus::True {
            open.push(waits::readiness(observed, plan, reason));
        }
        open.extend(eviction::wait(observed, plan, refused_eviction.as_ref()));
    }
    let waits = Deadline::of(observed.network.as_ref()).enforce(&mut conditions, &old.waits, open);

    BizraNodeStatus {
        observed_generation: generation,
        conditions: conditions.finish(),
        waits,
        refused_eviction,
        ..fields(node, observed, plan, old)
    }
}

/// The pause, hibernation, replacement or fence in effect. `readiness` is the reason of the `Ready` condition.
fn active_suspension<'a>(
    plan: &'a Plan,
    observed: &Observed,
    fence: Option<&'a (ConditionStatus, Reason)>,
    readiness: &Reason,
) -> Option<&'a Reason> {
    match (&plan.suspension, fence) {
        (Some(Suspension::Paused(cause)), _) => Some(cause),
        (Some(Suspension::Hibernated(cause) | Suspension::Replaced(cause)), _) if observed.pod.is_none() => Some(cause),
        (None, Some((ConditionStatus::True, cause))) if readiness.code == cause.code && plan.steps.is_empty() => {
            Some(cause)
        }
        _ => None,
    }
}

/// The `UpToDate` condition.
fn up_to_date(plan: &Plan) -> (ConditionStatus, Reason) {
    match plan.up_to_date {
        Some(true) => (ConditionStatus::True, Reason::new(Code::RevisionCurrent, "the pod matches the current spec")),
        Some(false) => {
            let message =
                "the spec has changed since the pod was created; the pod is recreated when the Network grants a permit";
            (ConditionStatus::False, Reason::new(Code::RevisionPending, message))
        }
        None => (ConditionStatus::Unknown, Reason::new(Code::PodMissing, "there is no pod")),
    }
}

/// Sets `Paused`, `Replaced`, `Degraded` and `Fenced`, which are absent in normal operation.
fn set_exceptions(
    conditions: &mut Conditions<'_>,
    node: &BizraNode,
    observed: &Observed,
    plan: &Plan,
    fence_reason: Option<&Reason>,
    fence: Option<&(ConditionStatus, Reason)>,
) {
    if let Some(Suspension::Paused(paused)) = &plan.suspension {
        conditions.set(condition::PAUSED, ConditionStatus::True, paused);
    }
    if let Some(successor) = &observed.replaced_by {
        let message = format!("BizraNode {successor} has replaced this validator because its host was lost");
        conditions.set(condition::REPLACED, ConditionStatus::True, &Reason::new(Code::HostLost, message));
    }

    let withheld = jailings::withheld(node, observed.network.as_ref(), observed.reported.status());
    let jailed = fence_reason.filter(|reason| reason.code == Code::Jailed).or(withheld.as_ref());
    let of_history = history::fault(node, observed);
    if let Some(fault) = plan.healing.fault.as_ref().or(jailed).or(of_history.as_ref()) {
        conditions.set(condition::DEGRADED, ConditionStatus::True, fault);
    }

    if let Some((condition_status, reason)) = fence {
        conditions.set(condition::FENCED, *condition_status, reason);
    } else if let Some(withheld) = &withheld {
        conditions.set(condition::FENCED, ConditionStatus::False, withheld);
    }
}

/// The fields of the status that the node and its pod report.
fn fields(node: &BizraNode, observed: &Observed, plan: &Plan, old: BizraNodeStatus) -> BizraNodeStatus {
    let polled = observed.reported.status();
    let report = match &plan.key {
        KeyReading::Reported(report) => Some(report),
        _ => None,
    };
    let started = polled.filter(|polled| polled.supported_protocol_version > 0);
    let text = |value: &str| (!value.is_empty()).then(|| value.to_owned());
    BizraNodeStatus {
        height: polled
            .map(|polled| polled.finalized_height)
            .or(observed.last_height)
            .map(saturating_i64)
            .or(old.height),
        oldest_height: history::reported_oldest(observed).or(old.oldest_height),
        history_restore_height: history::restore_height(node, observed),
        backup: observed.destination(node).and_then(|destination| destination.status()),
        lag: polled.map(lag),
        last_voted_height: polled.map(|polled| saturating_i64(polled.last_voted_height)).or(old.last_voted_height),
        peers: polled.map(connected_peers),
        peering_address: super::peering::address(node, observed),
        version: polled.and_then(|polled| text(&polled.version)).or(old.version),
        power: polled.filter(|polled| polled.total_power > 0).map(|polled| polled.power.to_string()).or(old.power),
        public_key: report.map(|report| report.public_key.clone()).or(old.public_key),
        genesis_hash: polled
            .and_then(|polled| text(&polled.genesis_hash))
            .or_else(|| report.and_then(|report| report.genesis_hash.clone()))
            .or(old.genesis_hash),
        certificate_request: report.map(|report| report.certificate_request.clone()).or(old.certificate_request),
        revision: plan.revision.clone(),
        volume_id: observed.claim.as_ref().and_then(kube::ResourceExt::uid),
        volume: polled.and_then(volume).or(old.volume),
        repair: plan.healing.repair.clone(),
        protocol_version: started.map(|polled| polled.protocol_version.into()).or(old.protocol_version),
        database_format: started.map(|polled| images::database_formats(polled).0.into()).or(old.database_format),
        images: plan.images.clone(),
        ..BizraNodeStatus::default()
    }
}

fn lag(polled: &NodeStatus) -> i64 {
    saturating_i64(polled.network_height.saturating_sub(polled.finalized_height))
}

fn volume(polled: &NodeStatus) -> Option<VolumeStatus> {
    let has_reserve = polled.volume_reserve_bytes > 0;
    (polled.volume_total_bytes > 0).then(|| VolumeStatus {
        total_bytes: saturating_i64(polled.volume_total_bytes),
        free_bytes: saturating_i64(polled.volume_free_bytes),
        reserve_bytes: has_reserve.then(|| saturating_i64(polled.volume_reserve_bytes)),
        growth_bytes_per_second: has_reserve.then(|| saturating_i64(polled.volume_growth_bytes_per_second)),
        seconds_until_full: polled.volume_seconds_until_full.map(saturating_i64),
    })
}

fn connected_peers(polled: &NodeStatus) -> i32 {
    i32::try_from(polled.peers.iter().filter(|peer| peer.connected).count()).unwrap_or(i32::MAX)
}

fn unconfirmed(polled: &NodeStatus) -> Reason {
    let message = if polled.behind_signing_record {
        "the node's database lacks blocks that its key has voted for, and too few validators that have them reach it \
         (runbook database-corrupt)"
    } else {
        "the node cannot confirm that it is current, because too few current validators reach it; check the Network's \
         QuorumSafe and PeeringReady conditions, and the network policies"
    };
    Reason::new(Code::SyncUnconfirmed, message)
}

fn set_synced(conditions: &mut Conditions<'_>, reported: &ReportedStatus) {
    let (condition_status, reason) = match reported {
        ReportedStatus::Unasked => {
            (ConditionStatus::Unknown, Reason::new(Code::Unasked, "the node has not been polled yet"))
        }
        ReportedStatus::Unknown(why) => (ConditionStatus::Unknown, Reason::new(Code::Unreachable, why.clone())),
        ReportedStatus::Status(polled) => match polled.sync_state() {
            SyncState::InSync => (ConditionStatus::True, Reason::new(Code::InSync, "at the head of the chain")),
            _ if polled.unavailable_height > 0 => (ConditionStatus::False, history::unavailable(polled)),
            _ if polled.freshness() == Freshness::Unconfirmed => (ConditionStatus::False, unconfirmed(polled)),
            SyncState::CatchingUp => {
                (ConditionStatus::False, Reason::new(Code::CatchingUp, "fetching finalized blocks from peers"))
            }
            SyncState::Starting | SyncState::Unspecified => {
                (ConditionStatus::False, Reason::new(Code::Starting, "opening storage"))
            }
        },
    };
    conditions.set(condition::SYNCED, condition_status, &reason);
}

/// Why the node must be fenced. `None` if it may sign.
fn fence_reason(node: &BizraNode, observed: &Observed) -> Option<Reason> {
    let polled = observed.reported.status();
    jailings::fence(node, observed.network.as_ref(), polled)
}

/// Whether the node has confirmed the fence.
fn fence(cause: &Reason, observed: &Observed, old: &BizraNodeStatus) -> (ConditionStatus, Reason) {
    let file = observed.config.as_ref().and_then(|config| config.data.as_ref()?.get(config_map::FILE));
    let is_written = file.is_some_and(|file| config_map::is_fenced(file));
    let fenced = |message: &str| (ConditionStatus::True, Reason::new(cause.code.clone(), message));
    match &observed.reported {
        ReportedStatus::Status(polled) if polled.signing_state() == SigningState::Fenced => fenced(&cause.message),
        // No process is running, and the next one reads its configuration before it does anything else.
        _ if is_written && observed.pod.is_none() => fenced("there is no pod; the next pod starts fenced"),
        // The node confirmed the fence earlier, and only a configuration change lifts it.
        ReportedStatus::Unasked | ReportedStatus::Unknown(_)
            if is_written && is_true(&old.conditions, condition::FENCED) =>
        {
            let previous = find(&old.conditions, condition::FENCED).map_or("", |found| found.message.as_str());
            fenced(previous)
        }
        _ => {
            let message = format!("the node has not confirmed the fence and may still sign: {}", cause.message);
            (ConditionStatus::False, Reason::new(Code::FencePending, message))
        }
    }
}

/// Whether the node is ready. If it is not, the reason is the first blocker.
fn readiness(node: &BizraNode, observed: &Observed, plan: &Plan) -> (ConditionStatus, Reason) {
    match (&plan.blocker, &plan.suspension) {
        (Some(Blocker::Stalled(reason) | Blocker::Waiting(reason)), _)
        | (None, Some(Suspension::Hibernated(reason) | Suspension::Replaced(reason))) => {
            return (ConditionStatus::False, reason.clone());
        }
        (None, Some(Suspension::Paused(_)) | None) => {}
    }

    let Some(pod) = &observed.pod else {
        let what = match plan.suspension {
            None => "the pod is being created",
            Some(_) => "there is no pod, and none is created while reconciliation is paused",
        };
        return (ConditionStatus::False, Reason::new(Code::PodMissing, what));
    };
    if pod.metadata.deletion_timestamp.is_some() {
        return (ConditionStatus::False, Reason::new(Code::PodTerminating, terminating(pod, observed.now)));
    }
    if let KeyReading::Invalid(why) = &plan.key {
        return (ConditionStatus::False, Reason::new(Code::InvalidKeyReport, why.clone()));
    }
    if let Some(reason) = pod_failure(pod) {
        return (ConditionStatus::False, with_host(reason, pod));
    }

    match &observed.reported {
        ReportedStatus::Unasked => {
            (ConditionStatus::Unknown, Reason::new(Code::Unasked, "the node has not been polled yet"))
        }
        ReportedStatus::Unknown(why) => {
            (ConditionStatus::Unknown, Reason::new(Code::Unreachable, format!("cannot get the node's status: {why}")))
        }
        ReportedStatus::Status(polled) => reported_readiness(node, observed.network.as_ref(), polled, pod, plan),
    }
}

/// Names the host of a starting pod. If that host fails, the pod's status shows no other sign of it.
fn with_host(reason: Reason, pod: &Pod) -> Reason {
    let host = hosts::host(pod);
    if host.is_empty() || !matches!(reason.code, Code::PodPending | Code::KeyPending | Code::WaitingForGenesis) {
        return reason;
    }
    Reason::new(reason.code, format!("{} (host {host})", reason.message))
}

fn terminating(pod: &Pod, now: Timestamp) -> String {
    let due = pod.metadata.deletion_timestamp.as_ref().map_or(now, |time| time.0);
    if now.duration_since(due) > TERMINATION_OVERDUE {
        let host = hosts::host(pod);
        // Use a timestamp, not a duration, so that the message does not change on every reconcile.
        format!(
            "the pod should have terminated at {due}; host {host} may be down (the operator never force-deletes a pod, because its process may still be running)"
        )
    } else {
        "the pod is terminating".to_owned()
    }
}

/// Derives readiness from the status that the node reports.
fn reported_readiness(
    node: &BizraNode,
    network: Option<&Network>,
    polled: &NodeStatus,
    pod: &Pod,
    plan: &Plan,
) -> (ConditionStatus, Reason) {
    let not_ready = |code: Code, message: &str| (ConditionStatus::False, Reason::new(code, message));
    if plan.genesis_hash.as_ref().is_some_and(|hash| *hash != polled.genesis_hash) {
        return not_ready(Code::WrongGenesis, "the node's genesis differs from the network's genesis");
    }

    match polled.signing_state() {
        SigningState::Refused => {
            return not_ready(
                Code::SignedElsewhere,
                "a peer has seen a signature by this key that is newer than the signing record; rotate the key",
            );
        }
        SigningState::Locked => {
            return not_ready(
                Code::SigningLocked,
                "waiting for a quorum of peers to report the last view that this key signed",
            );
        }
        // Report the sync state first: a fenced node is still expected to follow the chain.
        SigningState::Fenced
            if !quorum::has_power_now(node, Some(polled)) || polled.sync_state() != SyncState::InSync => {}
        SigningState::Fenced => {
            let cause = jailings::fence(node, network, Some(polled));
            let lifting =
                || Reason::new(Code::FenceLifting, "the fence was lifted, but the node has not resumed signing yet");
            return (ConditionStatus::False, cause.unwrap_or_else(lifting));
        }
        SigningState::Allowed | SigningState::NotAValidator | SigningState::Unspecified => {}
    }

    match polled.sync_state() {
        _ if polled.unavailable_height > 0 => (ConditionStatus::False, history::unavailable(polled)),
        _ if polled.freshness() == Freshness::Unconfirmed => (ConditionStatus::False, unconfirmed(polled)),
        SyncState::Starting | SyncState::Unspecified => not_ready(Code::Starting, "the node is starting"),
        SyncState::CatchingUp => not_ready(Code::CatchingUp, "the node is fetching finalized blocks from its peers"),
        SyncState::InSync if polled.signing_state() == SigningState::Allowed && polled.total_power == 0 => not_ready(
            Code::KeyUnproven,
            "the node reports that it can vote, but it has not yet proven its key, or the key is in no validator set known to the operator",
        ),
        SyncState::InSync if !pod_is_ready(pod) => {
            not_ready(Code::NotReady, "the node is in sync, but its readiness probe has not succeeded yet")
        }
        SyncState::InSync if polled.history_restore.is_some() => {
            let message = "the node is in sync and ready, and is restoring its early blocks from the backup";
            (ConditionStatus::True, Reason::new(Code::InSync, message))
        }
        SyncState::InSync => (ConditionStatus::True, Reason::new(Code::InSync, "the node is in sync and ready")),
    }
}

fn pod_is_ready(pod: &Pod) -> bool {
    let conditions = pod.status.as_ref().and_then(|status| status.conditions.as_ref());
    conditions.into_iter().flatten().any(|condition| condition.type_ == "Ready" && condition.status == "True")
}

/// Why the node has not started.
fn pod_failure(pod: &Pod) -> Option<Reason> {
    let status = pod.status.as_ref();
    let unscheduled = status
        .and_then(|status| status.conditions.as_ref())
        .into_iter()
        .flatten()
        .find(|condition| condition.type_ == "PodScheduled" && condition.status == "False");
    // The scheduler can write its failure to bind an earlier pod of this name to a pod that already has a host.
    if let Some(condition) = unscheduled
        && hosts::host(pod).is_empty()
    {
        let message = condition.message.clone().unwrap_or_default();
        return Some(Reason::new(Code::Unschedulable, format!("the pod cannot be scheduled: {message}")));
    }

    let empty = Vec::new();
    let init = status.and_then(|status| status.init_container_statuses.as_ref()).unwrap_or(&empty);
    let main = status.and_then(|status| status.container_statuses.as_ref()).unwrap_or(&empty);
    let named = |list: &'_ [ContainerStatus], name: &str| list.iter().find(|status| status.name == name).cloned();

    let waiting = || Reason::new(Code::WaitingForGenesis, "the node is waiting for the genesis and its certificate");
    for container in pod.spec.iter().flat_map(|spec| spec.init_containers.iter().flatten()) {
        let name = container.name.as_str();
        let unfinished = match name {
            pod::KEY_CONTAINER => Reason::new(Code::KeyPending, "the node is generating or loading its keys"),
            pod::RESET_CONTAINER => Reason::new(Code::ResettingDatabase, "the database is being moved aside"),
            pod::GENESIS_CONTAINER => waiting(),
            pod::RESTORE_CONTAINER => {
                Reason::new(Code::Restoring, "the database is being restored; the container's log shows the progress")
            }
            _ if name.starts_with(pod::RESTART_CONTAINER) => {
                Reason::new(Code::ApplyingRestart, "the node is applying a chain restart signed by the owners")
            }
            // An injected sidecar never finishes.
            _ => continue,
        };

        let Some(container) = named(init, name) else {
            return Some(Reason::new(Code::PodPending, "the pod is waiting for its host and volume"));
        };
        if let Some(reason) = container_failure(&container) {
            return Some(reason);
        }
        let done = container
            .state
            .as_ref()
            .and_then(|state| state.terminated.as_ref())
            .is_some_and(|terminated| terminated.exit_code == 0);
        if !done {
            return Some(unfinished);
        }
    }

    match named(main, pod::NODE_CONTAINER) {
        None => Some(Reason::new(Code::PodPending, "the container is about to start")),
        Some(container) => container_failure(&container).or_else(|| {
            let running = container.state.as_ref().is_some_and(|state| state.running.is_some());
            if running {
                startup::is_waiting(pod).then(waiting)
            } else {
                Some(Reason::new(Code::PodPending, "the container is about to start"))
            }
        }),
    }
}

/// Why a container is not running: its termination message if it has one, otherwise the kubelet's reason.
fn container_failure(container: &ContainerStatus) -> Option<Reason> {
    let state = container.state.as_ref()?;
    if let Some(terminated) = state.terminated.as_ref().filter(|terminated| terminated.exit_code != 0) {
        return Some(termination::reason(&container.name, terminated));
    }

    let waiting = state.waiting.as_ref()?;
    let code = waiting.reason.clone().unwrap_or_default();
    if matches!(code.as_str(), "" | "PodInitializing" | "ContainerCreating") {
        return None;
    }

    let before = container.last_state.as_ref().and_then(|state| state.terminated.as_ref());
    Some(match before.filter(|before| before.exit_code != 0) {
        Some(before) => termination::reason(&container.name, before),
        None => {
            Reason::new(Code::of(&code), format!("{}: {}", container.name, waiting.message.clone().unwrap_or_default()))
        }
    })
}

#[cfg(test)]
#[path = "report_tests.rs"]
mod tests;
