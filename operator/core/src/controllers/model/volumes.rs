//! Model checks the life of one validator across its volumes: hosts are lost and return, keys are rotated, and the
//! Network is applied again or restored from a backup at any moment. The other three validators stay ready.
//!
//! Production code makes the decisions: `validator::plan`, and `network::plan` for the
//! disruption budget and adoption. The chain, the kubelets and the node controller are modeled. A node starts only after
//! a Network reconcile has seen it, because that reconcile issues its certificate.

use bizra_proto::{ceremony::decode_hex, v1};
use k8s_openapi::{
    api::{
        core::v1::{ConfigMap, PersistentVolumeClaim, Pod},
        policy::v1::PodDisruptionBudget,
    },
    apimachinery::pkg::util::intstr::IntOrString,
    jiff::SignedDuration,
};
use kube::ResourceExt as _;
use serde_json::{Value, json};
use stateright::{Checker as _, HasDiscoveries, Model, Property};

use super::shipped::Memoized;
use crate::{
    api::{BizraNode, Network, Validator},
    chain::{self, Chain},
    controllers::{
        fixtures, network,
        validator::{
            self,
            plan::{FINALIZER, Step},
            replacement::{self, RelatedResources},
            saga::Operation,
            volumes::Role,
        },
    },
    ledger::{Ledger, LedgerError, OwnerView},
    planted::{self, Bug},
    probe::ReportedStatus,
    resources::{labels, names},
    runtime::{Write, named},
};

/// The original node and its replacements. Each has its own volume and key.
const NAMES: [&str; 4] = ["demo-v0", "demo-v0-r1", "demo-v0-r2", "demo-v0-r3"];
/// Number of rounds after which a state that still changes is considered not to converge.
const ROUNDS_MAX: usize = 40;

const BUDGET: &str = "the budget allows an eviction only while the validator's key votes";
const NO_RETURN: &str = "the validator never rotates to a retired key";
const RECOVERS: &str = "once faults stop, the registered key votes and every node has an owner";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Object {
    #[default]
    Absent,
    Owned,
    Orphan,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
enum Phase {
    #[default]
    Uncertified,
    Certified,
    Ready,
    /// Its host is unreachable.
    Lost,
    Replaced,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Node {
    object: Object,
    phase: Phase,
    has_volume: bool,
    role: Option<Role>,
}

/// `status.node` and `status.replacement`.
type Assignment = (Option<usize>, Option<usize>);

/// Nodes and keys are indexes into [`NAMES`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct State {
    nodes: [Node; NAMES.len()],
    status: Assignment,
    registered: usize,
    /// The key in the latest computed set, and the one that votes.
    next: usize,
    voting: usize,
    retired: [bool; NAMES.len()],
    /// The chain is halted until the voting key runs, because another validator was replaced too.
    is_halted: bool,
    /// `minAvailable`, if there is a budget.
    budget: Option<i32>,
    losses_left: u8,
    restores_left: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    /// A Validator reconcile. The flag is false if the operator crashes before it writes the status.
    Validator(bool),
    Network,
    Node(usize),
    Chain,
    LoseHost(usize),
    ReturnHost(usize),
    /// Every status is lost. The nodes are deleted (`Absent`), or come back without owners (`Orphan`).
    Restore(Object),
}

struct Lifecycle {
    bug: Option<Bug>,
    losses: u8,
    network: Network,
    validator: Validator,
    genesis: ConfigMap,
    /// The keys of [`NAMES`], then those of the other validators.
    keys: Vec<[u8; 32]>,
    steps: Memoized<(State, bool), State>,
    network_plans: Memoized<([Node; NAMES.len()], usize), (Option<i32>, bool)>,
    successors: Memoized<(Assignment, usize, Object), bool>,
}

fn slot(name: &str) -> usize {
    NAMES.iter().position(|known| *known == name).unwrap()
}

fn condition(type_: &str, status: &str) -> Value {
    json!({"type": type_, "status": status, "reason": "", "message": "", "lastTransitionTime": fixtures::now()})
}

impl Lifecycle {
    fn new(bug: Option<Bug>, losses: u8) -> Self {
        let reports = [1, 11, 12, 13, 2, 3, 4].map(|seed| fixtures::report(seed, "demo-1", None));
        let founders = [0, 4, 5, 6].map(|index| reports[index].clone());
        let mut network = fixtures::network("demo-1");
        network.status = serde_json::from_value(json!({"conditions": [condition("QuorumSafe", "True")]})).unwrap();
        let validator = json!({
            "apiVersion": "bizra.io/v1alpha1", "kind": "Validator",
            "metadata": {"name": NAMES[0], "namespace": "default", "uid": "validator", "finalizers": [FINALIZER]},
            "spec": {"networkRef": {"name": "demo"}, "nodeRef": {"name": NAMES[0]}, "stake": "1"},
        });
        Self {
            bug,
            losses,
            network,
            validator: serde_json::from_value(validator).unwrap(),
            genesis: fixtures::endowed(&founders),
            keys: reports.iter().map(|report| decode_hex(&report.public_key).unwrap()).collect(),
            steps: Memoized::new(),
            network_plans: Memoized::new(),
            successors: Memoized::new(),
        }
    }

    fn validator(&self, state: &State) -> Validator {
        let name = |index: Option<usize>| index.map(|index| NAMES[index]);
        let status = json!({"node": name(state.status.0), "replacement": name(state.status.1)});
        Validator { status: serde_json::from_value(status).unwrap(), ..self.validator.clone() }
    }

    /// The nodes, pods and PVCs of the validator, as the API server has them.
    fn objects(&self, state: &State) -> RelatedResources {
        let mut related = RelatedResources { genesis_keys: vec![self.keys[0]], ..RelatedResources::default() };
        for (index, (node, name)) in state.nodes.iter().zip(NAMES).enumerate() {
            if node.has_volume {
                let mut claim: PersistentVolumeClaim = fixtures::claim_of(0);
                claim.metadata.name = Some(names::claim(name));
                claim.annotations_mut().extend(node.role.map(|role| (labels::VOLUME_ROLE.into(), role.name().into())));
                related.claims.push(claim);
            }
            if node.object == Object::Absent {
                continue;
            }
            let mut object: BizraNode = fixtures::node(0);
            if index > 0 {
                let desired = replacement::build(&self.validator, &related, name).unwrap();
                object = fixtures::written(&crate::runtime::needs_apply(None, &desired).unwrap().unwrap());
            }
            object.metadata.owner_references.take_if(|_| node.object == Object::Orphan);
            let status = json!({
                "publicKey": node.has_volume.then(|| hex::encode(self.keys[index])),
                "power": (node.phase >= Phase::Ready).then(|| u8::from(state.voting == index).to_string()),
                "conditions": [condition("Replaced", if node.phase == Phase::Replaced { "True" } else { "False" })],
            });
            object.status = serde_json::from_value(status).unwrap();
            related.nodes.push(object);
            if matches!(node.phase, Phase::Ready | Phase::Lost) {
                let ready = condition("Ready", if node.phase == Phase::Ready { "True" } else { "False" });
                let pod = json!({
                    "metadata": {"name": name, "labels": {labels::COMPONENT: "validator"}},
                    "status": {"conditions": [condition("ContainersReady", "True"), ready]},
                });
                related.pods.push(serde_json::from_value::<Pod>(pod).unwrap());
            }
        }
        related
    }

    fn view(&self, state: &State, owner: [u8; 32]) -> OwnerView {
        let mut view = OwnerView { policy: self.network.spec.genesis_policy(), ..OwnerView::default() };
        let chain = &mut view.validator;
        (chain.registered, chain.reserved_stake, chain.consensus_key) = (true, 1, self.keys[state.registered].to_vec());
        (chain.node_name, chain.status) = (NAMES[0].to_owned(), "Active".to_owned());
        for (set, key) in [(&mut view.set, state.next), (&mut view.before, state.voting)] {
            let (owner, consensus_key) = (owner.to_vec(), self.keys[key].to_vec());
            set.members.push(v1::ValidatorSetMember { owner, consensus_key, power: 1, ..Default::default() });
        }
        view
    }

    fn reconcile_validator(&self, state: &mut State, writes_status: bool) {
        let (validator, owner) = (self.validator(state), fixtures::seed().owner(NAMES[0]));
        let target = slot(replacement::target_node(&validator));
        let polled = v1::NodeStatus { public_key: hex::encode(self.keys[target]), ..Default::default() };
        let observed = validator::observe::Observed {
            now: fixtures::now() + SignedDuration::from_hours(1),
            network: Some(self.network.clone()),
            genesis: None,
            spares: None,
            reported: match state.nodes[target].phase {
                Phase::Ready => ReportedStatus::Status(Box::new(polled)),
                _ => ReportedStatus::Unknown("no response".to_owned()),
            },
            channel: None,
            view: Some(if state.is_halted {
                Err(LedgerError::TooFew)
            } else {
                Ok(self.view(state, owner.address().0))
            }),
            owner: Some(Ok(owner)),
            older_duplicate: None,
            peers: Vec::new(),
            is_early: false,
            ledger: Ledger::new(Vec::new()),
            related: self.objects(state),
        };
        let plan = validator::plan::plan(&validator, &observed);
        match &plan.step {
            Some(Step::Write(write, _)) => {
                let name = write.target().name();
                let node = &mut state.nodes[slot(names::node_of_claim(name).unwrap_or(name))];
                match write.as_ref() {
                    Write::Merge { patch, .. } if !write.adopts() => {
                        let role = &patch["metadata"]["annotations"][labels::VOLUME_ROLE];
                        node.role = Role::ALL.into_iter().find(|known| role == known.name());
                    }
                    Write::Delete { .. } => (node.object, node.phase) = (Object::Absent, Phase::Uncertified),
                    _ => node.object = Object::Owned,
                }
            }
            Some(Step::Prepare(Operation::Rotate)) => {
                state.retired[state.registered] = true;
                state.registered = target;
            }
            None => {}
            Some(other) => panic!("not modeled: {other:?}"),
        }
        if writes_status {
            state.status =
                (plan.assignment.node.as_deref().map(slot), plan.assignment.replacement.as_deref().map(slot));
        }
    }

    /// The budget that the Network writes, and whether it creates or adopts the original node.
    fn plan_network(&self, state: &State) -> (Option<i32>, bool) {
        let RelatedResources { mut nodes, pods, mut claims, .. } = self.objects(state);
        for (ordinal, key) in (1..).zip(&self.keys[NAMES.len()..]) {
            let status = serde_json::from_value(json!({"publicKey": hex::encode(key), "power": "1"})).unwrap();
            nodes.push(BizraNode { status, ..fixtures::node(ordinal) });
            claims.push(fixtures::claim_of(ordinal));
        }
        let members = std::iter::once(self.keys[state.voting]).chain(self.keys[NAMES.len()..].iter().copied());
        let set = chain::fixtures::genesis(members, 1, bizra_proto::parameters::Parameters::default());
        let proven = Chain::new(&set, bizra_simplex::types::Digest::default(), None).validators();
        let genesis = Some(self.genesis.clone());
        let observed =
            network::observe::Observed { nodes, pods, proven, claims, genesis, ..fixtures::network_observed() };
        let plan = network::plan::plan(&self.network, &observed, &fixtures::default_image()).unwrap();
        let (mut least, mut owns) = (None, false);
        for step in &plan.steps {
            let network::plan::Step::Write { write, .. } = step else { continue };
            owns |= (write.target().kind(), write.target().name()) == ("BizraNode", NAMES[0]);
            if write.target().kind() == "PodDisruptionBudget"
                && let Some(IntOrString::Int(wanted)) =
                    fixtures::written::<PodDisruptionBudget>(write).spec.unwrap().min_available
            {
                least = Some(wanted);
            }
        }
        (least, owns)
    }

    fn has_successor(&self, state: &State, index: usize) -> bool {
        self.successors.get_or_compute((state.status, index, state.nodes[index].object), |_| {
            let nodes = self.objects(state).nodes;
            named(&nodes, NAMES[index]).and_then(|node| replacement::successor(&self.validator(state), node)).is_some()
        })
    }

    fn perform(&self, mut state: State, action: Action) -> Option<State> {
        match action {
            Action::Validator(writes_status) if state.nodes[0].object != Object::Absent => {
                let key = State { budget: None, losses_left: 0, restores_left: 0, ..state };
                let next = self.steps.get_or_compute((key, writes_status), |(key, _)| {
                    let mut next = *key;
                    planted::with(self.bug, || self.reconcile_validator(&mut next, writes_status));
                    next
                });
                state = State {
                    nodes: next.nodes,
                    status: next.status,
                    registered: next.registered,
                    retired: next.retired,
                    ..state
                };
            }
            Action::Validator(_) => return None,
            Action::Network => {
                let key = (state.nodes, state.voting);
                let plan = |_: &_| planted::with(self.bug, || self.plan_network(&state));
                let (least, owns) = self.network_plans.get_or_compute(key, plan);
                if least.is_some() {
                    state.budget = least;
                    for node in state.nodes.iter_mut().filter(|node| node.has_volume && node.object != Object::Absent) {
                        node.phase = node.phase.max(Phase::Certified);
                    }
                }
                if owns {
                    state.nodes[0].object = Object::Owned;
                }
            }
            Action::Node(index) => {
                let is_replaced = self.has_successor(&state, index);
                let node = Some(&mut state.nodes[index]).filter(|node| node.object != Object::Absent)?;
                match node.phase {
                    _ if is_replaced => node.phase = Phase::Replaced,
                    Phase::Replaced => node.phase = Phase::Uncertified,
                    Phase::Certified => node.phase = Phase::Ready,
                    _ => node.has_volume = true,
                }
            }
            Action::Chain if state.is_halted => state.is_halted = state.nodes[state.voting].phase != Phase::Ready,
            Action::Chain if state.voting != state.next => state.voting = state.next,
            Action::Chain => state.next = state.registered,
            Action::LoseHost(index) => {
                state.losses_left = state.losses_left.checked_sub(1).filter(|_| !state.is_halted)?;
                Some(&mut state.nodes[index]).filter(|node| node.phase == Phase::Ready)?.phase = Phase::Lost;
            }
            Action::ReturnHost(index) => {
                Some(&mut state.nodes[index]).filter(|node| node.phase == Phase::Lost)?.phase = Phase::Ready;
            }
            Action::Restore(object) => {
                state.restores_left = state.restores_left.checked_sub(1)?;
                // A replacement that was itself abandoned is not started again, so the quorum must not depend on it.
                let in_use = [Some(state.status.0.unwrap_or(0)), state.status.1].contains(&Some(state.voting));
                state.is_halted = in_use && !state.nodes[state.voting].role.is_some_and(Role::is_discarded);
                (state.status, state.budget) = ((None, None), None);
                for node in state.nodes.iter_mut().filter(|node| node.object != Object::Absent) {
                    (node.object, node.phase) = (object, Phase::Uncertified);
                }
            }
        }
        Some(state)
    }

    fn regular() -> impl Iterator<Item = Action> {
        [Action::Network, Action::Validator(true), Action::Chain].into_iter().chain((0..NAMES.len()).map(Action::Node))
    }

    /// The state in which the fault-free actions end, if they end.
    fn settle(&self, mut state: State) -> Option<State> {
        for _ in 0..ROUNDS_MAX {
            let before = state;
            state = Self::regular().fold(state, |state, action| self.perform(state, action).unwrap_or(state));
            if state == before {
                return Some(state);
            }
        }
        None
    }
}

impl Model for Lifecycle {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![self.settle(State { losses_left: self.losses, restores_left: 1, ..State::default() }).unwrap()]
    }

    fn actions(&self, _: &State, actions: &mut Vec<Action>) {
        actions.extend(Self::regular());
        actions.extend([Action::Validator(false), Action::Restore(Object::Absent), Action::Restore(Object::Orphan)]);
        actions.extend((0..NAMES.len()).flat_map(|index| [Action::LoseHost(index), Action::ReturnHost(index)]));
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        self.perform(*state, action).filter(|next| next != state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(BUDGET, |_, state: &State| {
                let ready = 3 + state.nodes.iter().filter(|node| node.phase == Phase::Ready).count() as i32;
                // Of the pods that may be evicted together, at most one has power.
                let allowed = state.budget.map_or(0, |least| ready - least);
                allowed <= i32::from(state.nodes[state.voting].phase == Phase::Ready)
            }),
            Property::always(NO_RETURN, |_, state: &State| !state.retired[state.registered]),
            Property::always(RECOVERS, |model: &Self, state: &State| {
                model.settle(*state).is_some_and(|end| {
                    let votes = end.voting == end.registered && end.nodes[end.voting].phase == Phase::Ready;
                    let is_recorded = model.bug.is_some() || end.nodes[end.voting].role == Some(Role::Current);
                    let is_owned = end.nodes.iter().all(|node| node.object != Object::Orphan);
                    votes && is_recorded && is_owned && end.budget == Some(3)
                })
            }),
        ]
    }
}

/// Explores all states with this many lost hosts, until this property or, without one, any property is violated.
/// Returns the violations with their traces.
fn check(bug: Option<Bug>, losses: u8, property: Option<&'static str>) -> Vec<(&'static str, String)> {
    let finish = property.map_or(HasDiscoveries::AnyFailures, |property| HasDiscoveries::AnyOf([property].into()));
    let checker = Lifecycle::new(bug, losses).checker().finish_when(finish).spawn_bfs().join();
    println!("{} states", checker.unique_state_count());
    let traces = checker.discoveries().into_iter().map(|(name, path)| {
        let last = *path.last_state();
        (name, format!("{:?} reaches {last:?}, which ends in {:?}", path.into_actions(), checker.model().settle(last)))
    });
    traces.collect()
}

#[test]
fn a_validator_survives_a_lost_host_and_a_restore_in_any_order() {
    assert_eq!(check(None, 1, None), []);
}

#[test]
#[ignore = "explores many more states; make test-all runs it"]
fn a_validator_survives_two_lost_hosts_and_a_restore_in_any_order() {
    assert_eq!(check(None, 2, None), []);
    assert!(check(Some(Bug::RetiredEarly), 2, Some(BUDGET)).iter().any(|(name, _)| *name == BUDGET));
}

#[test]
fn the_check_detects_each_way_in_which_recovery_has_failed() {
    for (bug, property) in [
        (Bug::PowerlessCounted, BUDGET),
        (Bug::VolumesUnread, RECOVERS),
        (Bug::VolumesUnread, NO_RETURN),
        (Bug::OrphansRefused, RECOVERS),
    ] {
        assert!(check(Some(bug), 1, Some(property)).iter().any(|(name, _)| *name == property), "{bug:?}: {property}");
    }
}
