//! Plans the writes for a node. Pure and total: the same node and observation always produce the same plan.
//!
//! [`plan`] takes a `BizraNode` and what was [`Observed`] of it. The resulting [`Plan`] has the ordered [`Step`]s for
//! the node's configuration, PVC and pod, and the findings that the status reports. A [`Blocker`] says why the node
//! cannot reach its desired state, a [`Suspension`] why it is left alone, and an [`Authorization`] whether its pod may
//! be evicted.

mod config;
mod isolation;
mod service;
mod volume;
mod volume_growth;

use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::ResourceExt as _;
use serde_json::json;

use super::{
    eviction::Attempt,
    heal::{self, Healing, Next},
    history, images,
    observe::Observed,
};
use crate::{
    api::{
        Activity, BizraNode, BizraNodeStatus, Code, ImageSpec, Permit, PermitPurpose, Reconciliation, Repair,
        RepairAction, RepairCause, UsedImage,
    },
    controllers::{
        ReconcileError,
        network::{genesis_of, parse_genesis},
    },
    domain::{
        conditions::Reason,
        key_report::{self, KeyReading},
        ownership::{Ownership, adopting, adoption, ownership},
        quorum::{self, VotingState},
        role,
    },
    planted::{self, Bug},
    resources::{
        backup::Buckets,
        genesis,
        labels::{self, Component},
        names, node as node_builder, pod, projection, pull_secrets, revision, startup,
    },
    runtime::{Manifest, Write},
};

/// A write, and the Event to emit when it succeeds.
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    /// The write.
    pub write: Write,
    /// Reason and message of the Event.
    pub event: Option<Reason>,
}

/// Why a node cannot reach its desired state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Blocker {
    /// A person must intervene.
    Stalled(Reason),
    /// The cause is temporary.
    Waiting(Reason),
}

/// An override that suspends normal reconciliation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Suspension {
    /// The operator makes no changes.
    Paused(Reason),
    /// The network is hibernated, so the node must have no pod.
    Hibernated(Reason),
    /// Another node has replaced this validator, so it must have no pod.
    Replaced(Reason),
}

/// The authorization for an eviction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Authorization {
    /// No permit is needed, because the node does not vote.
    NotNeeded,
    /// This permit, which is checked again just before the eviction.
    Granted(Permit),
    /// A permit is needed and has not been granted.
    Missing,
}

/// The writes to perform, and the findings to report in the status.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// Writes, in order.
    pub steps: Vec<Step>,
    /// What blocks progress.
    pub blocker: Option<Blocker>,
    /// The override in effect.
    pub suspension: Option<Suspension>,
    /// The node's key report.
    pub key: KeyReading,
    /// Whether the pod matches the current spec. `None` if there is no pod.
    pub up_to_date: Option<bool>,
    /// The pod's desired revision, if it could be computed.
    pub revision: Option<String>,
    /// The eviction that would bring the pod to that revision, and its authorization.
    pub eviction: Option<(Write, Authorization)>,
    /// What has become of that eviction. The reconcile sets this before it reports.
    pub eviction_attempt: Attempt,
    /// The pod that replaces an outdated one. The outdated pod is evicted only if the API server would accept it.
    pub replacement: Option<Box<Pod>>,
    /// The repair that the eviction executes. `None` if the eviction is for a spec change.
    pub repair_to_execute: Option<Repair>,
    /// The images that have started on the volume, including the current pod's.
    pub images: Vec<UsedImage>,
    /// Why the pod keeps a newer image than the spec asks for.
    pub refused_image: Option<Reason>,
    /// The diagnosis and repair decision.
    pub healing: Healing,
    /// Hash of the network's genesis, if there is one.
    pub genesis_hash: Option<String>,
    /// True if the node is meant to validate and its key is not in the genesis.
    pub key_not_in_genesis: bool,
}

impl Plan {
    /// True if a step changes the pod whose observed version the eviction requires. Kubernetes would charge the
    /// disruption budget for two minutes before it rejects that eviction.
    pub fn outdates_eviction(&self) -> bool {
        let Some((Write::Evict { target, resource_version: Some(_), .. }, _)) = &self.eviction else { return false };
        self.steps.iter().any(|step| step.write.target() == target)
    }

    /// True if the plan has an irreversible step: removing a pod, creating a volume (it outlives its node), expanding a
    /// volume (it never shrinks), recording a repair, creating a pod that may repair its database, or starting a node
    /// again. The pod of that node may be missing because the node was deleted, which the cache does not show yet.
    pub fn needs_live_reads(&self, node: &BizraNode) -> bool {
        let known = node.status.as_ref().and_then(|status| status.repair.as_ref());
        let is_irreversible = |Step { write, .. }: &Step| {
            let changes_volume = write.creates("PersistentVolumeClaim") || write.grows_a_volume();
            let starts_again = write.creates("Pod") && has_reported_key(node);
            write.removes() || write.adopts() || changes_volume || starts_again
        };
        let evicts = self.eviction.as_ref().is_some_and(|(_, authorization)| *authorization != Authorization::Missing);
        let changes_repair = self.healing.repair.as_ref() != known;
        let may_execute_repair = known.is_some() && !self.steps.is_empty();
        self.steps.iter().any(is_irreversible) || evicts || changes_repair || may_execute_repair
    }
}

/// True if a pod of this node has reported its key.
fn has_reported_key(node: &BizraNode) -> bool {
    node.status.as_ref().is_some_and(|status| status.public_key.is_some())
}

/// Computes the plan.
pub fn plan(node: &BizraNode, observed: &Observed, default_image: &ImageSpec) -> Result<Plan, ReconcileError> {
    let mut planner = Planner {
        node,
        observed,
        name: node.name_any(),
        namespace: node.namespace().unwrap_or_default(),
        plan: Plan {
            steps: Vec::new(),
            blocker: None,
            suspension: None,
            key: KeyReading::Absent,
            up_to_date: None,
            revision: None,
            images: images::used(node, observed),
            refused_image: None,
            eviction: None,
            eviction_attempt: Attempt::NotMade,
            replacement: None,
            repair_to_execute: None,
            healing: Healing::unchanged(node),
            genesis_hash: observed.genesis.as_ref().and_then(genesis_file).map(genesis::hash),
            key_not_in_genesis: false,
        },
    };

    planner.run(default_image)?;
    if planted::is(Bug::PodFirst) {
        planner.plan.steps.sort_by_key(|step| step.write.target().kind() != "Pod");
    }
    planner.grow();
    planner.record_default_image();
    planner.await_policy();
    planner.pause();
    Ok(planner.plan)
}

fn genesis_file(config_map: &ConfigMap) -> Option<&str> {
    config_map.data.as_ref().and_then(|data| data.get(genesis::FILE)).map(String::as_str)
}

struct Planner<'a> {
    node: &'a BizraNode,
    observed: &'a Observed,
    name: String,
    namespace: String,
    plan: Plan,
}

impl Planner<'_> {
    fn run(&mut self, default_image: &ImageSpec) -> Result<(), ReconcileError> {
        let Some(chain_id) = self.chain_id() else {
            let network = &self.node.spec.network_ref.name;
            self.stall(Code::NetworkMissing, format!("Network {network} does not exist in this namespace; create it"));
            return Ok(());
        };

        if let Some(claim) = &self.observed.claim
            && let Some(pod) = &self.observed.pod
        {
            self.plan.key = key_report::read(pod, &claim.uid().unwrap_or_default(), &chain_id);
        }
        self.compare_key_with_genesis();

        if self.is_network_terminating() {
            self.wait(Code::NetworkTerminating, "the Network is being deleted");
            return Ok(());
        }
        if let Some(reason) = self.wrong_genesis() {
            self.plan.blocker = Some(Blocker::Stalled(reason));
            return Ok(());
        }
        if self.adopt() {
            return Ok(());
        }

        if let Some(successor) = self.observed.replaced_by.clone() {
            self.retire_replaced(&successor);
        } else {
            self.plan_workload(&chain_id, default_image)?;
        }

        // This is last, so that a rejected Service blocks nothing else.
        self.plan_service()
    }

    /// Plans the PVC, the configuration and the pod.
    fn plan_workload(&mut self, chain_id: &str, default_image: &ImageSpec) -> Result<(), ReconcileError> {
        let network = self.observed.network.as_ref();
        let secrets = pull_secrets::of_node(self.node, network, default_image, &self.observed.default_pull_secrets);
        let Some(volume_id) = self.plan_pvc(chain_id, &secrets)? else { return Ok(()) };
        let Some(config) = self.plan_config(&volume_id, &secrets)? else { return Ok(()) };

        if let Some(reason) = history::last_copy(self.node, self.observed)
            && let Some(pod) = &self.observed.pod
        {
            // The pod is never replaced, but it must learn of the new peer that is to copy its blocks.
            self.refresh_mounts(pod);
            // A repair that cannot proceed would keep the permit from other nodes.
            self.plan.healing.repair.take_if(|repair| repair.action == RepairAction::NewVolume);
            self.plan.blocker = Some(Blocker::Stalled(reason));
            return Ok(());
        }
        self.plan_pod(chain_id, &volume_id, &config, default_image, &secrets)
    }

    fn stall(&mut self, code: Code, message: impl Into<String>) {
        self.plan.blocker = Some(Blocker::Stalled(Reason::new(code, message)));
    }

    fn wait(&mut self, code: Code, message: impl Into<String>) {
        self.plan.blocker = Some(Blocker::Waiting(Reason::new(code, message)));
    }

    fn step(&mut self, write: Write, event: Option<Reason>) {
        self.plan.steps.push(Step { write, event });
    }

    /// Adopts the node's configuration and pod if they have lost their owner. Returns false if neither has.
    fn adopt(&mut self) -> bool {
        let mut identity = labels::of_node(&self.node.spec.network_ref.name, &self.name);
        let config = self.observed.config.as_ref().and_then(|config| adoption(config, self.node, &identity));
        identity.extend(self.node.labels().get_key_value(labels::POOL).map(|(key, pool)| (key.clone(), pool.clone())));
        let pod = self.observed.pod.as_ref().and_then(|pod| adoption(pod, self.node, &identity));
        for (write, event) in config.into_iter().chain(pod) {
            self.step(write, Some(event));
            self.plan.blocker = Some(Blocker::Waiting(adopting()));
        }
        self.plan.blocker.is_some()
    }

    /// The chain ID from the Network or, if that is missing, from the PVC. A node without a Network keeps running
    /// unchanged.
    fn chain_id(&self) -> Option<String> {
        let from_claim = || {
            let claim = self.observed.claim.as_ref()?;
            pod::label(&claim.metadata, labels::CHAIN_ID).map(str::to_owned)
        };
        self.observed.network.as_ref().map(|network| network.spec.chain_id.clone()).or_else(from_claim)
    }

    /// True if the Network is paused, and this node is one of its own validators or replaces one.
    fn is_paused_by_network(&self) -> bool {
        let Some(network) = &self.observed.network else { return false };
        let is_own = ownership(&self.node.metadata, network) == Ownership::Ours;
        let replaces_own = pod::annotation(&self.node.metadata, labels::REPLACES)
            .is_some_and(|original| names::validator_ordinal(&network.name_any(), original).is_some());
        network.spec.reconciliation == Reconciliation::Paused && (is_own || replaces_own)
    }

    /// If reconciliation is paused, discards the planned writes. The findings are still reported.
    fn pause(&mut self) {
        let source = match (self.node.spec.reconciliation, self.is_paused_by_network()) {
            (Reconciliation::Paused, _) => "spec.reconciliation".to_owned(),
            (Reconciliation::Active, true) => {
                format!("spec.reconciliation of Network {}", self.node.spec.network_ref.name)
            }
            (Reconciliation::Active, false) => return,
        };

        let waiting = self.plan.steps.len() + usize::from(self.plan.eviction.is_some());
        let message =
            format!("{source} is Paused: the operator makes no changes to this node; changes that wait: {waiting}");
        self.plan.suspension = Some(Suspension::Paused(Reason::new(Code::Paused, message)));
        self.plan.steps.clear();
        self.plan.eviction = None;
        self.plan.healing.repair = Healing::unchanged(self.node).repair;
    }

    fn hibernates(&self) -> bool {
        self.observed.network.as_ref().is_some_and(|network| network.spec.activity == Activity::Hibernated)
    }

    /// Deletes the pod for hibernation. The user requested this explicitly, so no permit is needed. The pod gets its
    /// normal grace period, and the volume is free only once the pod is deleted.
    fn hibernate(&mut self) {
        let network = &self.node.spec.network_ref.name;
        let reason = match &self.observed.pod {
            None => Reason::new(
                Code::Hibernated,
                format!("Network {network} is hibernated: the pod is deleted and the volume is kept"),
            ),
            Some(_) => {
                Reason::new(Code::Hibernating, format!("Network {network} is hibernating: the pod is terminating"))
            }
        };

        let has_reason = |status: &BizraNodeStatus| status.conditions.iter().any(|one| one.reason == reason.code);
        let is_reported = planted::is(Bug::HibernationTold) && self.node.status.as_ref().is_some_and(has_reason);
        let pod = self.observed.pod.as_ref().filter(|pod| pod.metadata.deletion_timestamp.is_none());
        if !is_reported && let Some(pod) = pod {
            let event = Reason::new(
                Code::PodHibernated,
                format!("deleting pod {}: Network {network} is hibernating", self.name),
            );
            self.step(Write::delete(pod), Some(event));
        }
        self.plan.suspension = Some(Suspension::Hibernated(reason));
    }

    /// Deletes the pod of a validator that was permanently replaced. Graceful termination may take until the host
    /// recovers. The `BizraNode` and its volume are kept.
    fn retire_replaced(&mut self, successor: &str) {
        let message = match &self.observed.pod {
            None => format!("{successor} has replaced this validator; the pod is deleted and the volume is kept"),
            Some(_) => format!(
                "{successor} has replaced this validator; the pod terminates when its host recovers, if not before"
            ),
        };
        let reason = Reason::new(Code::Replaced, message);
        if let Some(pod) = self.observed.pod.as_ref().filter(|pod| pod.metadata.deletion_timestamp.is_none()) {
            let event =
                Reason::new(Code::PodReplaced, format!("deleting pod {}: {successor} has replaced it", self.name));
            self.step(Write::delete(pod), Some(event));
        }
        self.plan.suspension = Some(Suspension::Replaced(reason));
    }

    fn is_network_terminating(&self) -> bool {
        self.observed.network.as_ref().is_some_and(|network| network.metadata.deletion_timestamp.is_some())
    }

    /// True if the node is one of the Network's own validators.
    fn is_of_network(&self) -> bool {
        role::is_of_network(self.node, self.observed.network.as_ref())
    }

    fn component(&self) -> Component {
        role::component(self.node, self.observed.network.as_ref())
    }

    /// The address at which the node queries account history. Validators do not serve history.
    fn history_address(&self) -> Option<String> {
        if self.component() != Component::FullNode {
            return None;
        }
        let network = self.observed.network.as_ref()?;
        projection::history_address(network, &network.name_any())
    }

    /// The buckets in the node's spec, unless it is or will be a validator.
    fn buckets(&self) -> Buckets<'_> {
        let validates = self.component() == Component::Validator || self.observed.voters.contains(&self.name);
        if validates { Buckets::default() } else { Buckets::of(&self.node.spec.template) }
    }

    /// Whether the node has voting power.
    fn has_power(&self) -> bool {
        quorum::has_power_now(self.node, self.observed.reported.status())
    }

    /// The genesis in this namespace must be the Network's own.
    fn wrong_genesis(&self) -> Option<Reason> {
        genesis_of(self.observed.network.as_ref()?, self.observed.genesis.as_ref()?).err()
    }

    fn compare_key_with_genesis(&mut self) {
        let KeyReading::Reported(report) = &self.plan.key else { return };
        let genesis = self.observed.genesis.as_ref().and_then(genesis_file);
        let Some(Ok(genesis)) = genesis.map(parse_genesis) else {
            return;
        };
        let in_genesis = genesis.validators.iter().find(|validator| validator.name == self.name);
        // If the validator has a known owner, a different key is handled by rotation. A key that was rotated in is as
        // valid as the genesis key.
        let fixed = in_genesis.filter(|validator| validator.owner.is_none() && !self.has_power());
        self.plan.key_not_in_genesis = fixed.is_some_and(|validator| validator.public_key != report.public_key);
    }

    /// Returns false and records a blocker if an object with this name exists and is not ours.
    fn may_own(&mut self, metadata: Option<&kube::api::ObjectMeta>, kind: &str, name: &str) -> bool {
        match metadata.map(|metadata| ownership(metadata, self.node)) {
            None | Some(Ownership::Ours) => true,
            Some(Ownership::Former) => {
                self.wait(
                    Code::FormerTerminating,
                    format!("waiting for {kind} {name} of the previous BizraNode to be deleted"),
                );
                false
            }
            Some(Ownership::Foreign) => {
                self.stall(Code::NameTaken, format!("{kind} {name} is not owned by this BizraNode; delete it"));
                false
            }
        }
    }

    /// Removes a pod that runs no node and never will, which needs no permit. Returns false for any other pod.
    fn remove_if_dead(&mut self, existing: &Pod, inherited_secrets: &[String]) -> bool {
        let phase = existing.status.as_ref().and_then(|status| status.phase.as_deref());
        let (write, cause) = if let Some(phase @ ("Failed" | "Succeeded")) = phase {
            // All its processes have exited. The volume is free once the pod is deleted.
            let why = existing.status.as_ref().and_then(|status| status.reason.clone()).unwrap_or_default();
            (Write::delete(existing), format!("has terminated ({phase} {why})"))
        } else if pull_secrets::is_stuck_without(existing, inherited_secrets) {
            (Write::evict_unchanged(existing), "cannot pull its image and lacks a new pull Secret".to_owned())
        } else {
            return false;
        };
        let event = Reason::new(Code::PodReplaced, format!("pod {} {cause}; recreating it", self.name));
        self.step(write, Some(event));
        true
    }

    /// Plans the creation, update or removal of the pod.
    fn plan_pod(
        &mut self,
        chain_id: &str,
        volume_id: &str,
        config: &str,
        default_image: &ImageSpec,
        inherited_secrets: &[String],
    ) -> Result<(), ReconcileError> {
        let observed = self.observed;
        let name = self.name.clone();
        if !self.may_own(observed.pod.as_ref().map(|pod| &pod.metadata), "Pod", &name) {
            return Ok(());
        }

        let settled = self.settled_default_image();
        let default_image = settled.as_ref().unwrap_or(default_image);
        let image = self.choose_image(default_image);
        let mut desired = pod::pod(self.node, &self.name, &self.pod_inputs(chain_id, volume_id, config, &image))?;
        pull_secrets::inherit(desired.spec.as_mut(), inherited_secrets);
        self.plan.revision = pod::annotation(&desired.metadata, labels::REVISION).map(str::to_owned);

        if self.hibernates() {
            self.hibernate();
            return Ok(());
        }

        // An interrupted `kubectl bizra recover` leaves its pod, which may still hold the volume.
        if let Some(survey) = &observed.survey_pod
            && survey.metadata.deletion_timestamp.is_none()
        {
            self.step(Write::delete(survey), None);
        }
        self.diagnose();

        match &observed.pod {
            None => self.create_pod(desired, &image, default_image),
            Some(existing) => self.update_pod(existing, desired, &image, inherited_secrets),
        }
    }

    /// The default image that the pod was created with. A node keeps it, so an operator upgrade restarts no pods.
    fn settled_default_image(&self) -> Option<ImageSpec> {
        let pod = self.observed.pod.as_ref()?;
        let reference = pod::annotation(&pod.metadata, labels::DEFAULT_IMAGE).or_else(|| pod::image(pod))?;
        Some(node_builder::parse_image(reference))
    }

    /// The image in the spec, or a newer one if that is too old for the node. Records the refusal in the plan.
    fn choose_image(&mut self, default_image: &ImageSpec) -> ImageSpec {
        let wanted = node_builder::complete_image(&self.node.spec.template.image, default_image);
        let Some((kept, refusal)) = images::substitute(self.node, &self.plan.images, &wanted) else { return wanted };
        self.plan.refused_image = Some(refusal);
        kept
    }

    fn pod_inputs<'a>(
        &'a self,
        chain_id: &'a str,
        volume_id: &'a str,
        config: &'a str,
        image: &'a ImageSpec,
    ) -> pod::Inputs<'a> {
        let network = self.observed.network.as_ref();
        pod::Inputs {
            namespace: &self.namespace,
            chain_id,
            volume_id,
            config,
            image,
            component: self.component(),
            history: self.history_address(),
            traces_ca: network.and_then(|network| network.spec.traces_ca.as_deref()),
            traces: network.and_then(|network| network.spec.traces_endpoint.as_deref()),
            restarts: network.map_or(&[], |network| &network.spec.restarts),
            buckets: self.buckets(),
            platform: self.observed.platform,
            repair: self.repair_for_new_pod(),
        }
    }

    /// Decides whether the node needs a repair, and stalls if the operator cannot carry it out.
    fn diagnose(&mut self) {
        self.plan.healing = heal::decide(self.node, self.observed);
        if self.plan.healing.next == Next::Exhausted
            && let Some(fault) = &self.plan.healing.fault
        {
            self.plan.blocker = Some(Blocker::Stalled(fault.clone()));
        }

        let awaits_new_keys = self.due_repair().is_some_and(|(repair, authorization)| {
            repair.cause == RepairCause::KeyRefused && authorization == Authorization::Missing
        });
        if awaits_new_keys && !self.quorum_is_safe() {
            self.stall_without_quorum("the node's keys are missing or refuse to sign");
        }
    }

    /// The repair to execute now, and its authorization.
    fn due_repair(&self) -> Option<(Repair, Authorization)> {
        if self.plan.healing.next != Next::Act {
            return None;
        }
        let repair = self.plan.healing.repair.as_ref()?;
        Some((repair.clone(), self.repair_authorization(repair)))
    }

    fn create_pod(&mut self, desired: Pod, image: &ImageSpec, default_image: &ImageSpec) -> Result<(), ReconcileError> {
        let mut desired = self.with_fewest_containers(desired);
        let annotations = desired.metadata.annotations.get_or_insert_default();
        annotations.insert(labels::DEFAULT_IMAGE.to_owned(), node_builder::image_reference(default_image));
        annotations.insert(labels::IMAGE.to_owned(), node_builder::image_reference(image));
        if let Some(documents) = self.documents() {
            annotations.insert(labels::DOCUMENTS.to_owned(), documents);
        }

        let message = format!("created pod {} with PVC {}", self.name, names::claim(&self.name));
        let event = has_reported_key(self.node).then(|| Reason::new(Code::PodCreated, message));
        self.step(Write::Create(Manifest::of(&desired)?), event);
        Ok(())
    }

    /// Updates the metadata of the existing pod, and plans its eviction if it is outdated or needs a repair.
    fn update_pod(
        &mut self,
        existing: &Pod,
        desired: Pod,
        image: &ImageSpec,
        inherited_secrets: &[String],
    ) -> Result<(), ReconcileError> {
        let is_current = pod::annotation(&existing.metadata, labels::REVISION)
            == pod::annotation(&desired.metadata, labels::REVISION);
        self.plan.up_to_date = Some(is_current);
        if existing.metadata.deletion_timestamp.is_some() || self.remove_if_dead(existing, inherited_secrets) {
            return Ok(());
        }
        self.plan.replacement = (!is_current).then(|| Box::new(self.with_fewest_containers(desired)));

        self.refresh_mounts(existing);
        let reference = node_builder::image_reference(image);
        if is_current && pod::image(existing) != Some(&reference) {
            // A webhook has rewritten the image of a pod that predates the annotation.
            let patch = json!({"metadata": {"annotations": {labels::IMAGE: reference}}});
            self.step(Write::merge_pod(existing, patch), None);
        }
        self.count_in_budget(existing);

        let due = self.due_repair();
        let is_repair_authorized =
            due.as_ref().is_some_and(|(_, authorization)| *authorization != Authorization::Missing);
        if !is_current && !is_repair_authorized {
            self.plan.eviction = Some(self.eviction_for_update(existing)?);
        } else if let Some((repair, authorization)) = due {
            self.plan.eviction = Some((Write::evict(existing), authorization));
            self.plan.repair_to_execute = Some(repair);
        }
        Ok(())
    }

    fn eviction_for_update(&self, existing: &Pod) -> Result<(Write, Authorization), ReconcileError> {
        if planted::is(Bug::PermitIgnored) {
            return Ok((Write::delete(existing), Authorization::NotNeeded));
        }

        let authorization = self.authorization(existing)?;
        // "Not voting" is true only of the observed pod. Unlike with a permit, no live check follows, so require that
        // the pod is unchanged.
        let write = if authorization == Authorization::NotNeeded {
            Write::evict_unchanged(existing)
        } else {
            Write::evict(existing)
        };
        Ok((write, authorization))
    }

    /// Omits the init container that waits for the genesis, if the node is a full node that can wait by itself.
    fn with_fewest_containers(&self, mut pod: Pod) -> Pod {
        if self.component() == Component::FullNode
            && let Some(Ok(genesis)) = self.observed.genesis.as_ref().and_then(genesis_file).map(parse_genesis)
            && genesis.parameters.protocol_version >= startup::WAITING_PROTOCOL_VERSION
        {
            startup::remove_genesis_container(&mut pod);
        }
        pod
    }

    fn quorum_is_safe(&self) -> bool {
        self.observed.network.as_ref().is_some_and(quorum::is_presumed_safe)
    }

    /// Stalls because so many validators have lost their keys that no key rotation can be finalized.
    fn stall_without_quorum(&mut self, what: &str) {
        let message = format!(
            "{what}, and no quorum is in sync to finalize a key rotation; restore the other validators or, if their keys are also lost, see the runbook mass-loss (`bizra-node recover`)"
        );
        self.stall(Code::QuorumLost, message);
    }

    /// The Network's permit for this repair, if it has been granted.
    fn permit_to_repair(&self, repair: &Repair) -> Option<Permit> {
        let permit = self.observed.network.as_ref()?.status.as_ref()?.permit.clone()?;
        let fits =
            permit.purpose == purpose_of(repair.action) && permit.node == self.name && permit.pod_uid == repair.pod_uid;
        fits.then_some(permit)
    }

    /// The authorization to evict the pod for a repair. A node that may vote needs a permit even when it is not
    /// running, because its database may be needed.
    fn repair_authorization(&self, repair: &Repair) -> Authorization {
        if self.observed.network.is_none() {
            return Authorization::Missing;
        }
        if self.observed.is_full_node(self.node) {
            return Authorization::NotNeeded;
        }
        let permit = self.permit_to_repair(repair).filter(|permit| self.observed.now < permit.expires_at.0);
        permit.map_or(Authorization::Missing, Authorization::Granted)
    }

    /// The repair for a new pod to execute. It was decided while the previous pod existed and needs the same
    /// authorization.
    fn repair_for_new_pod(&self) -> Option<pod::PodRepair<'_>> {
        if self.observed.pod.is_some() {
            return None;
        }
        let repair = self.node.status.as_ref()?.repair.as_ref()?;
        if !self.observed.is_full_node(self.node) {
            self.permit_to_repair(repair)?;
        }

        let database = match (repair.action, repair.cause) {
            (RepairAction::Restart | RepairAction::NewVolume | RepairAction::NewKeys, _) => pod::DatabaseAction::Keep,
            // Later attempts reset unconditionally: the first may have failed because the corruption marker could not
            // be written.
            (RepairAction::Resync, RepairCause::DatabaseCorrupt) if repair.attempt <= 1 => {
                pod::DatabaseAction::ResetIfCorrupt
            }
            (RepairAction::Resync, _) => pod::DatabaseAction::Reset,
        };

        let replaces_keys = repair.action == RepairAction::NewKeys;
        // The resync may have been decided before the node became an archive.
        let database = if self.node.spec.template.archive { pod::DatabaseAction::Keep } else { database };
        let keeps_history = history::keeps_old_database(self.node, self.observed);
        Some(pod::PodRepair { replaces: &repair.pod_uid, database, keeps_history, replaces_keys })
    }

    /// The authorization to evict the pod for a spec change.
    fn authorization(&self, existing: &Pod) -> Result<Authorization, ReconcileError> {
        // Without the Network, nothing checks that a quorum remains.
        let Some(network) = &self.observed.network else { return Ok(Authorization::Missing) };
        if quorum::voting_state(self.node, Some(existing), Some(&self.observed.reported)) == VotingState::NotVoting {
            return Ok(Authorization::NotNeeded);
        }

        let assigned = revision::of_template(&self.node.spec.template)?;
        let permit = network.status.as_ref().and_then(|status| status.permit.clone());
        let usable = permit.filter(|permit| {
            permit.purpose == PermitPurpose::Change
                && permit.node == self.name
                && Some(&permit.pod_uid) == existing.uid().as_ref()
                && permit.revision == assigned
                && self.observed.now < permit.expires_at.0
        });
        Ok(usable.map_or(Authorization::Missing, Authorization::Granted))
    }

    /// Updates the component label by which the disruption budget selects validators. The pod of a node that became a
    /// validator later was created with the full node label.
    fn count_in_budget(&mut self, existing: &Pod) {
        let component = if self.has_power() { Component::Validator } else { self.component() };
        // Keep the label until the node has reported its power.
        let is_known = self.node.status.as_ref().is_some_and(|status| status.power.is_some());
        if is_known && pod::label(&existing.metadata, labels::COMPONENT) != Some(component.label()) {
            let patch = json!({"metadata": {"labels": {labels::COMPONENT: component.label()}}});
            self.step(Write::merge_pod(existing, patch), None);
        }
    }
}

/// The permit purpose that this repair action requires.
pub fn purpose_of(action: RepairAction) -> PermitPurpose {
    match action {
        RepairAction::Restart => PermitPurpose::Restart,
        RepairAction::Resync => PermitPurpose::Resync,
        RepairAction::NewVolume | RepairAction::NewKeys => PermitPurpose::NewKeys,
    }
}

#[cfg(test)]
#[path = "plan_tests.rs"]
mod tests;
