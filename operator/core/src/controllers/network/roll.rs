//! Decides rollouts: which template each validator gets, and which single node holds the permit to be down. Performs no
//! I/O.
//!
//! A validator gets the new template only with a permit for the node that serves it, so a pod that is recreated for
//! another reason keeps its previous template. A permit is acted on only in the reconcile after the one that granted
//! it. By then it is in the status, written with the resource version of the Network that it was computed from. The
//! exception is a network without a quorum: see `outage`.
//!
//! The first updated validator returns its permit when it is in sync, and then soaks. The others wait for the soak, but
//! repairs and rollbacks do not.

mod member;
mod outage;

use std::collections::BTreeMap;

use k8s_openapi::{
    apimachinery::pkg::apis::meta::v1::Time,
    jiff::{SignedDuration, Timestamp},
};
use kube::ResourceExt as _;

use self::{
    member::{Member, members},
    outage::Outage,
};
use super::{canary, observe::Observed};
use crate::{
    api::{
        Activity, Code, Network, NetworkStatus, NodeTemplate, Permit, PermitPurpose, Repair, RepairAction, condition,
    },
    controllers::bizra_node::{images, plan::purpose_of},
    domain::{
        conditions::{Reason, find},
        quorum::{Census, QuorumLoss, Verdict, VotingState},
        rollout::{self, Failure, Rollout},
        soak::Rule,
    },
    planted::{self, Bug},
    runtime::named,
};

/// A permit expires if it is not used within this time. A drain of the node's host may be blocking it.
pub(in crate::controllers) const PERMIT_SECONDS: i64 = 60;

/// The state of a rollout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    /// Every node matches the spec.
    Current,
    /// A node is being updated.
    Rolling(Reason),
    /// A node needs an update that is not allowed yet.
    Waiting(Reason),
    /// A person must make a decision or change something.
    Stalled(Reason),
}

/// The rollout decision.
#[derive(Clone, Debug, PartialEq)]
pub struct Roll {
    /// The desired, good and failed revisions.
    pub rollout: Rollout,
    /// The permit to record in the status.
    pub permit: Option<Permit>,
    /// The state of the rollout.
    pub progress: Progress,
    /// Templates of the validators that do not get the spec's template yet.
    held_back: BTreeMap<String, NodeTemplate>,
}

impl Roll {
    /// Number of validators that wait for their turn.
    pub fn waiting(&self) -> usize {
        self.held_back.len()
    }

    /// The template that this validator's `BizraNode` should have now.
    pub fn template(&self, name: &str) -> &NodeTemplate {
        self.held_back.get(name).unwrap_or(&self.rollout.wanted)
    }
}

/// Decides the rollout. `names` are the desired validators, and `census` comes from the same observation. Without a
/// chain (`census` is `None`) no node votes, so all are updated at once. During a `suspension`, nodes are repaired but
/// not updated.
pub fn decide(
    network: &Network,
    observed: &Observed,
    census: Option<&Census>,
    names: &[String],
    suspension: Option<&Reason>,
    wanted: NodeTemplate,
) -> Result<Roll, serde_json::Error> {
    let old = network.status.clone().unwrap_or_default();
    let members = members(network, observed, census)?;
    let rollout = Rollout::resume(&old.rollout, wanted, members.iter().filter_map(|member| member.source))?;
    let mut roll = Roll { rollout, permit: None, progress: Progress::Current, held_back: BTreeMap::new() };
    let Some(census) = census else { return Ok(roll) };

    note_progress(&mut roll.rollout, network, observed, names, &members);

    if network.spec.activity == Activity::Hibernated {
        // No node is running that could test the new template.
        hold_back(&mut roll, names, &members, &BTreeMap::new());
        if !roll.held_back.is_empty() {
            let message = format!("revision {} will be rolled out when the network resumes", roll.rollout.target);
            roll.progress = Progress::Waiting(Reason::new(Code::Hibernated, message));
        }
        return Ok(roll);
    }

    let had_failed = roll.rollout.failed.is_some();
    settle_permit(&mut roll, &old, &members, suspension, observed.now);
    let is_halted = !census.may_have_quorum();
    if is_halted && !had_failed {
        // No revision can sync without a quorum, so a node that runs is not late. It gets a new deadline later.
        roll.rollout.failed.take_if(|failed| members.iter().any(|member| member.name == failed.node && member.runs()));
    }
    if roll.permit.is_none() && !repair_yields(&roll.rollout, &old, &members, observed.now) {
        let deadline = i64::from(network.spec.update_deadline_seconds);
        roll.permit = permit_repair(&roll.rollout, census, &members, observed.now, deadline);
    }

    let is_outage = is_halted && suspension.is_none();
    let mut outage = if is_outage { outage::decide(&roll, network, observed, &members) } else { Outage::default() };
    match (&roll.permit, outage.wait) {
        (None, Some(wait)) => roll.progress = wait,
        (None, None) => choose(&mut roll, network, observed, census, &members, suspension),
        (Some(permit), _) if permit.purpose != PermitPurpose::Change => {
            let message = format!("the rollout continues after the repair of {}", permit.node);
            let repair = Reason::new(Code::RevisionPending, message);
            choose(&mut roll, network, observed, census, &members, Some(suspension.unwrap_or(&repair)));
        }
        (Some(_), _) => {}
    }

    // A newly granted permit is acted on only once it is in the status.
    let permit = roll.permit.clone().filter(|permit| old.permit.as_ref() == Some(permit));
    outage.updates.extend(permit.map(|permit| (permit.node, permit.revision)));
    if suspension.is_none() {
        withdraw_abandoned_images(&roll, &members, &mut outage.updates);
    }

    // If no revision has ever worked and no node votes, a mistyped first image is corrected on all nodes at once.
    let has_started = census.any_node_votes() || roll.rollout.good.is_some() || roll.rollout.failed.is_some();
    if has_started && !planted::is(Bug::PermitIgnored) {
        hold_back(&mut roll, names, &members, &outage.updates);
    }

    if let Some(reason) = refused_image(&roll.rollout, &members).or_else(|| roll.rollout.failure()) {
        roll.progress = Progress::Stalled(reason);
    } else if roll.progress == Progress::Current
        && let Some(wait) = roll.rollout.awaited_soak().or_else(|| awaited_report(&old, &members))
    {
        roll.progress = Progress::Waiting(wait);
    }
    Ok(roll)
}

/// Why a rollout without a permit has not ended: the controller of a node has not seen the template yet, so its pod may
/// be outdated. Later changes to a node do not reopen the rollout.
fn awaited_report(old: &NetworkStatus, members: &[Member<'_>]) -> Option<Reason> {
    let is_rolling = find(&old.conditions, condition::UP_TO_DATE).is_some_and(|found| found.status == "False");
    let is_awaited = |member: &&Member<'_>| member.source.is_some() && member.pod.is_some() && !member.has_seen_spec();
    let member = members.iter().find(is_awaited).filter(|_| is_rolling)?;
    Some(Reason::new(Code::RevisionPending, format!("{} has not reported on its current spec yet", member.name)))
}

/// Forgets the failure of a node that has left, and notes which revisions the nodes have proven or failed.
fn note_progress(
    rollout: &mut Rollout,
    network: &Network,
    observed: &Observed,
    names: &[String],
    members: &[Member<'_>],
) {
    rollout.retry_without(|node| {
        let is_recreated = names.iter().any(|name| name == node) && named(&observed.nodes, node).is_none();
        !is_recreated && members.iter().all(|member| member.name != node)
    });

    let ours = members.iter().filter(|member| member.source.is_some());
    let nodes: Vec<_> = ours.filter_map(|member| Some((member.assigned.as_str(), member.candidate()?))).collect();
    if let Some(failure) = rollout.note_nodes(&Rule::of_updates(network, observed.now), &nodes) {
        rollout.fail(failure);
    }
}

/// Why one of the Network's own nodes will not run the image that it should have.
fn refused_image(rollout: &Rollout, members: &[Member<'_>]) -> Option<Reason> {
    members.iter().filter(|member| member.source.is_some()).find_map(|member| {
        // After a failure, the refused image is that of the automatic rollback.
        let template = if rollout.failed.is_some() { &member.node.spec.template } else { &rollout.wanted };
        images::refusal(member.node, &template.image)
    })
}

/// Returns nodes to the good revision if the spec changed during their trial and the next trial is not theirs. No
/// deadline applies to them any more, so they could stay down beside the next node on trial.
fn withdraw_abandoned_images(roll: &Roll, members: &[Member<'_>], updates: &mut BTreeMap<String, String>) {
    let Roll { rollout, permit, .. } = roll;
    let Some(good) = &rollout.good else { return };
    let Some(good_image) = rollout.good_image() else { return };

    for member in members.iter().filter(|member| rollout.is_on_trial() && member.assigned != rollout.target) {
        let Some(source) = member.source else { continue };
        let image = &source.spec.template.image;
        let is_unused = member.pod_is_current() == Some(false) && !member.runs_image(image);
        if image == good_image || !(is_unused || member.is_failing()) {
            continue;
        }

        let has_turn = members.iter().any(|other| {
            other.source.is_some_and(|own| own.metadata.name == source.metadata.name)
                && (updates.contains_key(&other.name) || permit.as_ref().is_some_and(|held| held.node == other.name))
        });
        if !has_turn {
            updates.insert(member.name.clone(), good.clone());
        }
    }
}

/// Keeps, releases or fails the active permit.
fn settle_permit(
    roll: &mut Roll,
    old: &NetworkStatus,
    members: &[Member<'_>],
    suspension: Option<&Reason>,
    now: Timestamp,
) {
    let Some(permit) = old.permit.clone() else { return };
    let Some(member) = members.iter().find(|member| member.name == permit.node) else { return };
    if permit.purpose != PermitPurpose::Change {
        roll.permit = settle_repair(member, permit, now);
        return;
    }

    let wanted = member.destination(&roll.rollout);
    let is_complete = member.assigned == permit.revision && member.is_in_place();
    if wanted != permit.revision || is_complete {
        return;
    }
    if member.unrelated_loss(&roll.rollout).is_some() {
        return;
    }

    let is_another = member.pod_uid() != permit.pod_uid;
    // A node outside the quorum needed the permit only because it did not respond; its pool checks whether the new pod
    // syncs. A pod that was lost and recreated from the previous template needs its own permit.
    if is_another && (member.is_outside_quorum || member.pod_is_current() == Some(false)) {
        return;
    }

    let is_created = member.assigned == permit.revision && member.pod_is_current() == Some(true);
    let is_used = is_another
        || is_created
        || member.pod.is_some_and(|pod| pod.metadata.deletion_timestamp.is_some())
        || permit.pod_uid.is_empty();
    if (now >= permit.expires_at.0 || suspension.is_some()) && !is_used {
        return;
    }

    if now < permit.deadline_at.0 {
        roll.progress = Progress::Rolling(Reason::new(
            Code::RollingUpdate,
            format!("updating {} to revision {}", permit.node, permit.revision),
        ));
        roll.permit = Some(permit);
        return;
    }

    // If the rollback fails too, keep the original failure. A node that never got the revision has not tested it.
    if member.was_given(&permit.revision) && permit.revision == roll.rollout.target {
        roll.rollout.fail(Failure::late(&member.name, &member.last_seen()));
    }
}

/// Keeps a repair permit until the node is in sync in a new pod, recovers on its own, or runs out of time.
fn settle_repair(member: &Member<'_>, permit: Permit, now: Timestamp) -> Option<Permit> {
    let is_used =
        member.pod_uid() != permit.pod_uid || member.pod.is_some_and(|pod| pod.metadata.deletion_timestamp.is_some());
    let still_wanted = || member.awaited_repair().is_some_and(|repair| purpose_of(repair.action) == permit.purpose);
    let stays = if is_used {
        // If the node awaits another repair, this one has failed.
        !member.is_in_place() && member.awaited_repair().is_none() && now < permit.deadline_at.0
    } else {
        still_wanted() && now < permit.expires_at.0
    };
    stays.then_some(permit)
}

/// True if a repair has had its turn while a stopped node waits for an update. A repair whose eviction is blocked would
/// otherwise take every permit.
fn repair_yields(rollout: &Rollout, old: &NetworkStatus, members: &[Member<'_>], now: Timestamp) -> bool {
    let waits = |member: &Member<'_>| {
        !member.runs() && member.awaited_repair().is_none() && member.assigned != member.destination(rollout)
    };
    old.permit.as_ref().is_some_and(|permit| permit.purpose != PermitPurpose::Change && now >= permit.expires_at.0)
        && members.iter().any(waits)
}

fn may_repair(member: &Member<'_>, repair: &Repair, census: &Census, members: &[Member<'_>]) -> bool {
    match repair.action {
        RepairAction::Restart => census.may_stop(&member.name) == Verdict::Safe,
        RepairAction::Resync | RepairAction::NewVolume | RepairAction::NewKeys => {
            // G4: one node at a time, and only if other nodes hold its blocks.
            let height = member.node.status.as_ref().and_then(|status| status.height).unwrap_or(0);
            let is_another_resyncing = members.iter().any(|other| other.name != member.name && other.is_resyncing());
            !is_another_resyncing
                && census.may_resync(&member.name, u64::try_from(height).unwrap_or(0)) == Verdict::Safe
        }
    }
}

/// Grants a permit for the next allowed repair. Repairs precede updates, because an update may be waiting for that
/// node.
fn permit_repair(
    rollout: &Rollout,
    census: &Census,
    members: &[Member<'_>],
    now: Timestamp,
    deadline: i64,
) -> Option<Permit> {
    let (member, repair) = members
        .iter()
        .filter_map(|member| Some((member, member.awaited_repair()?)))
        .find(|(member, repair)| may_repair(member, repair, census, members))?;

    let expires_at = later(now, PERMIT_SECONDS);
    // A new volume would never sync with a revision that is being rolled back.
    let rolls_back = repair.action == RepairAction::NewVolume && rollout.rollback().is_some();
    Some(Permit {
        purpose: purpose_of(repair.action),
        node: member.name.clone(),
        pod_uid: repair.pod_uid.clone(),
        revision: if rolls_back { member.destination(rollout) } else { member.assigned.clone() },
        expires_at: Time(expires_at),
        deadline_at: Time(later(expires_at, deadline)),
    })
}

/// Picks the next node to update and grants it a permit if that is safe.
fn choose(
    roll: &mut Roll,
    network: &Network,
    observed: &Observed,
    census: &Census,
    members: &[Member<'_>],
    suspension: Option<&Reason>,
) {
    let mut candidates: Vec<&Member<'_>> =
        members.iter().filter(|member| needs_update(member, &roll.rollout)).collect();
    if let Some(suspension) = suspension {
        if !candidates.is_empty() {
            roll.progress = Progress::Waiting(suspension.clone());
        }
        return;
    }

    // While one node tests an unproven revision, no other node gets it.
    if members.iter().any(|member| is_on_trial(member, &roll.rollout)) {
        candidates.retain(|member| is_on_trial(member, &roll.rollout));
    } else if roll.rollout.awaited_soak().is_some() {
        candidates.retain(|member| member.source.is_none() || member.was_given(&roll.rollout.target));
    }

    // Unhealthy nodes first, otherwise by name. A trial prefers a node that the spec has left on an unproven revision.
    let good = roll.rollout.good.as_ref().filter(|_| roll.rollout.is_on_trial());
    candidates.sort_by_key(|member| (member.voting_state, member.source.is_none(), good == Some(&member.assigned)));

    let mut blocker = None;
    for member in candidates {
        if let Some(loss) = member.unrelated_loss(&roll.rollout) {
            let message = format!("{} must return or be replaced before it is updated: {}", member.name, loss.what);
            blocker.get_or_insert(Progress::Waiting(Reason::new(Code::RevisionPending, message)));
            continue;
        }

        let wanted = member.destination(&roll.rollout);
        let refusal = canary_objection(&roll.rollout, network, observed, member, &wanted)
            .or_else(|| quorum_objection(network, census, member, &wanted));
        let Some(refusal) = refusal else {
            permit_update(roll, network, member, wanted, observed.now);
            return;
        };

        // Report a blocker that needs intervention, or else the first one.
        if blocker.is_none() || matches!(refusal, Progress::Stalled(_)) {
            blocker = Some(refusal);
        }
    }

    if let Some(blocker) = blocker {
        roll.progress = blocker;
    }
}

/// True if the node has been given an unproven revision and is not in sync with it.
fn is_on_trial(member: &Member<'_>, rollout: &Rollout) -> bool {
    let is_unproven = rollout.failed.is_none() && rollout.is_on_trial();
    is_unproven && member.was_given(&rollout.target) && !member.is_in_place()
}

/// True if the node needs a permit for an update. A node on trial that has lost its permit gets another, so that the
/// deadline applies.
fn needs_update(member: &Member<'_>, rollout: &Rollout) -> bool {
    // A non-voting node's own controller replaces its pod, without a permit.
    let is_outdated = member.pod_is_current() == Some(false) && member.voting_state != VotingState::NotVoting;
    member.assigned != member.destination(rollout) || is_outdated || is_on_trial(member, rollout)
}

/// Why the canary keeps this node from the `wanted` revision. It never blocks a rollback or a full node.
fn canary_objection(
    rollout: &Rollout,
    network: &Network,
    observed: &Observed,
    member: &Member<'_>,
    wanted: &str,
) -> Option<Progress> {
    let image = if member.source.is_some() { &rollout.wanted.image } else { &member.node.spec.template.image };
    let is_rollback = member.source.is_some() && wanted != rollout.target;
    let is_exempt = is_rollback || member.is_outside_quorum || member.runs_image(image);
    if is_exempt { None } else { canary::objection(network, observed, image) }
}

/// Why the quorum cannot spare this node for an update to the `wanted` revision.
fn quorum_objection(network: &Network, census: &Census, member: &Member<'_>, wanted: &str) -> Option<Progress> {
    let loss = QuorumLoss::of(network.spec.allow_quorum_loss_for.as_deref(), wanted);
    match census.may_stop(&member.name) {
        verdict if verdict.permits(loss) => None,
        Verdict::Safe => None,
        Verdict::NotNow(reason) | Verdict::NotWithoutOthers(reason) => Some(Progress::Waiting(reason)),
        Verdict::Never(Reason { code, message }) => {
            let message = format!("{message}; set spec.allowQuorumLossFor to {wanted} to proceed anyway");
            Some(Progress::Stalled(Reason { code, message }))
        }
    }
}

fn permit_update(roll: &mut Roll, network: &Network, member: &Member<'_>, revision: String, now: Timestamp) {
    let message = format!("{} has a permit to update to revision {revision}", member.name);
    roll.progress = Progress::Rolling(Reason::new(Code::RollingUpdate, message));

    let expires_at = later(now, PERMIT_SECONDS);
    let deadline_at = later(expires_at, i64::from(network.spec.update_deadline_seconds));
    roll.permit = Some(Permit {
        purpose: PermitPurpose::Change,
        node: member.name.clone(),
        pod_uid: member.pod_uid(),
        revision,
        expires_at: Time(expires_at),
        deadline_at: Time(deadline_at),
    });
}

fn later(now: Timestamp, seconds: i64) -> Timestamp {
    // Use whole seconds, as the API server does, so that the permit compares equal when it is read back.
    let seconds = SignedDuration::from_secs(now.as_second().saturating_add(seconds));
    Timestamp::from_duration(seconds).unwrap_or(Timestamp::MAX)
}

/// Keeps every validator on its assigned template, unless `updates` has a revision for it.
fn hold_back(roll: &mut Roll, names: &[String], members: &[Member<'_>], updates: &BTreeMap<String, String>) {
    let Roll { rollout, held_back, .. } = roll;
    for name in names {
        // A validator has two nodes while it is being replaced, and none while its BizraNode is being recreated.
        let mut nodes = members.iter().filter(|member| member.source.is_some_and(|source| source.name_any() == *name));
        let update = nodes.clone().find_map(|member| updates.get(&member.name));
        let template = match nodes.next() {
            Some(member) => rollout.template(member.source.unwrap_or(member.node), update.unwrap_or(&member.assigned)),
            None => rollout.initial_template(),
        };
        if template != rollout.wanted {
            held_back.insert(name.clone(), template);
        }
    }
}

/// The Events to emit when the status changes from `old` to `new`.
pub fn events(old: &NetworkStatus, new: &NetworkStatus) -> Vec<Reason> {
    let mut events = Vec::from_iter(rollout::soak_event(&old.rollout, &new.rollout));
    if let Some(permit) = new.permit.as_ref().filter(|permit| old.permit.as_ref() != Some(permit)) {
        let message = format!("{} has a permit to restart for {}", permit.node, describe_purpose(permit));
        events.push(Reason::new(Code::PermitGranted, message));
    }
    if let Some(permit) = old.permit.as_ref().filter(|permit| new.permit.as_ref() != Some(permit)) {
        let failed =
            new.rollout.failed_revision.is_some() && old.rollout.failed_revision != new.rollout.failed_revision;
        let node = &permit.node;
        let what = describe_purpose(permit);
        events.push(if failed {
            Reason::new(Code::PermitFailed, format!("{node} did not return to sync with {what}"))
        } else {
            Reason::new(Code::PermitReturned, format!("released the permit of {node} for {what}"))
        });
    }
    events
}

fn describe_purpose(permit: &Permit) -> String {
    match permit.purpose {
        PermitPurpose::Change => format!("revision {}", permit.revision),
        PermitPurpose::Restart => "a repair".to_owned(),
        PermitPurpose::Resync => "a database resync".to_owned(),
        PermitPurpose::NewKeys => "new keys".to_owned(),
    }
}

#[cfg(test)]
#[path = "roll_tests.rs"]
mod tests;
