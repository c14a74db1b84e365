//! Calls the production functions with real objects built from the compact state of [`super::world`], and converts the
//! results back. The functions are pure, so their results are memoized.

use std::{
    collections::{BTreeMap, HashMap},
    hash::Hash,
    sync::Mutex,
};

use bizra_proto::v1::{NodeStatus, SigningState, SyncState};
use k8s_openapi::{
    api::{
        core::v1::{ConfigMap, PersistentVolumeClaim, Pod},
        policy::v1::PodDisruptionBudget,
    },
    apimachinery::pkg::{apis::meta::v1::Time, util::intstr::IntOrString},
    jiff::{SignedDuration, Timestamp},
};
use kube::ResourceExt as _;
use serde_json::json;

use super::world::{
    Age, Failed, Granted, Image, Liveness, NODES, NetworkObject, NodeObject, NodeReport, PodObject, PodRef,
    RolloutStatus, Soaking,
};
use crate::{
    api::{
        BizraNode, BizraNodeStatus, FailedRevision, Network, NetworkStatus, Permit, RolloutRecord, SoakStatus,
        condition,
    },
    controllers::{
        bizra_node::{
            self,
            act::{check_quorum, is_held},
            plan::Authorization,
        },
        fixtures,
        network::{self, plan::Step},
    },
    domain::conditions::{ConditionStatus, Conditions, Reason, find, is_true},
    planted::{self, Bug},
    probe::ReportedStatus,
    resources::{labels, names, pod, revision},
    runtime::{Manifest, Write},
};

/// Nodes as stored by the API server.
pub(super) type Nodes = [Option<NodeObject>; NODES];
/// Pods as stored by the API server, with the state of their nodes.
pub(super) type Pods = [Option<PodObject>; NODES];

/// A safeguard for the quorum. Each can be disabled to verify that the check detects its absence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Guard {
    /// A node that does not respond counts as out of sync.
    SilenceIsUnknown,
    /// The permit is reread before it is used.
    ReadBack,
    /// Every node is polled again before a permit is used.
    Repoll,
    /// The disruption budget.
    Budget,
    /// A status write requires the resource version that it was computed from.
    CompareAndSwap,
    /// An eviction without a permit requires that the pod is unchanged.
    Version,
}

/// The writes of a Network reconcile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct NetworkPlan {
    pub templates: Vec<(usize, Image)>,
    pub rollout: RolloutStatus,
    /// Reason of the condition `Stalled`, if it is true.
    pub stalled: Option<String>,
}

/// The eviction in a node's plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PlannedEviction {
    NotNeeded { bound: bool },
    Granted(Granted),
}

/// The writes of a node reconcile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct NodePlan {
    pub create: Option<Image>,
    pub eviction: Option<PlannedEviction>,
    pub report: NodeReport,
}

/// The production operator logic.
pub(super) struct Production {
    /// Power of each validator on the chain.
    pub powers: [u64; NODES],
    /// Number of validators, from the first, that a replacement serves. It copies their template at once.
    replaced: usize,
    without: Vec<Guard>,
    bug: Option<Bug>,
    genesis: ConfigMap,
    claims: Vec<PersistentVolumeClaim>,
    nodes: BTreeMap<(usize, Image), BizraNode>,
    pods: BTreeMap<(usize, Image), Pod>,
    revisions: BTreeMap<Image, String>,
    /// The disruption budget's `minAvailable`.
    pub min_available: usize,
    network_plans: Memoized<(NetworkObject, Nodes, Pods), NetworkPlan>,
    node_plans: Memoized<(usize, bool, NodeObject, NetworkObject, Option<PodObject>), NodePlan>,
    verdicts: Memoized<(Granted, Nodes, Pods), bool>,
}

/// Memoized results, by input.
pub(super) struct Memoized<K, V>(Mutex<HashMap<K, V>>);

impl<K: Eq + Hash, V: Clone> Memoized<K, V> {
    pub(super) fn new() -> Self {
        Self(Mutex::default())
    }

    pub(super) fn get_or_compute(&self, input: K, compute: impl FnOnce(&K) -> V) -> V {
        if let Some(known) = self.0.lock().unwrap().get(&input) {
            return known.clone();
        }
        let output = compute(&input);
        self.0.lock().unwrap().insert(input, output.clone());
        output
    }

    fn len(&self) -> usize {
        self.0.lock().unwrap().len()
    }
}

/// The pods as last seen by the poller and the API server.
pub(super) fn polled(pods: &Pods) -> Pods {
    let seen = |pod: PodObject| match pod.liveness {
        Liveness::Down => pod,
        Liveness::Behind | Liveness::InSync if pod.seems_in_sync => PodObject { liveness: Liveness::InSync, ..pod },
        Liveness::Behind | Liveness::InSync => PodObject { liveness: Liveness::Behind, ..pod },
    };
    pods.map(|pod| pod.map(seen))
}

/// The pods as a fresh poll would see them.
pub(super) fn asked(pods: &Pods) -> Pods {
    pods.map(|pod| pod.map(|pod| PodObject { seems_in_sync: pod.liveness == Liveness::InSync, ..pod }))
}

fn tag(image: Image) -> String {
    format!("{image:?}").to_lowercase()
}

fn image(reference: &str) -> Image {
    Image::ALL.into_iter().find(|image| reference.ends_with(&format!(":{}", tag(*image)))).unwrap()
}

fn ordinal(name: &str) -> usize {
    (0..NODES).find(|ordinal| names::validator("demo", *ordinal as i32) == name.trim_end_matches("-r1")).unwrap()
}

/// The UID of a node's `BizraNode`: the current one, or any previous one.
fn node_uid(node: usize, ours: bool) -> String {
    format!("{}-{node}", if ours { "node" } else { "former-node" })
}

fn pod_uid(node: usize, pod: PodRef) -> String {
    match pod {
        PodRef::NoPod => String::new(),
        PodRef::Present => format!("pod-{node}"),
        PodRef::Former => format!("former-pod-{node}"),
    }
}

fn pod_ref(node: usize, uid: &str) -> PodRef {
    [PodRef::NoPod, PodRef::Present].into_iter().find(|pod| pod_uid(node, *pod) == uid).unwrap_or(PodRef::Former)
}

/// A time that precedes every deadline and soak.
fn long_ago() -> Timestamp {
    fixtures::now() - SignedDuration::from_hours(1)
}

impl Production {
    /// Uses these voting powers on the chain (the genesis powers are equal), disables these safeguards and injects this
    /// bug.
    pub(super) fn new(powers: [u64; NODES], replaced: usize, without: &[Guard], bug: Option<Bug>) -> Self {
        let reports: Vec<_> = (1..=NODES as u8).map(|seed| fixtures::report(seed, "demo-1", None)).collect();
        let mut shipped = Self {
            powers,
            replaced,
            without: without.to_vec(),
            bug,
            genesis: fixtures::genesis_map(&reports),
            claims: (0..NODES as i32).map(fixtures::claim_of).collect(),
            nodes: BTreeMap::new(),
            pods: BTreeMap::new(),
            revisions: BTreeMap::new(),
            min_available: 0,
            network_plans: Memoized::new(),
            node_plans: Memoized::new(),
            verdicts: Memoized::new(),
        };
        for image in Image::ALL {
            shipped.prepare(image);
        }
        shipped
    }

    /// Builds the objects for an image with the production planners.
    fn prepare(&mut self, image: Image) {
        let network = self.network(&NetworkObject { spec: image, has_soak: false, rollout: RolloutStatus::default() });
        let observed = self.observed(&[None; NODES], &[None; NODES]);
        let plan = network::plan::plan(&network, &observed, &fixtures::default_image()).unwrap();
        for step in plan.steps {
            let Step::Write { write, .. } = step else { continue };
            let Write::Apply(Manifest { target, .. }) = write.as_ref() else { continue };
            match target.kind() {
                "BizraNode" => {
                    let node: BizraNode = fixtures::written(&write);
                    self.revisions.insert(image, revision::of_template(&node.spec.template).unwrap());
                    self.nodes.insert((ordinal(&node.name_any()), image), node);
                }
                "PodDisruptionBudget" => {
                    let budget: PodDisruptionBudget = fixtures::written(&write);
                    let Some(IntOrString::Int(least)) = budget.spec.unwrap().min_available else {
                        panic!("no integer")
                    };
                    self.min_available = usize::try_from(least).unwrap();
                }
                _ => {}
            }
        }
        for node in 0..NODES {
            let object = self.node(node, true, &NodeObject { image, report: NodeReport::Nothing });
            let observed = self.observed_by_node(node, &network, None);
            let plan = bizra_node::plan::plan(&object, &observed, &fixtures::default_image()).unwrap();
            let creates_pod = |write: &&Write| write.creates("Pod");
            let create = plan.steps.iter().map(|step| &step.write).find(creates_pod).unwrap();
            self.pods.insert((node, image), fixtures::written(create));
        }
    }

    /// The name of the node that serves a validator.
    fn name(&self, node: usize) -> String {
        let original = names::validator("demo", node as i32);
        if node < self.replaced { names::replacement(&original, 1) } else { original }
    }

    /// The node that a replacement has taken over from.
    fn original(&self, node: usize, image: Image) -> BizraNode {
        let mut conditions = Conditions::new(&[], 1, fixtures::now());
        conditions.set(
            condition::REPLACED,
            ConditionStatus::True,
            &Reason::new(crate::api::Code::Replaced, "in the model"),
        );
        let status = BizraNodeStatus { conditions: conditions.finish(), ..BizraNodeStatus::default() };
        BizraNode { status: Some(status), ..self.nodes[&(node, image)].clone() }
    }

    pub(super) fn has(&self, guard: Guard) -> bool {
        !self.without.contains(&guard)
    }

    /// Number of distinct calls to the production functions.
    pub(super) fn distinct_calls(&self) -> usize {
        self.network_plans.len() + self.node_plans.len() + self.verdicts.len()
    }

    /// True if more than two thirds of the power is actually voting, not counting `excluded`.
    pub(super) fn quorum_votes(&self, pods: &Pods, excluded: Option<usize>) -> bool {
        let voting = (0..NODES).filter(|node| Some(*node) != excluded && pods[*node].is_some_and(PodObject::votes));
        voting.map(|node| self.powers[node]).sum::<u64>() * 3 > self.powers.iter().sum::<u64>() * 2
    }

    /// True if the running nodes hold more than two thirds of the power. A node cannot sync otherwise.
    pub(super) fn quorum_runs(&self, pods: &Pods) -> bool {
        let running = (0..NODES).filter(|node| pods[*node].is_some_and(|pod| pod.liveness != Liveness::Down));
        running.map(|node| self.powers[node]).sum::<u64>() * 3 > self.powers.iter().sum::<u64>() * 2
    }

    /// True if the disruption budget allows evicting this pod. The budget counts and protects only ready pods.
    pub(super) fn budget_allows(&self, pods: &Pods, node: usize) -> bool {
        let ready = pods.iter().flatten().filter(|pod| pod.is_ready()).count();
        let is_protected = pods[node].is_some_and(PodObject::is_ready);
        !self.has(Guard::Budget) || !is_protected || ready > self.min_available
    }

    /// `network::plan` and `network::report`.
    pub(super) fn plan_network(&self, seen: &NetworkObject, nodes: &Nodes, pods: &Pods) -> NetworkPlan {
        self.network_plans.get_or_compute((*seen, *nodes, polled(pods)), |(seen, nodes, pods)| {
            let network = self.network(seen);
            let observed = self.observed(nodes, pods);
            let plan = planted::with(self.bug, || network::plan::plan(&network, &observed, &fixtures::default_image()));
            let plan = plan.unwrap();
            let mut templates = Vec::new();
            for step in &plan.steps {
                let Step::Write { write, .. } = step else { continue };
                match write.as_ref() {
                    Write::Apply(manifest) if manifest.target.kind() == "BizraNode" => {
                        let node: BizraNode = fixtures::written(write);
                        let image = self.image_of(&revision::of_template(&node.spec.template).unwrap());
                        templates.push((ordinal(manifest.target.name()), image));
                    }
                    // Services and similar objects do not affect the model.
                    Write::Apply(manifest) if manifest.target.kind() != "Pod" => {}
                    other => panic!("not modeled: {}", other.describe()),
                }
            }
            let status = network::report::status(&network, &observed, &plan, None);
            let stalled = find(&status.conditions, condition::STALLED).filter(|stalled| stalled.status == "True");
            let rollout = RolloutStatus {
                good: status.rollout.good_revision.as_deref().map(|revision| self.image_of(revision)),
                permit: status.permit.as_ref().map(|permit| self.granted(permit)),
                failed: status.rollout.failed_revision.as_ref().map(|failed| Failed {
                    revision: self.image_of(&failed.revision),
                    node: ordinal(&failed.node),
                    back_to: failed.rolled_back_to.as_deref().map(|revision| self.image_of(revision)),
                }),
                soaks: self.soaks(&status.rollout.soaks),
            };
            NetworkPlan { templates, rollout, stalled: stalled.map(|stalled| stalled.reason.clone()) }
        })
    }

    /// `bizra_node::plan` and `bizra_node::report`. `ours` is true if `object` is the current `BizraNode`.
    pub(super) fn plan_node(
        &self,
        node: usize,
        ours: bool,
        object: &NodeObject,
        seen: &NetworkObject,
        pods: &Pods,
    ) -> NodePlan {
        let input = (node, ours, *object, *seen, polled(pods)[node]);
        self.node_plans.get_or_compute(input, |(node, ours, object, seen, pod)| {
            let network = self.network(seen);
            let live = self.node(*node, *ours, object);
            let observed = self.observed_by_node(*node, &network, pod.as_ref());
            let plan = bizra_node::plan::plan(&live, &observed, &fixtures::default_image()).unwrap();
            let mut create = None;
            for step in &plan.steps {
                match &step.write {
                    Write::Create(manifest) if manifest.target.kind() == "Pod" => {
                        let created: Pod = fixtures::written(&step.write);
                        create = Some(image(pod::image(&created).unwrap()));
                    }
                    // The configuration, and metadata patches to the PVC and the pod.
                    Write::Create(manifest) if manifest.target.kind() == "ConfigMap" => {}
                    Write::Apply(_) | Write::Status(_) | Write::Merge { .. } => {}
                    other => panic!("not modeled: {}", other.describe()),
                }
            }
            let eviction = plan.eviction.as_ref().and_then(|(write, authorization)| {
                let Write::Evict { resource_version, .. } = write else { panic!("not modeled: {}", write.describe()) };
                match authorization {
                    Authorization::Missing => None,
                    Authorization::NotNeeded => {
                        Some(PlannedEviction::NotNeeded { bound: self.bound(resource_version.as_ref()) })
                    }
                    Authorization::Granted(permit) => Some(PlannedEviction::Granted(self.granted(permit))),
                }
            });
            let status = bizra_node::report::status(&live, &observed, &plan, None);
            let created = self.pods[&(*node, object.image)].annotations().get(labels::REVISION);
            assert!(
                status.revision.is_none() || status.revision.as_ref() == created,
                "a pod depends on more than its image"
            );
            let report = NodeReport::Current {
                revision: status.revision.is_some(),
                ready: is_true(&status.conditions, condition::READY),
            };
            NodePlan { create, eviction, report }
        })
    }

    /// `bizra_node::act::is_held`.
    pub(super) fn is_held(&self, live: &NetworkObject, permit: &Granted) -> bool {
        is_held(&self.network(live), &self.permit(permit), fixtures::now())
    }

    /// `bizra_node::act::check_quorum`.
    pub(super) fn may_stop(&self, live: &NetworkObject, permit: &Granted, nodes: &Nodes, pods: &Pods) -> bool {
        self.verdicts.get_or_compute((*permit, *nodes, asked(pods)), |(permit, nodes, pods)| {
            let observed = self.observed(nodes, pods);
            check_quorum(
                &self.network(live),
                &self.permit(permit),
                observed.genesis.as_ref(),
                &observed.nodes,
                &observed.pods,
                &observed.statuses,
            )
            .is_ok()
        })
    }

    /// Whether an eviction requires that its pod is unchanged.
    fn bound(&self, resource_version: Option<&String>) -> bool {
        resource_version.is_some() && self.has(Guard::Version)
    }

    fn image_of(&self, revision: &str) -> Image {
        *self.revisions.iter().find(|(_, known)| known.as_str() == revision).unwrap().0
    }

    fn network(&self, seen: &NetworkObject) -> Network {
        let mut network = fixtures::network("demo-1");
        network.spec.template.image.tag = Some(tag(seen.spec));
        if !seen.has_soak {
            network.spec.update_soak_seconds = 0;
        }
        let RolloutStatus { good, permit, failed, soaks } = seen.rollout;
        let rollout = RolloutRecord {
            good_revision: good.map(|good| self.revisions[&good].clone()),
            good_template: good.map(|good| serde_json::to_string(&self.nodes[&(0, good)].spec.template).unwrap()),
            failed_revision: failed.map(|failed| FailedRevision {
                revision: self.revisions[&failed.revision].clone(),
                node: self.name(failed.node),
                message: String::new(),
                rolled_back_to: failed.back_to.map(|image| self.revisions[&image].clone()),
            }),
            soaks: (0..NODES).filter_map(|node| Some(self.soak(node, soaks[node]?))).collect(),
        };
        let permit = permit.as_ref().map(|permit| self.permit(permit));
        network.status = Some(NetworkStatus { rollout, permit, ..NetworkStatus::default() });
        network
    }

    fn soak(&self, node: usize, Soaking { revision, pod, restarts }: Soaking) -> SoakStatus {
        SoakStatus {
            node: self.name(node),
            revision: self.revisions[&revision].clone(),
            pod_uid: pod_uid(node, pod),
            restarts: restarts.into(),
            // No plan reads this back.
            ends_at: None,
        }
    }

    fn soaks(&self, recorded: &[SoakStatus]) -> [Option<Soaking>; NODES] {
        let mut soaks = [None; NODES];
        for soak in recorded {
            let node = ordinal(&soak.node);
            let revision = self.image_of(&soak.revision);
            let restarts = u8::try_from(soak.restarts).unwrap();
            soaks[node] = Some(Soaking { revision, pod: pod_ref(node, &soak.pod_uid), restarts });
        }
        soaks
    }

    fn permit(&self, granted: &Granted) -> Permit {
        let (expires_in, deadline_in) = times(granted.age);
        let after = |seconds| Time(fixtures::now() + SignedDuration::from_secs(seconds));
        serde_json::from_value(json!({
            "node": self.name(granted.node),
            "podUid": pod_uid(granted.node, granted.pod),
            "revision": self.revisions[&granted.revision],
            "expiresAt": after(expires_in),
            "deadlineAt": after(deadline_in),
        }))
        .unwrap()
    }

    fn granted(&self, permit: &Permit) -> Granted {
        let node = ordinal(&permit.node);
        let seconds = |time: Timestamp| time.as_second() - fixtures::now().as_second();
        let remaining = (seconds(permit.expires_at.0), seconds(permit.deadline_at.0));
        let age = [Age::Fresh, Age::Expired, Age::Overdue].into_iter().find(|age| times(*age) == remaining);
        let pod = pod_ref(node, &permit.pod_uid);
        Granted { node, pod, revision: self.image_of(&permit.revision), age: age.unwrap() }
    }

    fn node(&self, node: usize, ours: bool, object: &NodeObject) -> BizraNode {
        let mut live = self.nodes[&(node, object.image)].clone();
        if node < self.replaced {
            let original = live.metadata.name.replace(self.name(node)).unwrap();
            live.annotations_mut().insert(labels::REPLACES.to_owned(), original);
            live.metadata.owner_references = None;
        }
        let generation = if object.report == NodeReport::Outdated { 2 } else { 1 };
        live.metadata.uid = Some(node_uid(node, ours));
        live.metadata.resource_version = Some("1".to_owned());
        live.metadata.generation = Some(generation);
        let (revision, ready) = match object.report {
            NodeReport::Nothing => return live,
            NodeReport::Outdated => (true, false),
            NodeReport::Current { revision, ready } => (revision, ready),
        };
        // The start of the container decides whether a soak has passed.
        let mut conditions = Conditions::new(&[], generation, long_ago());
        conditions.set(
            condition::READY,
            ConditionStatus::from(ready),
            &Reason::new(crate::api::Code::of("Modelled"), "in the model"),
        );
        let created = self.pods[&(node, object.image)].annotations().get(labels::REVISION);
        live.status = Some(BizraNodeStatus {
            observed_generation: 1,
            conditions: conditions.finish(),
            power: Some(self.powers[node].to_string()),
            revision: created.filter(|_| revision).cloned(),
            ..BizraNodeStatus::default()
        });
        live
    }

    fn pod(&self, node: usize, object: &PodObject) -> Pod {
        let mut live = self.pods[&(node, object.image)].clone();
        live.metadata.uid = Some(format!("pod-{node}"));
        live.metadata.resource_version = Some("1".to_owned());
        for owner in live.metadata.owner_references.iter_mut().flatten() {
            owner.uid = node_uid(node, object.ours);
        }
        // A pod that is not running may have been waiting for any length of time.
        live.metadata.creation_timestamp = Some(Time(long_ago()));
        if object.terminating {
            live.metadata.deletion_timestamp = Some(Time(fixtures::now()));
        }
        let mut status = match object.liveness {
            Liveness::Down => {
                let reason = if object.fails { "CrashLoopBackOff" } else { "ContainerCreating" };
                let waiting = json!({"waiting": {"reason": reason}});
                json!({"phase": "Pending", "containerStatuses": [fixtures::container(pod::NODE_CONTAINER, &waiting)]})
            }
            Liveness::Behind | Liveness::InSync => {
                let started = if object.has_soaked { long_ago() } else { fixtures::now() };
                let running = json!({"running": {"startedAt": started}});
                let done = json!({"terminated": {"exitCode": 0}});
                json!({
                    "phase": "Running",
                    "conditions": [{"type": "Ready", "status": if object.seems_in_sync { "True" } else { "False" }}],
                    "initContainerStatuses": [
                        fixtures::container(pod::KEY_CONTAINER, &done),
                        fixtures::container(pod::GENESIS_CONTAINER, &done),
                    ],
                    "containerStatuses": [fixtures::container(pod::NODE_CONTAINER, &running)],
                })
            }
        };
        status["containerStatuses"][0]["restartCount"] = json!(object.restarts);
        live.status = Some(serde_json::from_value(status).unwrap());
        live
    }

    fn reported(&self, node: usize, liveness: Liveness) -> ReportedStatus {
        if liveness == Liveness::Down || (liveness == Liveness::Behind && self.has(Guard::SilenceIsUnknown)) {
            return ReportedStatus::Unknown("no response".to_owned());
        }
        ReportedStatus::Status(Box::new(NodeStatus {
            sync_state: SyncState::InSync.into(),
            signing_state: SigningState::Allowed.into(),
            power: self.powers[node],
            total_power: self.powers.iter().sum(),
            genesis_hash: self.genesis.annotations()[labels::GENESIS_HASH].clone(),
            ..NodeStatus::default()
        }))
    }

    fn observed(&self, nodes: &Nodes, pods: &Pods) -> network::observe::Observed {
        let mut observed = fixtures::network_observed();
        observed.genesis = Some(self.genesis.clone());
        observed.claims.clone_from(&self.claims);
        for ordinal in 0..NODES {
            observed.nodes.extend(nodes[ordinal].as_ref().map(|object| self.node(ordinal, true, object)));
            let replaced = nodes[ordinal].filter(|_| ordinal < self.replaced);
            observed.nodes.extend(replaced.map(|object| self.original(ordinal, object.image)));
            if let Some(object) = &pods[ordinal] {
                let pod = self.pod(ordinal, object);
                observed.statuses.insert(pod.name_any(), self.reported(ordinal, object.liveness));
                observed.pods.push(pod);
            }
        }
        observed
    }

    fn observed_by_node(
        &self,
        node: usize,
        network: &Network,
        pod: Option<&PodObject>,
    ) -> bizra_node::observe::Observed {
        let mut observed = fixtures::node_observed();
        observed.network = Some(network.clone());
        let mut claim = self.claims[node].clone();
        claim.labels_mut().insert(labels::NODE.to_owned(), self.name(node));
        observed.claim = Some(claim);
        observed.genesis = Some(self.genesis.clone());
        observed.pod = pod.map(|object| self.pod(node, object));
        observed.reported = self.reported(node, pod.map_or(Liveness::Down, |object| object.liveness));
        observed
    }
}

/// Seconds until expiry and until the deadline for a permit of this age, as the production code grants it.
fn times(age: Age) -> (i64, i64) {
    let wait = i64::from(fixtures::network("demo-1").spec.update_deadline_seconds);
    match age {
        Age::Fresh => (network::roll::PERMIT_SECONDS, network::roll::PERMIT_SECONDS + wait),
        Age::Expired => (0, wait),
        Age::Overdue => (-wait, 0),
    }
}
