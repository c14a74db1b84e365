//! Computes a pool's status as a pure function of spec, observation and outcome. The status is written last, and only
//! if it changed.

use kube::{Resource as _, ResourceExt as _};

use super::{observe::Observed, plan::Plan, roster};
use crate::{
    api::{BizraNode, Code, NodePool, NodePoolStatus, condition},
    controllers::{
        Context, ReconcileError,
        destination::{Destination, Writer},
    },
    domain::{
        conditions::{
            ConditionStatus, Conditions, Reason, ReconcileProgress, condition_events, find, is_true, refused,
            rejected_pod,
        },
        deadline::{Deadline, Wait},
        history, ignored,
        ownership::{Ownership, ownership},
        rollout,
        soak::Rule,
        tracked::Tracked as _,
    },
    resources::{labels, pod},
    runtime::{NewEvent, WriteError},
};

/// Writes the status if it changed; true if the pool is ready.
pub async fn report(
    context: &Context,
    pool: &NodePool,
    observed: &Observed,
    plan: &Plan,
    outcome: Result<&(), &WriteError>,
) -> Result<bool, ReconcileError> {
    let old = pool.status.clone().unwrap_or_default();
    let new = status(pool, observed, plan, outcome.err());
    context.set_waiting(&pool.uid().unwrap_or_default(), &new.waits);
    let ready = is_true(&new.conditions, condition::READY);

    if old == new {
        return Ok(ready);
    }

    let mut written = pool.clone();
    let mut events = condition_events(&old.conditions, &new.conditions);
    events.extend(rollout::soak_event(&old.rollout, &new.rollout).map(NewEvent::from));
    written.status = Some(new);
    match context.write_status(&written).await {
        Ok(()) => {
            for new_event in events {
                context.recorder.emit(pool.object_ref(&()), new_event);
            }
            Ok(ready)
        }
        Err(kube::Error::Api(response)) if matches!(response.code, 404 | 409) => Ok(false),
        Err(error) => Err(ReconcileError::Report(error)),
    }
}

/// The nodes as the report counts them.
struct Tally<'a> {
    /// All nodes that the pool controls.
    nodes: Vec<&'a BizraNode>,
    /// Names of the desired nodes.
    wanted: Vec<String>,
    /// The desired revision.
    revision: Option<&'a str>,
}

impl Tally<'_> {
    fn has_condition(node: &BizraNode, type_: &str) -> bool {
        node.current_status().is_some_and(|status| is_true(&status.conditions, type_))
    }

    fn ready(&self) -> usize {
        self.nodes.iter().filter(|node| Self::has_condition(node, condition::READY)).count()
    }

    fn updated(&self) -> usize {
        let is_assigned = |node: &BizraNode| {
            self.revision.is_some() && pod::annotation(&node.metadata, labels::TEMPLATE_REVISION) == self.revision
        };
        self.nodes.iter().filter(|node| is_assigned(node) && Self::has_condition(node, condition::UP_TO_DATE)).count()
    }

    /// The first desired node that is not in sync, and the reason.
    fn missing(&self) -> Option<(&str, String)> {
        self.wanted.iter().find_map(|name| {
            let node = self.nodes.iter().find(|node| node.name_any() == *name);
            if node.is_some_and(|node| Self::has_condition(node, condition::READY)) {
                return None;
            }
            let conditions = node.and_then(|node| node.status.as_ref()).map(|status| status.conditions.as_slice());
            let ready = find(conditions.unwrap_or_default(), condition::READY).filter(|ready| ready.status != "True");
            Some((name.as_str(), ready.map_or_else(|| Code::Missing.to_string(), |ready| ready.reason.clone())))
        })
    }
}

/// Computes the status.
pub fn status(pool: &NodePool, observed: &Observed, plan: &Plan, failure: Option<&WriteError>) -> NodePoolStatus {
    let old = pool.status.clone().unwrap_or_default();
    let generation = pool.metadata.generation.unwrap_or(0);
    let ours = observed.nodes.iter().filter(|node| ownership(&node.metadata, pool) == Ownership::Ours);
    let tally =
        Tally { nodes: ours.collect(), wanted: roster::names(pool, observed), revision: plan.revision.as_deref() };

    let mut conditions = Conditions::new(&old.conditions, generation, observed.now);
    let (up_to_date, why) = up_to_date(plan, &tally, &old);
    let of_history = history::fault_among(tally.nodes.iter().copied());
    let behind = (up_to_date == ConditionStatus::False).then_some(&why);
    set_readiness(&mut conditions, plan, &tally, failure, behind, of_history.as_ref());

    if let Some(paused) = &plan.paused {
        conditions.set(condition::PAUSED, ConditionStatus::True, paused);
    }
    if let Some(hibernated) = &plan.hibernated {
        conditions.set(condition::HIBERNATED, ConditionStatus::from(observed.pods.is_empty()), hibernated);
    }
    conditions.set(condition::UP_TO_DATE, up_to_date, &why);
    if let Some(fault) = &of_history {
        conditions.set(condition::DEGRADED, ConditionStatus::True, fault);
    }

    let destination = pool.spec.template.backup.as_ref().map(|spec| Destination {
        spec,
        writers: Writer::all(tally.nodes.iter().copied(), &observed.pods, &observed.statuses),
        recorded: old.backup.as_ref(),
        seed_error: None,
    });
    if let Some(destination) = &destination {
        let (is_current, reason) = destination.condition(observed.network.as_ref(), &old.conditions, observed.now);
        conditions.set(condition::BACKUP_CURRENT, is_current, &reason);
    }
    ignored::report(&mut conditions, ignored::of_nodes(tally.nodes.iter().copied()));

    let mut open: Vec<Wait<'_>> = failure.map(Wait::retry).into_iter().collect();
    if active_suspension(plan).is_none() {
        // The Network can change the revision without changing the pool's generation.
        let revision = plan.revision.as_ref().or(old.revision.as_ref()).map_or("", String::as_str);
        let rule = observed.network.as_ref().map(|network| Rule::of_updates(network, observed.now));
        let soaked = rule.and_then(|rule| rule.elapsed_seconds(plan.soaks()));
        for type_ in [condition::READY, condition::UP_TO_DATE] {
            let Some(cause) = conditions.reason_if(type_, ConditionStatus::False) else { continue };
            let wait = Wait::new(type_, cause).attempt(format!("/{revision}"));
            let wait = wait.on(tally.nodes.iter().copied().map(BizraNode::view));
            open.push(wait.remaining(Some(tally.nodes.len())).measure(soaked));
        }
    }
    let waits = Deadline::of(observed.network.as_ref()).enforce(&mut conditions, &old.waits, open);

    let count = |number: usize| i32::try_from(number).unwrap_or(i32::MAX);
    NodePoolStatus {
        observed_generation: generation,
        conditions: conditions.finish(),
        waits,
        replicas: count(tally.nodes.len()),
        ready_replicas: count(tally.ready()),
        updated_replicas: count(tally.updated()),
        backup: destination.and_then(|destination| destination.status()),
        selector: Some(labels::pool_selector(&pool.name_any())),
        revision: plan.revision.clone().or(old.revision),
        rollout: plan.rollout.clone().unwrap_or(old.rollout),
    }
}

/// The pause or hibernation in effect, once it needs no further steps.
fn active_suspension(plan: &Plan) -> Option<&Reason> {
    let hibernated = plan.hibernated.as_ref().filter(|reason| reason.code == Code::Hibernated && plan.steps.is_empty());
    plan.paused.as_ref().or(hibernated)
}

/// Sets `Ready`, and the conditions that say whether the operator is working toward it or is stalled.
fn set_readiness(
    conditions: &mut Conditions<'_>,
    plan: &Plan,
    tally: &Tally<'_>,
    failure: Option<&WriteError>,
    behind: Option<&Reason>,
    of_history: Option<&Reason>,
) {
    let (is_ready, reason) = readiness(plan, tally);
    conditions.set(condition::READY, ConditionStatus::from(is_ready), &reason);

    let refused_write = failure.filter(|error| error.is_refusal()).map(refused);
    let refusal = refused_write.or_else(|| rejected_pod(tally.nodes.iter().copied()));
    let refused_resync = of_history.filter(|fault| fault.code == Code::ResyncRefused);
    let suspended_by = active_suspension(plan);
    // A node that is being removed does not hold up the pool while its successor catches up.
    let wanted = tally.nodes.iter().filter(|node| suspended_by.is_none() && tally.wanted.contains(&node.name_any()));
    let of_nodes = wanted.filter_map(|node| node.view().stall());
    let stalled = Reason::combined(plan.stalled.iter().chain(&refusal).chain(refused_resync).cloned().chain(of_nodes));

    conditions.set_progress(&ReconcileProgress {
        ready: is_ready,
        reason: &reason,
        is_done: plan.steps.is_empty(),
        behind,
        failure: failure.filter(|_| refusal.is_none()).map(ToString::to_string),
        stalled: stalled.as_ref(),
        suspended_by,
    });
}

fn readiness(plan: &Plan, tally: &Tally<'_>) -> (bool, Reason) {
    if let Some(reason) = plan.stalled.as_ref().or(plan.waiting.as_ref()).or(plan.hibernated.as_ref()) {
        return (false, reason.clone());
    }

    let existing = tally.nodes.len();
    let wanted = tally.wanted.len();
    if existing > wanted {
        return (false, Reason::new(Code::Shrinking, format!("scaling down from {existing} nodes to {wanted}")));
    }
    match tally.missing() {
        None => (true, Reason::new(Code::AllNodesReady, format!("all {wanted} nodes are in sync"))),
        Some((name, why)) => {
            let message = format!("{} of {wanted} nodes are in sync; {name}: {why}", tally.ready());
            (false, Reason::new(Code::NodesNotReady, message))
        }
    }
}

fn up_to_date(plan: &Plan, tally: &Tally<'_>, old: &NodePoolStatus) -> (ConditionStatus, Reason) {
    let existing = tally.nodes.len();
    let updated = tally.updated();
    if plan.revision.is_none() {
        (ConditionStatus::Unknown, Reason::new(Code::NotDecided, "see the Ready condition"))
    } else if let Some(soak) = &plan.soak {
        (ConditionStatus::False, soak.clone())
    } else if updated == existing {
        // A rollout ends when the nodes are in sync. A later outage does not reopen it.
        let has_ended = old.revision == plan.revision && is_true(&old.conditions, condition::UP_TO_DATE);
        if let Some((name, why)) = tally.missing().filter(|_| !has_ended) {
            let message = format!("{name} is not in sync with the current spec yet: {why}");
            return (ConditionStatus::False, Reason::new(Code::RevisionPending, message));
        }
        (ConditionStatus::True, Reason::new(Code::RevisionCurrent, "all nodes match the current spec"))
    } else {
        let message = format!("{updated} of {existing} nodes match the current spec");
        (ConditionStatus::False, Reason::new(Code::RevisionPending, message))
    }
}

#[cfg(test)]
#[path = "report_tests.rs"]
mod tests;
