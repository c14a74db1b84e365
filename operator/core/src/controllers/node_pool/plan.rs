//! Plans the writes for a pool. Pure and total.
//!
//! Nodes get a new template in turn: see `roll`.

mod roll;

use std::{cmp::Reverse, collections::BTreeMap};

use k8s_openapi::{
    api::core::v1::Pod,
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
    jiff::{SignedDuration, Timestamp},
};
use kube::ResourceExt as _;

use super::{
    observe::Observed,
    roster::{self, Leaving},
};
use crate::{
    api::{
        Activity, BizraNode, Code, ImageSpec, NodePool, NodeTemplate, Reconciliation, RolloutRecord, SoakStatus,
        condition,
    },
    controllers::{ReconcileError, bizra_node::images},
    domain::{
        conditions::{Reason, find, is_true},
        history::{self, Keeper},
        hosts::Loss,
        ownership::{Ownership, adopting, adoption, ownership},
        quorum, rollout,
    },
    resources::{budget, labels, names, node as node_builder},
    runtime::{Write, named, needs_apply},
};

/// A write, and the Event to emit when it succeeds.
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    /// The write.
    pub write: Write,
    /// Reason and message of the Event.
    pub event: Option<Reason>,
}

/// The next step, and the findings to report in the status.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// The steps, in order.
    pub steps: Vec<Step>,
    /// A blocker that needs a person to intervene.
    pub stalled: Option<Reason>,
    /// A temporary blocker.
    pub waiting: Option<Reason>,
    /// Set if reconciliation is paused.
    pub paused: Option<Reason>,
    /// Set if the Network is hibernating or hibernated.
    pub hibernated: Option<Reason>,
    /// Revision of the desired template, if the Network exists.
    pub revision: Option<String>,
    /// The state of the rollout, if it has advanced.
    pub rollout: Option<RolloutRecord>,
    /// The soak that the rollout waits for.
    pub soak: Option<Reason>,
}

impl Plan {
    /// The nodes that are proving the desired revision.
    pub fn soaks(&self) -> &[SoakStatus] {
        self.rollout.as_ref().map_or(&[], |rollout| &rollout.soaks)
    }

    /// True if the plan would create, update or delete anything, or would ask a person to intervene.
    pub fn needs_live_reads(&self) -> bool {
        !self.steps.is_empty() || self.stalled.is_some()
    }
}

/// Computes the plan.
pub fn plan(pool: &NodePool, observed: &Observed, default_image: &ImageSpec) -> Result<Plan, ReconcileError> {
    let mut planner = Planner {
        pool,
        observed,
        name: pool.name_any(),
        namespace: pool.namespace().unwrap_or_default(),
        plan: Plan::default(),
        held_back: 0,
    };

    if pool.metadata.deletion_timestamp.is_none() {
        planner.run(default_image)?;
        planner.pause();
    }
    Ok(planner.plan)
}

/// A node the pool controls.
struct Member<'a> {
    name: String,
    ordinal: Option<i32>,
    node: &'a BizraNode,
    pod: Option<&'a Pod>,
    /// Revision of its assigned template.
    assigned: String,
}

impl Member<'_> {
    /// True if the node reports that it is in sync on its assigned revision.
    fn is_in_place(&self) -> bool {
        self.node.current_status().is_some_and(|status| {
            is_true(&status.conditions, condition::READY) && is_true(&status.conditions, condition::UP_TO_DATE)
        })
    }

    fn runs(&self) -> bool {
        self.pod.is_some_and(quorum::container_runs)
    }

    /// Why the node is not in sync, in a form that does not change on every reconcile.
    fn not_ready_reason(&self) -> String {
        let conditions = self.node.status.as_ref().map_or_default(|status| status.conditions.as_slice());
        match find(conditions, condition::READY) {
            Some(ready) if ready.status == "True" => "update in progress".to_owned(),
            Some(ready) => ready.reason.clone(),
            None => "no status reported yet".to_owned(),
        }
    }

    /// How long the node has been out of sync on its assigned revision. This counts from when its controller observed
    /// that revision, because conditions for an earlier template can be arbitrarily old.
    fn late_for(&self, now: Timestamp) -> SignedDuration {
        let reported = self.node.status.as_ref().filter(|status| !status.conditions.is_empty());
        let since = match reported {
            None => self.node.metadata.creation_timestamp.as_ref().map(|created| created.0),
            Some(_) if self.node.current_status().is_none() => None,
            Some(status) => {
                let types = [condition::READY, condition::UP_TO_DATE];
                let transitions = types.into_iter().filter_map(|type_| find(&status.conditions, type_));
                transitions.map(|condition| condition.last_transition_time.0).max()
            }
        };
        since.map_or(SignedDuration::ZERO, |since| now.duration_since(since))
    }
}

/// True if the node has the last copy of a block, or the last one that is in sync. The hosts of the others may be lost,
/// and their replacements then need this node.
fn is_last_source(keeper: &Keeper, keepers: &[&Keeper]) -> bool {
    let mut copies = keepers.to_vec();
    copies.retain(|other| keeper.is_synced != Some(true) || other.is_synced == Some(true));
    keeper.has_last_copy(&copies)
}

fn hibernation(network: &str, pods: &[Pod]) -> Reason {
    if pods.is_empty() {
        Reason::new(
            Code::Hibernated,
            format!("Network {network} is hibernated: the pods are deleted and the volumes are kept"),
        )
    } else {
        Reason::new(Code::Hibernating, format!("Network {network} is hibernating: the pods are terminating"))
    }
}

/// The writes that delete a node, after its PVC records whether the node was lost or surplus.
fn removal(member: &Member<'_>, loss: Option<&Loss>, observed: &Observed) -> Vec<Step> {
    let name = &member.name;
    let claim = names::claim(name);
    let (mark, event) = if let Some(loss) = loss {
        let message =
            format!("deleted BizraNode {name}: {}; a new node replaces it, and its PVC {claim} is kept", loss.what);
        (roster::mark(observed, name, Some(loss)), Reason::new(Code::NodeReplaced, message))
    } else {
        let message = format!("deleted BizraNode {name}; its PVC {claim} is kept");
        (roster::mark_surplus(observed, name, true), Reason::new(Code::NodeRemoved, message))
    };

    let mut steps: Vec<Step> = mark.map(|write| Step { write, event: None }).into_iter().collect();
    steps.push(Step { write: Write::delete(member.node), event: Some(event) });
    steps
}

struct Planner<'a> {
    pool: &'a NodePool,
    observed: &'a Observed,
    name: String,
    namespace: String,
    plan: Plan,
    /// Number of nodes that wait for their turn.
    held_back: usize,
}

impl<'a> Planner<'a> {
    /// Only the first reason is reported.
    fn stall(&mut self, code: Code, message: String) {
        self.plan.stalled.get_or_insert_with(|| Reason::new(code, message));
    }

    fn wait(&mut self, code: Code, message: String) {
        self.plan.waiting.get_or_insert_with(|| Reason::new(code, message));
    }

    fn run(&mut self, default_image: &ImageSpec) -> Result<(), ReconcileError> {
        let Some(network) = &self.observed.network else {
            let network = &self.pool.spec.network_ref.name;
            self.stall(Code::NetworkMissing, format!("Network {network} does not exist in this namespace; create it"));
            return Ok(());
        };
        if network.metadata.deletion_timestamp.is_some() {
            self.wait(Code::NetworkTerminating, "the Network is being deleted".to_owned());
            return Ok(());
        }

        if network.spec.activity == Activity::Hibernated {
            self.plan.hibernated = Some(hibernation(&network.name_any(), &self.observed.pods));
        }

        self.adopt();
        if !self.plan.steps.is_empty() {
            // Every other decision depends on which nodes are ours, so it waits for the next reconcile.
            self.plan.waiting = Some(adopting());
            return Ok(());
        }

        let default_image = self.default_image(network, default_image);
        let members = self.members()?;
        let rollout = self.rollout(network, &members, &default_image)?;
        self.plan.revision = Some(rollout.target.clone());
        self.plan.rollout = Some(rollout.record());
        self.plan.soak = rollout.awaited_soak();
        if let Some(refusal) = members.iter().find_map(|member| images::refusal(member.node, &rollout.wanted.image)) {
            self.stall(refusal.code, refusal.message);
        }

        let to_update = self.nodes_to_update(&members, &rollout);
        let names = roster::names(self.pool, self.observed);
        if let Some(fault) = history::fault_among(members.iter().map(|member| member.node))
            && fault.code == Code::LastCopy
        {
            self.plan.stalled = Some(fault);
        }

        let (removals, kept) = self.remove(&members, &names);
        // A lost node that is kept still gets the template, because a corrected one may let it run again.
        for name in names.iter().chain(&kept) {
            let template = match members.iter().find(|member| member.name == *name) {
                Some(member) if to_update.contains(name.as_str()) => {
                    rollout.template(member.node, rollout.destination(&member.assigned))
                }
                Some(member) => rollout.template(member.node, &member.assigned),
                None if rollout.rollback().is_some() => rollout.initial_template(),
                // Settings such as `archive` and `restore` must apply from a volume's first start.
                None => rollout.wanted.clone(),
            };
            if template != rollout.wanted {
                self.held_back += 1;
            }
            self.node(name, template, &default_image)?;
        }

        self.plan.steps.extend(removals);
        self.budget(&names)
    }

    /// Adopts the pool's nodes and budget if they have lost their owner.
    fn adopt(&mut self) {
        let network = &self.pool.spec.network_ref.name;
        let of_pool = |mut identity: BTreeMap<String, String>| {
            identity.insert(labels::POOL.to_owned(), self.name.clone());
            identity
        };
        let nodes = self.observed.nodes.iter().filter(|node| {
            node.spec.network_ref.name == *network && names::ordinal(&self.name, &node.name_any()).is_some()
        });
        let nodes =
            nodes.filter_map(|node| adoption(node, self.pool, &of_pool(labels::of_node(network, &node.name_any()))));
        let budget = self.observed.budget.as_ref();
        let budget = budget.and_then(|budget| adoption(budget, self.pool, &of_pool(labels::of_network(network))));
        self.plan.steps.extend(nodes.chain(budget).map(|(write, event)| Step { write, event: Some(event) }));
    }

    /// Plans the disruption budget, which limits how many of these nodes a drain may evict.
    fn budget(&mut self, names: &[String]) -> Result<(), ReconcileError> {
        let votes = |name: &&String| {
            let node = named(&self.observed.nodes, name);
            node.is_some_and(|node| roster::leaving(node, self.observed) == Leaving::Votes)
        };
        let full_nodes = names.iter().filter(|name| !votes(name)).count();
        let desired = budget::of_pool(self.pool, &self.name, &self.namespace, full_nodes);
        let live = self.observed.budget.as_ref();
        if self.may_own(live.map(|live| &live.metadata), "PodDisruptionBudget", &desired.name_any())
            && let Some(write) = needs_apply(live, &desired)?
        {
            self.plan.steps.push(Step { write, event: None });
        }
        Ok(())
    }

    /// True if the name is free or belongs to one of the pool's objects.
    fn may_own(&mut self, metadata: Option<&ObjectMeta>, kind: &str, name: &str) -> bool {
        match metadata.map(|metadata| ownership(metadata, self.pool)) {
            None | Some(Ownership::Ours) => true,
            Some(Ownership::Former) => {
                self.wait(
                    Code::FormerTerminating,
                    format!("waiting for {kind} {name} of the previous NodePool to be deleted"),
                );
                false
            }
            Some(Ownership::Foreign) => {
                let message = format!("{kind} {name} is not owned by this NodePool; delete it, or rename the NodePool");
                self.stall(Code::NameTaken, message);
                false
            }
        }
    }

    /// If reconciliation is paused, discards the planned writes. The findings are still reported.
    fn pause(&mut self) {
        if self.pool.spec.reconciliation == Reconciliation::Paused {
            let message = format!(
                "spec.reconciliation is Paused: the operator does not create, update or delete nodes of this pool; changes that wait: {}",
                self.plan.steps.len() + self.held_back
            );
            self.plan.paused = Some(Reason::new(Code::Paused, message));
            self.plan.steps.clear();
            self.plan.rollout = None;
            self.plan.soak = None;
        }
    }

    fn members(&self) -> Result<Vec<Member<'a>>, serde_json::Error> {
        let observed = self.observed;
        let ours = observed.nodes.iter().filter(|node| ownership(&node.metadata, self.pool) == Ownership::Ours);
        ours.filter(|node| node.metadata.deletion_timestamp.is_none())
            .map(|node| {
                let name = node.name_any();
                let assigned = rollout::assigned(node)?;
                let ordinal = names::ordinal(&self.name, &name);
                let pod = roster::pod_of(observed, &name);
                Ok(Member { name, ordinal, node, pod, assigned })
            })
            .collect()
    }

    /// Creates or updates the node with this name.
    fn node(&mut self, name: &str, template: NodeTemplate, default_image: &ImageSpec) -> Result<(), ReconcileError> {
        let live = named(&self.observed.nodes, name);
        if !self.may_own(live.map(|live| &live.metadata), "BizraNode", name) {
            return Ok(());
        }
        if live.is_some_and(|live| live.metadata.deletion_timestamp.is_some()) {
            self.wait(Code::NodeTerminating, format!("BizraNode {name} is terminating and will be recreated"));
            return Ok(());
        }

        // The node may have returned between the marking of its PVC and its deletion.
        let unmark =
            roster::mark(self.observed, name, None).or_else(|| roster::mark_surplus(self.observed, name, false));
        self.plan.steps.extend(unmark.map(|write| Step { write, event: None }));

        let desired = node_builder::member(self.pool, &self.name, &self.namespace, name, template, default_image)?;
        if let Some(write) = needs_apply(live, &desired)? {
            let event = live.is_none().then(|| Reason::new(Code::NodeCreated, format!("created BizraNode {name}")));
            self.plan.steps.push(Step { write, event });
        }
        Ok(())
    }

    /// Deletes surplus nodes, highest ordinal first. A node that may vote is kept: the chain decides who validates, and
    /// scaling down a pool must not remove voting power. A node with the last copy of a block is kept too, unless the
    /// spec asks for no nodes at all. A lost node is kept until its replacement has blocks. Returns the writes, and the
    /// names of the lost nodes that are kept.
    fn remove(&mut self, members: &[Member<'_>], wanted: &[String]) -> (Vec<Step>, Vec<String>) {
        let observed = self.observed;
        // After a restore, the lost node's volume may hold the only chain, although the node has never reported it.
        let has_blocks = |node: &BizraNode| node.status.as_ref().and_then(|status| status.height) > Some(0);
        let pending = wanted.iter().find(|name| !named(&observed.nodes, name).is_some_and(has_blocks));
        let mut extra: Vec<&Member<'_>> = members.iter().filter(|member| !wanted.contains(&member.name)).collect();
        extra.sort_by_key(|member| Reverse(member.ordinal));

        let mut steps = Vec::new();
        let mut kept = Vec::new();
        let mut remaining: Vec<&Keeper> = observed.keepers.iter().collect();
        for member in extra {
            let name = &member.name;
            let loss = roster::lost(self.pool, member.node, observed).filter(|_| !wanted.is_empty());
            if let Some(loss) = &loss
                && let Some(pending) = pending
            {
                let replacement = members.iter().find(|member| member.name == *pending);
                let why = replacement.map_or_else(|| "being created".to_owned(), Member::not_ready_reason);
                self.wait(Code::ReplacingNode, format!("{name}: {}; waiting for {pending} to sync: {why}", loss.what));
                kept.push(name.clone());
                continue;
            }

            let keeper = if wanted.is_empty() { None } else { remaining.iter().find(|keeper| keeper.name == *name) };
            if let Some(oldest) = keeper.filter(|keeper| is_last_source(keeper, &remaining)).map(|keeper| keeper.oldest)
            {
                let message = format!(
                    "cannot remove {name}, because no other node keeps the history from block {oldest}; wait until an archive has replayed it, or confirm with `kubectl delete bizranode {name}`, which keeps the PVC"
                );
                self.stall(Code::LastCopy, message);
                kept.extend(loss.map(|_| name.clone()));
                continue;
            }

            remaining.retain(|keeper| keeper.name != *name);
            match roster::leaving(member.node, self.observed) {
                Leaving::Free => steps.extend(removal(member, loss.as_ref(), observed)),
                Leaving::Unknown => {
                    let message =
                        format!("cannot remove {name} yet: it is running and has not reported its voting power");
                    self.wait(Code::MayBeVoting, message);
                    break;
                }
                Leaving::Votes => {
                    let message = format!(
                        "cannot remove {name} because it is a validator; remove it from the validator set first, or restore spec.replicas"
                    );
                    self.stall(Code::NodeVotes, message);
                    break;
                }
            }
        }
        (steps, kept)
    }
}

#[cfg(test)]
#[path = "plan_tests.rs"]
mod tests;
