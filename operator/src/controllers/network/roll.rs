//! Decides rollouts: which template each validator gets, and which single node holds the permit to be down. Performs no
//! I/O.
//!
//! A validator gets the new template only with a permit, so a pod that is recreated for another reason keeps its
//! previous template. A permit is acted on only in the reconcile after the one that granted it. By then it is in the
//! status, written with the resource version of the Network that it was computed from. The exception is a network
//! without a quorum: see `outage`.

mod outage;

use std::{cmp::Reverse, collections::BTreeMap};

use k8s_openapi::{
    api::core::v1::Pod,
    apimachinery::pkg::apis::meta::v1::{Condition, Time},
    jiff::{SignedDuration, Timestamp},
};
use kube::ResourceExt as _;

use self::outage::Outage;
use super::{canary, observe::Observed};
use crate::{
    api::{
        Activity, BizraNode, FailedRevision, ImageSpec, Network, NetworkStatus, NodeTemplate, Permit, PermitPurpose,
        Repair, RepairAction, condition,
    },
    controllers::bizra_node::{heal::is_used, images, plan::purpose_of},
    domain::{
        conditions::{Reason, find},
        ownership::{Ownership, ownership},
        quorum::{self, Census, QuorumLoss, Verdict, VotingState},
    },
    planted::{self, Bug},
    resources::{labels, node::image_reference, pod, revision},
    runtime::{named, shorten},
};

/// A permit expires if it is not used within this time. A drain of the node's host may be blocking it.
pub(in crate::controllers) const PERMIT_SECONDS: i64 = 60;
/// Maximum length of the message of a failed revision, in bytes.
const MESSAGE_MAX_BYTES: usize = 512;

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
    /// The desired revision.
    pub target: String,
    /// The latest revision that was in sync on a validator.
    pub good: Option<String>,
    /// The permit to record in the status.
    pub permit: Option<Permit>,
    /// The failure to record in the status.
    pub failed: Option<FailedRevision>,
    /// The state of the rollout.
    pub progress: Progress,
    /// Templates of the validators that do not get the spec's template yet.
    held_back: BTreeMap<String, NodeTemplate>,
    wanted: NodeTemplate,
}

impl Roll {
    /// Number of validators that wait for their turn.
    pub fn waiting(&self) -> usize {
        self.held_back.len()
    }

    /// The template that this validator's `BizraNode` should have now.
    pub fn template(&self, name: &str) -> &NodeTemplate {
        self.held_back.get(name).unwrap_or(&self.wanted)
    }
}

/// A node as the rollout sees it.
struct Member<'a> {
    name: String,
    node: &'a BizraNode,
    pod: Option<&'a Pod>,
    is_ours: bool,
    /// Revision of its assigned template.
    assigned: String,
    voting_state: VotingState,
}

impl Member<'_> {
    fn pod_uid(&self) -> String {
        self.pod.and_then(kube::ResourceExt::uid).unwrap_or_default()
    }

    /// Whether its pod has this image already.
    fn runs_image(&self, image: &ImageSpec) -> bool {
        self.pod.and_then(pod::image).is_some_and(|own| own == image_reference(image))
    }

    /// Whether the pod matches the `BizraNode`. `None` if that is not known yet or there is no pod.
    fn pod_is_current(&self) -> Option<bool> {
        let status = self.node.status.as_ref()?;
        let desired = status.revision.as_deref()?;
        if Some(status.observed_generation) != self.node.metadata.generation {
            return None;
        }
        let pod = self.pod.filter(|pod| pod.metadata.deletion_timestamp.is_none())?;
        Some(pod::annotation(&pod.metadata, labels::REVISION) == Some(desired))
    }

    /// True if the node runs its assigned revision and is in sync.
    fn is_in_place(&self) -> bool {
        let takes_part = match self.voting_state {
            VotingState::InSync => true,
            // A full node or a fenced node only needs to be in sync. If the pod is not running yet, the status may
            // describe the previous pod.
            VotingState::NotVoting => {
                self.pod.is_some_and(quorum::container_runs)
                    && self.ready().is_some_and(|ready| {
                        ready.status == "True" || matches!(ready.reason.as_str(), "Fenced" | "Jailed")
                    })
            }
            VotingState::Unknown => false,
        };
        takes_part && self.pod_is_current() == Some(true)
    }

    /// The repair that the node's controller has recorded and needs a permit for.
    fn awaited_repair(&self) -> Option<&Repair> {
        let repair = self.node.status.as_ref()?.repair.as_ref()?;
        let pod = self.pod.filter(|pod| pod.metadata.deletion_timestamp.is_none())?;
        (Some(&repair.pod_uid) == pod.uid().as_ref() && !quorum::is_full_node(self.node)).then_some(repair)
    }

    /// True from the time that the node's database is discarded until it is in sync again.
    fn is_resyncing(&self) -> bool {
        let repair = self.node.status.as_ref().and_then(|status| status.repair.as_ref());
        let repair = repair.filter(|repair| repair.action != RepairAction::Restart);
        repair.is_some_and(|repair| self.pod.is_none_or(|pod| is_used(repair, pod)))
            && !quorum::is_full_node(self.node)
            && !self.is_in_place()
    }

    fn ready(&self) -> Option<&Condition> {
        find(&self.node.status.as_ref()?.conditions, condition::READY)
    }

    fn last_seen(&self) -> String {
        self.ready()
            .map_or_else(|| "no status reported".to_owned(), |ready| format!("{}: {}", ready.reason, ready.message))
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
    let target = revision::of_template(&wanted)?;
    let old = network.status.clone().unwrap_or_default();
    let members = members(network, observed, census)?;
    let mut roll = Roll {
        good: old.good_revision.clone(),
        permit: None,
        failed: None,
        progress: Progress::Current,
        held_back: BTreeMap::new(),
        wanted,
        target,
    };
    let Some(census) = census else { return Ok(roll) };

    let mut known: BTreeMap<String, NodeTemplate> = BTreeMap::new();
    for member in members.iter().filter(|member| member.is_ours) {
        let template = &member.node.spec.template;
        known.insert(revision::of_template(template)?, template.clone());
    }
    if members.iter().any(|member| member.is_ours && member.assigned == roll.target && member.is_in_place()) {
        roll.good = Some(roll.target.clone());
    }
    roll.failed = current_failure(&old, &roll.target, &members);
    if let Some(failed) = &mut roll.failed {
        // A rollback is impossible once no node has the previous template.
        failed.rolled_back_to = failed.rolled_back_to.take().filter(|good| known.contains_key(good));
    }
    if network.spec.activity == Activity::Hibernated {
        // No node is running that could test the new template.
        hold_back(&mut roll, names, &members, &known, &BTreeMap::new());
        if !roll.held_back.is_empty() {
            let message = format!("revision {} will be rolled out when the network resumes", roll.target);
            roll.progress = Progress::Waiting(Reason::new("Hibernated", message));
        }
        return Ok(roll);
    }
    settle_permit(&mut roll, &old, &members, &known, suspension, observed.now);
    let is_halted = !census.may_have_quorum();
    // No revision can sync without a quorum, so a node that runs has not failed. It gets a new deadline later.
    let is_excused = |failed: &mut FailedRevision| {
        let runs = members.iter().any(|member| member.name == failed.node && member.runs());
        is_halted && runs && old.failed_revision.as_ref().is_none_or(|known| known.revision != failed.revision)
    };
    roll.failed.take_if(is_excused);
    if roll.permit.is_none() {
        let deadline = i64::from(network.spec.update_deadline_seconds);
        roll.permit = permit_repair(census, &members, observed.now, deadline);
    }
    let is_outage = is_halted && suspension.is_none();
    let mut outage = if is_outage { outage::decide(&roll, network, observed, &members) } else { Outage::default() };
    match (&roll.permit, outage.wait) {
        (None, Some(wait)) => roll.progress = wait,
        (None, None) => choose(&mut roll, network, observed, census, &members, suspension),
        (Some(_), _) => {}
    }
    // A newly granted permit is acted on only once it is in the status.
    let permit = roll.permit.clone().filter(|permit| old.permit.as_ref() == Some(permit));
    outage.updates.extend(permit.map(|permit| (permit.node, permit.revision)));
    // If no revision has ever worked and no node votes, a mistyped first image is corrected on all nodes at once.
    if (census.any_node_votes() || roll.good.is_some() || roll.failed.is_some()) && !planted::is(Bug::PermitIgnored) {
        hold_back(&mut roll, names, &members, &known, &outage.updates);
    }
    if let Some(failed) = &roll.failed {
        roll.progress = Progress::Stalled(failure_reason(failed));
    }
    // After a failure, the refused image is that of the automatic rollback.
    let refusal = |member: &Member<'_>| {
        let image = if roll.failed.is_some() { &member.node.spec.template.image } else { &roll.wanted.image };
        images::refusal(member.node, image)
    };
    if let Some(refusal) = members.iter().filter(|member| member.is_ours).find_map(refusal) {
        roll.progress = Progress::Stalled(refusal);
    }
    Ok(roll)
}

fn members<'a>(
    network: &Network,
    observed: &'a Observed,
    census: Option<&Census>,
) -> Result<Vec<Member<'a>>, serde_json::Error> {
    // A replaced node takes no part in rollouts.
    let of_network = observed
        .nodes
        .iter()
        .filter(|node| node.spec.network_ref.name == network.name_any() && !quorum::is_replaced(node));
    of_network
        .map(|node| {
            let name = node.name_any();
            let is_ours = ownership(&node.metadata, network) == Ownership::Ours;
            let assigned = match pod::annotation(&node.metadata, labels::TEMPLATE_REVISION).filter(|_| is_ours) {
                Some(assigned) => assigned.to_owned(),
                None => revision::of_template(&node.spec.template)?,
            };
            Ok(Member {
                pod: named(&observed.pods, &name),
                voting_state: census.map_or(VotingState::NotVoting, |census| census.voting_state(&name)),
                name,
                node,
                is_ours,
                assigned,
            })
        })
        .collect()
}

/// The recorded failure, if it is for the desired revision and the node has not since synced on that revision.
fn current_failure(old: &NetworkStatus, target: &str, members: &[Member<'_>]) -> Option<FailedRevision> {
    let failed = old.failed_revision.clone().filter(|failed| failed.revision == target)?;
    let is_back =
        |member: &Member<'_>| member.name == failed.node && member.assigned == failed.revision && member.is_in_place();
    (!members.iter().any(is_back)).then_some(failed)
}

/// Keeps, releases or fails the active permit.
fn settle_permit(
    roll: &mut Roll,
    old: &NetworkStatus,
    members: &[Member<'_>],
    known: &BTreeMap<String, NodeTemplate>,
    suspension: Option<&Reason>,
    now: Timestamp,
) {
    let Some(permit) = old.permit.clone() else { return };
    let Some(member) = members.iter().find(|member| member.name == permit.node) else { return };
    if permit.purpose != PermitPurpose::Change {
        roll.permit = settle_repair(member, permit, now);
        return;
    }
    let wanted = if member.is_ours { wanted_revision(roll, member) } else { member.assigned.clone() };
    if wanted != permit.revision || (member.assigned == permit.revision && member.is_in_place()) {
        return;
    }
    let is_another = member.pod_uid() != permit.pod_uid;
    if is_another && member.pod_is_current() == Some(false) {
        // The pod was lost and recreated from the previous template. The new pod needs its own permit.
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
            "RollingUpdate",
            format!("updating {} to revision {}", permit.node, permit.revision),
        ));
        roll.permit = Some(permit);
        return;
    }
    // If the rollback fails too, keep the original failure.
    if permit.revision == roll.target {
        let proven = roll.good.as_deref() == Some(&permit.revision);
        let rolled_back_to = roll.good.clone().filter(|good| !proven && member.is_ours && known.contains_key(good));
        roll.failed = Some(FailedRevision {
            revision: permit.revision,
            node: permit.node,
            message: shorten(&member.last_seen(), MESSAGE_MAX_BYTES),
            rolled_back_to,
        });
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

/// Grants a permit for the next allowed repair. Repairs precede updates, because an update may be waiting for that
/// node.
fn permit_repair(census: &Census, members: &[Member<'_>], now: Timestamp, deadline: i64) -> Option<Permit> {
    let may = |member: &&Member<'_>, repair: &Repair| match repair.action {
        RepairAction::Restart => census.may_stop(&member.name) == Verdict::Safe,
        RepairAction::Resync | RepairAction::NewVolume | RepairAction::NewKeys => {
            // G4: one node at a time, and only if other nodes hold its blocks.
            let height = member.node.status.as_ref().and_then(|status| status.height).unwrap_or(0);
            let others = members.iter().filter(|other| other.name != member.name);
            !others.into_iter().any(Member::is_resyncing)
                && census.may_resync(&member.name, u64::try_from(height).unwrap_or(0)) == Verdict::Safe
        }
    };
    let (member, repair) = members
        .iter()
        .filter_map(|member| Some((member, member.awaited_repair()?)))
        .find(|(member, repair)| may(member, repair))?;
    let expires_at = later(now, PERMIT_SECONDS);
    Some(Permit {
        purpose: purpose_of(repair.action),
        node: member.name.clone(),
        pod_uid: repair.pod_uid.clone(),
        revision: member.assigned.clone(),
        expires_at: Time(expires_at),
        deadline_at: Time(later(expires_at, deadline)),
    })
}

/// The revision that one of our validators should end up on.
fn wanted_revision(roll: &Roll, member: &Member<'_>) -> String {
    match &roll.failed {
        None => roll.target.clone(),
        Some(FailedRevision { rolled_back_to: Some(good), .. }) if member.assigned == roll.target => good.clone(),
        Some(_) => member.assigned.clone(),
    }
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
    let now = observed.now;
    // An unproven revision is tested on one node. If that node's permit is lost, it gets another, so that the deadline
    // applies. No other node gets the revision in the meantime.
    let unproven = roll.failed.is_none() && roll.good.as_ref().is_some_and(|good| *good != roll.target);
    let on_trial =
        |member: &Member<'_>| unproven && member.is_ours && member.assigned == roll.target && !member.is_in_place();
    let mut candidates: Vec<(&Member<'_>, String)> = members
        .iter()
        .filter_map(|member| {
            let wanted = if member.is_ours { wanted_revision(roll, member) } else { member.assigned.clone() };
            // A non-voting node's own controller replaces its pod, without a permit.
            let outdated = member.pod_is_current() == Some(false) && member.voting_state != VotingState::NotVoting;
            (member.assigned != wanted || outdated || on_trial(member)).then_some((member, wanted))
        })
        .collect();
    if let Some(suspension) = suspension {
        if !candidates.is_empty() {
            roll.progress = Progress::Waiting(suspension.clone());
        }
        return;
    }
    if members.iter().any(on_trial) {
        candidates.retain(|(member, _)| on_trial(member));
    }
    // Unhealthy nodes first, otherwise by name.
    candidates.sort_by_key(|(member, _)| (member.voting_state, Reverse(member.is_ours)));
    let allowed = network.spec.allow_quorum_loss_for.as_deref();
    let mut blocker = None;
    for (member, wanted) in candidates {
        // The canary never blocks a rollback.
        let image = if member.is_ours { &roll.wanted.image } else { &member.node.spec.template.image };
        let is_rollback = member.is_ours && wanted != roll.target;
        let objection =
            if is_rollback || member.runs_image(image) { None } else { canary::objection(network, observed, image) };
        let refusal = objection.or_else(|| match census.may_stop(&member.name) {
            verdict if verdict.permits(QuorumLoss::of(allowed, &wanted)) => None,
            Verdict::Safe => None,
            Verdict::NotNow(reason) | Verdict::NotWithoutOthers(reason) => Some(Progress::Waiting(reason)),
            Verdict::Never(Reason { code, message }) => {
                let message = format!("{message}; set spec.allowQuorumLossFor to {wanted} to proceed anyway");
                Some(Progress::Stalled(Reason { code, message }))
            }
        });
        let Some(refusal) = refusal else {
            let expires_at = later(now, PERMIT_SECONDS);
            let deadline_at = later(expires_at, i64::from(network.spec.update_deadline_seconds));
            roll.progress = Progress::Rolling(Reason::new(
                "RollingUpdate",
                format!("{} has a permit to update to revision {wanted}", member.name),
            ));
            roll.permit = Some(Permit {
                purpose: PermitPurpose::Change,
                node: member.name.clone(),
                pod_uid: member.pod_uid(),
                revision: wanted,
                expires_at: Time(expires_at),
                deadline_at: Time(deadline_at),
            });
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

fn later(now: Timestamp, seconds: i64) -> Timestamp {
    // Use whole seconds, as the API server does, so that the permit compares equal when it is read back.
    let seconds = SignedDuration::from_secs(now.as_second().saturating_add(seconds));
    Timestamp::from_duration(seconds).unwrap_or(Timestamp::MAX)
}

/// Keeps every validator on its assigned template, unless `updates` has a revision for it.
fn hold_back(
    roll: &mut Roll,
    names: &[String],
    members: &[Member<'_>],
    known: &BTreeMap<String, NodeTemplate>,
    updates: &BTreeMap<String, String>,
) {
    for member in members.iter().filter(|member| member.is_ours) {
        let revision = updates.get(&member.name).unwrap_or(&member.assigned);
        if *revision != roll.target {
            // If the node was edited and no other node has its assigned template, the edit stays until its turn.
            let template = known.get(revision).unwrap_or(&member.node.spec.template);
            roll.held_back.insert(member.name.clone(), template.clone());
        }
    }
    // A validator whose BizraNode was deleted is recreated on the last good revision.
    let good = roll.good.as_ref().filter(|good| **good != roll.target).and_then(|good| known.get(good));
    if let Some(good) = good {
        for name in names.iter().filter(|name| members.iter().all(|member| member.name != **name)) {
            roll.held_back.insert(name.clone(), good.clone());
        }
    }
}

fn failure_reason(failed: &FailedRevision) -> Reason {
    let FailedRevision { revision, node, message, rolled_back_to } = failed;
    let (code, what) = match rolled_back_to {
        Some(good) => ("RolledBack", format!("rolling {node} back to revision {good}; no other node was updated")),
        None => ("RollStopped", "no further nodes are updated".to_owned()),
    };
    let message = format!(
        "{node} did not return to sync with revision {revision} ({message}); {what}; change the spec to continue"
    );
    Reason::new(code, message)
}

/// The Events to emit when the status changes from `old` to `new`.
pub fn events(old: &NetworkStatus, new: &NetworkStatus) -> Vec<Reason> {
    let mut events = Vec::new();
    if let Some(permit) = new.permit.as_ref().filter(|permit| old.permit.as_ref() != Some(permit)) {
        let message = format!("{} has a permit to restart for {}", permit.node, describe_purpose(permit));
        events.push(Reason::new("PermitGranted", message));
    }
    if let Some(permit) = old.permit.as_ref().filter(|permit| new.permit.as_ref() != Some(permit)) {
        let failed = new.failed_revision.is_some() && old.failed_revision != new.failed_revision;
        let (node, what) = (&permit.node, describe_purpose(permit));
        events.push(if failed {
            Reason::new("PermitFailed", format!("{node} did not return to sync with {what}"))
        } else {
            Reason::new("PermitReturned", format!("released the permit of {node} for {what}"))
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
