//! Computes a network's status as a pure function of spec, observation and outcome. The status is written last, and
//! only if it changed.

use std::collections::BTreeSet;

use bizra_proto::ceremony::decode_hex;
use bizra_simplex::{Thresholds, types::Digest};
use kube::{Resource as _, ResourceExt as _};

use super::{
    authorities::Stage,
    backup,
    ceremony::{self, Ceremony},
    clients::{self, Access},
    observe::Observed,
    peering,
    plan::{Plan, serving},
    policy::{self, InForce},
    projections,
    roll::{self, Progress},
    stalls, waits,
};
use crate::{
    api::{
        BackupStatus, BizraNode, BizraNodeStatus, Code, Endpoints, Network, NetworkStatus, Offender, PeeringStatus,
        ProvenSet, QuorumStatus, ValidatorCounts, condition,
    },
    chain::ResumePoint,
    controllers::{Context, ReconcileError, jailings, saturating_i64},
    domain::{
        conditions::{
            ConditionStatus, Conditions, Reason, ReconcileProgress, condition_events, find, is_true, refused,
            rejected_pod,
        },
        deadline::{Deadline, Wait},
        history, ignored,
        quorum::{self, VotingState},
        remote::RemoteView,
    },
    resources::{labels, names, pod, workload},
    runtime::{NewEvent, named, shorten},
};

/// Maximum number of entries in `status.offenders`.
const OFFENDERS_MAX: usize = 10;
/// The most validators that the message about missing keys names.
const MISSING_KEYS_SHOWN_MAX: usize = 10;
const OFFENDER_REASON_MAX_BYTES: usize = 64;
const OFFENDER_MESSAGE_MAX_BYTES: usize = 256;
/// Maximum length of `status.version`, which lists the versions of all nodes.
const VERSIONS_MAX_BYTES: usize = 256;
/// Maximum length of a validator's message when quoted in the Network's condition.
const BLOCKER_MAX_BYTES: usize = 512;
/// A validator votes if its signature is in a certificate at most this many blocks old.
const VOTING_WINDOW_BLOCKS: i64 = 64;
/// A node may be this many blocks behind and still count as in sync.
const SYNCED_LAG_BLOCKS: i64 = 16;

/// Writes the status if it changed. Returns true if the network is ready, and false also if the write found the Network
/// deleted or changed.
pub async fn report(
    context: &Context,
    network: &Network,
    observed: &Observed,
    plan: &Plan,
    outcome: Result<&(), &ReconcileError>,
) -> Result<bool, ReconcileError> {
    let uid = network.uid().unwrap_or_default();
    let old = network.status.clone().unwrap_or_default();
    let new = status(network, observed, plan, outcome.err());
    context.set_waiting(&uid, &new.waits);

    let ready = is_true(&new.conditions, condition::READY);
    let changed_beyond_counters = without_counters(&old) != without_counters(&new);
    if !changed_beyond_counters && (old == new || !context.counters_are_due(&uid)) {
        return Ok(ready);
    }

    let mut written = network.clone();
    let events = condition_events(&old.conditions, &new.conditions);
    written.status = Some(new);
    match context.write_status(&written).await {
        Ok(()) => {
            context.note_status_written(&uid);
            let steps = roll::events(&old, written.status.as_ref().unwrap_or(&old)).into_iter().map(NewEvent::from);
            for new_event in events.into_iter().chain(steps) {
                context.recorder.emit(network.object_ref(&()), new_event);
            }
            Ok(ready)
        }
        Err(kube::Error::Api(response)) if matches!(response.code, 404 | 409) => Ok(false),
        Err(error) => Err(ReconcileError::Report(error)),
    }
}

/// The part of a status whose changes are written immediately.
fn without_counters(status: &NetworkStatus) -> NetworkStatus {
    NetworkStatus {
        height: None,
        lag: None,
        validator_set: None,
        backup: status.backup.as_ref().map(BackupStatus::without_counters),
        ..status.clone()
    }
}

/// The validator set recorded in the status.
pub(super) fn resume_point(status: &NetworkStatus) -> Option<ResumePoint> {
    let recorded = status.validator_set.as_ref()?;
    let block = recorded.block.as_deref().and_then(decode_hex).map(Digest);
    Some(ResumePoint { epoch: u64::try_from(recorded.epoch).ok()?, hash: Digest(decode_hex(&recorded.hash)?), block })
}

fn proven_set(ResumePoint { epoch, hash, block }: ResumePoint) -> ProvenSet {
    ProvenSet { epoch: saturating_i64(epoch), hash: hash.to_string(), block: block.map(|block| block.to_string()) }
}

/// A validator as the report sees it.
pub(super) struct Validator<'a> {
    pub name: &'a str,
    /// The power of its node's key.
    pub key_power: u128,
    /// Its power in the validator set. This is more than `key_power` while the set has a key that the node has lost.
    pub set_power: u128,
    pub node: Option<&'a BizraNode>,
}

impl Validator<'_> {
    pub(super) fn status(&self) -> Option<&BizraNodeStatus> {
        self.node.and_then(|node| node.status.as_ref())
    }

    /// The name of its node, which differs from its own after a replacement.
    fn node_name(&self) -> String {
        self.node.map_or_else(|| self.name.to_owned(), kube::ResourceExt::name_any)
    }

    /// True if the node is ready and its key is in the genesis.
    fn is_ready(&self) -> bool {
        self.status().is_some_and(|status| {
            is_true(&status.conditions, condition::READY) && !is_true(&status.conditions, condition::KEY_NOT_IN_GENESIS)
        })
    }

    /// True if the node is in sync and able to vote. It need not be ready: for example, its PVC may be terminating.
    fn supports_quorum(&self, observed: &Observed) -> bool {
        self.is_ready()
            || self.node.zip(self.status()).is_some_and(|(node, status)| {
                let name = node.name_any();
                let state = quorum::voting_state(node, named(&observed.pods, &name), observed.statuses.get(&name));
                state == VotingState::InSync && is_true(&status.conditions, condition::SYNCED)
            })
    }
}

/// Validators that reject transactions are still ready, so the Network would otherwise look healthy.
fn low_volumes(validators: &[Validator<'_>]) -> Option<Reason> {
    let mut low = validators.iter().filter_map(|validator| {
        let fault = find(&validator.status()?.conditions, condition::DEGRADED)?;
        (fault.reason == Code::VolumeLow).then_some((validator.node_name(), &fault.message))
    });
    let (name, message) = low.next()?;
    let count = format!("{} of {} validators are low on disk space", 1 + low.count(), validators.len());
    Some(Reason::new(Code::VolumeLow, format!("{count}; {name}: {message}")))
}

/// The voting power of a network.
struct Power {
    /// The power of this cluster's validators.
    local: u128,
    /// The power of the whole validator set.
    total: u128,
    /// The power that is in sync and able to vote, in all clusters.
    ready: u128,
    /// True if the quorum depends on other clusters, on which no node reports.
    is_quorum_unknown: bool,
}

impl Power {
    fn of(validators: &[Validator<'_>], observed: &Observed, remote: Option<&RemoteView>) -> Self {
        let local: u128 = validators.iter().map(|validator| validator.set_power).sum();
        let total = match &observed.proven {
            Some(set) if remote.is_some() => set.total().into(),
            _ => local,
        };

        let able = validators.iter().filter(|validator| validator.supports_quorum(observed));
        let local_ready: u128 = able.map(|validator| validator.key_power).sum();
        let ready = local_ready + remote.map_or(0, RemoteView::available_power);

        // Unless the local validators can halt the chain, the others may have a quorum that this cluster cannot see.
        let is_remote_unknown = remote.is_some_and(|remote| !remote.is_known);
        let is_quorum_unknown = is_remote_unknown && !Thresholds::of(total).can_halt(local);
        Self { local, total, ready, is_quorum_unknown }
    }

    fn status(&self) -> QuorumStatus {
        QuorumStatus {
            total_power: self.total.to_string(),
            ready_power: self.ready.to_string(),
            needed_power: Thresholds::of(self.total).needed().to_string(),
        }
    }
}

/// The inputs of the status, and the values that both its conditions and its other fields use.
struct Findings<'a> {
    network: &'a Network,
    observed: &'a Observed,
    plan: &'a Plan,
    failure: Option<&'a ReconcileError>,
    validators: Vec<Validator<'a>>,
    power: Power,
    /// The largest lag of any validator, in blocks.
    lag: Option<i64>,
    in_force: Option<InForce>,
    peering: Option<PeeringStatus>,
}

impl<'a> Findings<'a> {
    fn new(network: &'a Network, observed: &'a Observed, plan: &'a Plan, failure: Option<&'a ReconcileError>) -> Self {
        let validators = validators(observed, plan);
        let lag = validators.iter().filter_map(|validator| validator.status()?.lag).max();
        let remote = peering::remote(network, observed);
        let power = Power::of(&validators, observed, remote.as_ref());
        let peering = remote.map(|remote| peering::status(network, observed, &plan.ceremony, &remote, power.local));
        let in_force = policy::in_force(observed);
        Self { network, observed, plan, failure, validators, power, lag, in_force, peering }
    }

    /// All nodes of the network, except those that were replaced.
    fn nodes(&self) -> impl Iterator<Item = &'a BizraNode> {
        let name = self.network.name_any();
        self.observed.nodes.iter().filter(move |node| node.spec.network_ref.name == name && !quorum::is_replaced(node))
    }

    fn validator_nodes(&self) -> impl Iterator<Item = &'a BizraNode> {
        self.validators.iter().filter_map(|validator| validator.node)
    }

    fn ready_count(&self) -> usize {
        self.validators.iter().filter(|validator| validator.is_ready()).count()
    }

    fn counts(&self) -> ValidatorCounts {
        let able = self.validators.iter().filter(|validator| validator.supports_quorum(self.observed));
        let voting = able.filter(|validator| votes(validator.status())).count();
        ValidatorCounts {
            desired: self.network.spec.validators,
            ready: i32::try_from(self.ready_count()).unwrap_or(i32::MAX),
            voting: i32::try_from(voting).unwrap_or(i32::MAX),
        }
    }

    /// The height that more than a third of the local power has reached.
    fn height(&self) -> Option<i64> {
        let heights =
            self.validators.iter().filter_map(|validator| Some((validator.status()?.height?, validator.key_power)));
        Thresholds::of(self.power.local).reached(heights)
    }

    /// The distinct versions of the nodes, separated by commas.
    fn versions(&self) -> Option<String> {
        let versions: BTreeSet<&str> =
            self.nodes().filter_map(|node| node.status.as_ref()?.version.as_deref()).collect();
        let versions = versions.into_iter().collect::<Vec<_>>().join(",");
        (!versions.is_empty()).then(|| shorten(&versions, VERSIONS_MAX_BYTES))
    }

    fn access(&self) -> Access {
        if self.plan.hibernated.is_some() {
            return Access::AsExpected;
        }
        clients::access(self.network, self.observed, self.ready_count())
    }

    /// The faults of the validators that make the network `Stalled`.
    fn stalling_faults(&self, is_ready: bool) -> Vec<Reason> {
        let mut faults = stalls::all(self.network, self.observed, &self.validators);
        if self.plan.hibernated.is_some() {
            faults.clear();
        } else if is_ready {
            // A node stays ready while a change to its configuration, or a transaction of its owner, is rejected.
            faults.retain(|fault| matches!(fault.code, Code::WriteRefused | Code::TransactionRejected));
        }

        faults.extend(stalls::refused_eviction(self.observed, self.plan));
        faults
    }

    /// Sets `Ready`, and the conditions that say whether the operator is working toward it or is stalled.
    fn set_readiness(&self, conditions: &mut Conditions<'_>) {
        let plan = self.plan;
        let (is_ready, reason) = readiness(plan, &self.validators, self.ready_count());
        conditions.set(condition::READY, ConditionStatus::from(is_ready), &reason);

        let refused_write = self.failure.and_then(ReconcileError::refusal).map(refused);
        let refusal = refused_write.or_else(|| rejected_pod(self.validator_nodes()));
        let faults = self.stalling_faults(is_ready);
        let stalled = Reason::combined(plan.stalled.iter().chain(&refusal).cloned().chain(faults));

        let behind = plan.roll.as_ref().and_then(|roll| match &roll.progress {
            Progress::Rolling(reason) | Progress::Waiting(reason) => Some(reason),
            Progress::Current | Progress::Stalled(_) => None,
        });
        conditions.set_progress(&ReconcileProgress {
            ready: is_ready,
            reason: &reason,
            is_done: plan.steps.is_empty(),
            behind,
            failure: self.failure.filter(|_| refusal.is_none()).map(ToString::to_string),
            stalled: stalled.as_ref(),
            suspended_by: active_suspension(plan),
        });
    }

    /// Sets the conditions that are absent in normal operation.
    fn set_exceptions(&self, conditions: &mut Conditions<'_>) {
        let plan = self.plan;
        if let Some(paused) = &plan.paused {
            conditions.set(condition::PAUSED, ConditionStatus::True, paused);
        }
        if let Some(hibernated) = &plan.hibernated {
            conditions.set(condition::HIBERNATED, ConditionStatus::from(self.observed.pods_left() == 0), hibernated);
        }
        if let Some(concentration) = &plan.concentration {
            conditions.set(condition::POWER_CONCENTRATED, ConditionStatus::True, concentration);
        }
        if let Some(suspension) = jailings::suspension(self.network, &plan.jailings) {
            conditions.set(condition::JAILED_VALIDATOR, ConditionStatus::True, &suspension);
        }

        // A fault of the history comes first, because it also keeps the validators from pruning.
        let of_nodes = history::fault_among(self.nodes()).or_else(|| low_volumes(&self.validators));
        let of_clients = if let Access::Lost(reason) = self.access() { Some(reason) } else { None };
        if let Some(fault) = Reason::combined(of_nodes.into_iter().chain(of_clients)) {
            conditions.set(condition::DEGRADED, ConditionStatus::True, &fault);
        }
    }

    /// Sets the conditions of the gateway, the projections, the backup, the policy and peering.
    fn set_features(&self, conditions: &mut Conditions<'_>, old: &NetworkStatus) {
        let Self { network, observed, .. } = *self;
        if network.spec.gateway.is_some() {
            let (condition_status, reason) = gateway(observed, &network.name_any());
            conditions.set(condition::GATEWAY_READY, condition_status, &reason);
        }
        if !network.spec.projections.is_empty() {
            let (condition_status, reason) = projections::readiness(network, observed);
            conditions.set(condition::PROJECTIONS_READY, condition_status, &reason);
        }
        if let Some(destination) = backup::destination(network, observed) {
            let (condition_status, reason) = destination.condition(Some(network), &old.conditions, observed.now);
            conditions.set(condition::BACKUP_CURRENT, condition_status, &reason);
        }

        let (condition_status, reason) = policy::condition(network, observed, self.in_force);
        conditions.set(condition::POLICY_APPLIED, condition_status, &reason);

        if let Some(peering) = &self.peering {
            let (condition_status, reason) = peering::condition(network, observed, peering);
            conditions.set(condition::PEERING_READY, condition_status, &reason);
        }
    }
}

/// Computes the status.
pub fn status(network: &Network, observed: &Observed, plan: &Plan, failure: Option<&ReconcileError>) -> NetworkStatus {
    let old = network.status.clone().unwrap_or_default();
    let generation = network.metadata.generation.unwrap_or(0);
    let findings = Findings::new(network, observed, plan, failure);

    let mut conditions = Conditions::new(&old.conditions, generation, observed.now);
    findings.set_readiness(&mut conditions);
    findings.set_exceptions(&mut conditions);
    findings.set_features(&mut conditions, &old);
    set_quorum(&mut conditions, plan, &findings.power);
    set_ignored(&mut conditions, network, plan, ignored::of_nodes(findings.validator_nodes()));
    set_synced(&mut conditions, findings.lag);
    set_up_to_date(&mut conditions, plan);
    set_certificates(&mut conditions, observed, plan);

    let mut open: Vec<Wait<'_>> = failure.map(Wait::retry).into_iter().collect();
    if active_suspension(plan).is_none() {
        open.extend(waits::open(network, observed, plan, &findings.validators, findings.access(), &conditions));
    }
    let waits = Deadline::of(Some(network)).enforce(&mut conditions, &old.waits, open);

    let in_force = findings.in_force;
    let roll = plan.roll.as_ref();
    NetworkStatus {
        observed_generation: generation,
        operator: Some(observed.operator_namespace.clone()),
        endpoints: endpoints(network, observed),
        backup: backup::destination(network, observed).and_then(|destination| destination.status()),
        conditions: conditions.finish(),
        waits,
        validators: findings.counts(),
        quorum: findings.power.status(),
        height: findings.height().or(old.height),
        lag: findings.lag,
        version: findings.versions(),
        admission: in_force.map(|in_force| in_force.policy.admission.into()).or(old.admission),
        minimum_fee: in_force.map(|in_force| in_force.policy.minimum_fee.to_string()).or(old.minimum_fee),
        capacity: in_force.map(|in_force| in_force.capacity.into()).or(old.capacity),
        genesis_hash: match &plan.ceremony {
            Ceremony::Done { hash, .. } => Some(hash.clone()),
            // Keep the hash: it identifies the network's volumes if the genesis file is lost.
            Ceremony::Stalled(_) => old.genesis_hash,
            Ceremony::Waiting(_) | Ceremony::Compose(_) | Ceremony::Export(_) => None,
        },
        revision: roll.map(|roll| roll.rollout.target.clone()).or(old.revision),
        rollout: roll.map_or(old.rollout, |roll| roll.rollout.record()),
        permit: roll.map_or(old.permit, |roll| roll.permit.clone()),
        offenders: offenders(&findings.validators),
        peering: findings.peering,
        jailings: plan.jailings.clone(),
        recreated_validators: old.recreated_validators,
        validator_set: observed.validator_set.map(proven_set).or(old.validator_set),
    }
}

fn endpoints(network: &Network, observed: &Observed) -> Option<Endpoints> {
    let service = observed.api_service.as_ref()?;
    let balancer = service.status.as_ref().and_then(|status| status.load_balancer.as_ref()?.ingress.as_ref()?.first());
    let address = |ip: &String| if ip.contains(':') { format!("[{ip}]") } else { ip.clone() };
    let outside = balancer.and_then(|one| one.hostname.clone().or_else(|| one.ip.as_ref().map(address)));
    let inside = || format!("{}.{}.svc", service.name_any(), service.namespace().unwrap_or_default());
    let host = outside.unwrap_or_else(inside);

    let is_encrypted = network.spec.gateway.as_ref().is_some_and(|gateway| gateway.tls.is_some());
    let scheme = if is_encrypted { "https" } else { "http" };
    let url = |port: u16| format!("{scheme}://{host}:{port}");
    Some(Endpoints { grpc: url(bizra_proto::port::GRPC), http: url(bizra_proto::port::HTTP) })
}

fn validators<'a>(observed: &'a Observed, plan: &'a Plan) -> Vec<Validator<'a>> {
    plan.membership.nodes.iter().map(|name| validator(name, observed, &plan.ceremony)).collect()
}

fn validator<'a>(name: &'a str, observed: &'a Observed, ceremony: &Ceremony) -> Validator<'a> {
    let node = serving_node(name, observed);
    let key_power = ceremony::power(ceremony, name, node);
    let set_power = if key_power > 0 {
        key_power
    } else {
        let resource = named(&observed.validators, name);
        let in_set = resource.and_then(|resource| resource.status.as_ref()?.power.as_ref()?.parse().ok());
        // Without a node, `ceremony::power` returns the power in the genesis.
        in_set.unwrap_or_else(|| ceremony::power(ceremony, name, None))
    };
    Validator { name, key_power: key_power.into(), set_power: set_power.into(), node }
}

/// The validator's own node, or the replacement that stands in for it.
fn serving_node<'a>(name: &str, observed: &'a Observed) -> Option<&'a BizraNode> {
    let own = named(&observed.nodes, name)?;
    let replaces = |node: &&BizraNode| pod::annotation(&node.metadata, labels::REPLACES) == Some(name);
    let nodes = std::iter::once(own).chain(observed.nodes.iter().filter(replaces));
    // Prefer a node that is not a full node: `false` sorts first.
    nodes.filter(|node| !quorum::is_replaced(node)).min_by_key(|node| quorum::is_full_node(node))
}

/// Compares two heights from the same status. Other nodes' statuses may be a minute newer, and many blocks ahead. Lag
/// is checked separately.
fn votes(status: Option<&BizraNodeStatus>) -> bool {
    let numbers = status.and_then(|status| Some((status.last_voted_height?, status.height?)));
    let Some((voted, height)) = numbers else { return false };
    voted > 0 && height.saturating_sub(voted) <= VOTING_WINDOW_BLOCKS
}

fn readiness(plan: &Plan, validators: &[Validator<'_>], ready: usize) -> (bool, Reason) {
    if let Some(reason) = plan.stalled.as_ref().or(plan.waiting.as_ref()).or(plan.hibernated.as_ref()) {
        return (false, reason.clone());
    }
    match &plan.ceremony {
        Ceremony::Stalled(reason) => (false, reason.clone()),
        Ceremony::Waiting(missing) => {
            if missing.is_empty() {
                return (
                    false,
                    Reason::new(Code::WaitingForKeys, "waiting for the owners' keys to create the genesis"),
                );
            }
            let shown = missing.iter().take(MISSING_KEYS_SHOWN_MAX).cloned().collect::<Vec<_>>().join(", ");
            let message =
                format!("cannot create the genesis yet; waiting for the keys of {shown}{}", first_blocker(validators));
            (false, Reason::new(Code::WaitingForKeys, message))
        }
        Ceremony::Export(_) => {
            let message = "the keys are ready; run `kubectl bizra export-member` to found a chain, and `kubectl bizra join` with its genesis";
            (false, Reason::new(Code::WaitingForGenesis, message))
        }
        Ceremony::Compose(_) => (false, Reason::new(Code::CreatingGenesis, "every validator has proven its key")),
        Ceremony::Done { .. } if ready == validators.len() => (
            true,
            Reason::new(Code::AllValidatorsReady, format!("all {ready} validators are in sync and able to vote")),
        ),
        Ceremony::Done { .. } => (
            false,
            Reason::new(
                Code::ValidatorsNotReady,
                format!(
                    "{ready} of {} validators are in sync and able to vote{}",
                    validators.len(),
                    first_blocker(validators)
                ),
            ),
        ),
    }
}

/// Describes the first validator that cannot start without intervention, for example because of a quota, a lack of
/// hosts, or an image that cannot be pulled.
fn first_blocker(validators: &[Validator<'_>]) -> String {
    // The kubelet's reasons include `ImagePullBackOff`, `ErrImagePull` and `CreateContainerConfigError`.
    let is_of_kubernetes =
        |reason: &str| Code::of(reason) == Code::Unschedulable || reason.contains("Image") || reason.ends_with("Error");
    let blocker = validators.iter().find_map(|validator| {
        let conditions = &validator.status()?.conditions;
        let stalled = find(conditions, condition::STALLED).filter(|stalled| stalled.status == "True");
        let pending = || find(conditions, condition::READY).filter(|ready| is_of_kubernetes(&ready.reason));
        let blocker = stalled.or_else(pending)?;
        Some(format!("; {}: {}", validator.node_name(), shorten(&blocker.message, BLOCKER_MAX_BYTES)))
    });
    blocker.unwrap_or_default()
}

/// Computes the `GatewayReady` condition. The chain does not depend on the gateway, so it does not affect `Ready`.
fn gateway(observed: &Observed, network: &str) -> (ConditionStatus, Reason) {
    if let Err(error) = &observed.gateway {
        return (ConditionStatus::Unknown, Reason::new(Code::GatewayUnreadable, error.clone()));
    }
    let mut live = observed.gateway.iter().flat_map(|parts| &parts.deployments);
    let rejection = live.find_map(workload::rejection);
    let rejection = rejection.map_or_default(|why| format!("; the API server rejects new pods: {why}"));
    match serving(observed, network) {
        Some((serving, wanted)) if serving > 0 => {
            // Omit the exact count, which changes with every restart.
            let some = if serving < wanted {
                "some gateway replicas are available"
            } else {
                "all gateway replicas are available"
            };
            (ConditionStatus::True, Reason::new(Code::Serving, format!("{some}{rejection}")))
        }
        Some((_, 0)) => (
            ConditionStatus::False,
            Reason::new(Code::Hibernated, "gateways are scaled to zero while the network is hibernated"),
        ),
        _ => {
            let name = names::gateway(network);
            let message =
                format!("no gateway replica is available yet; see kubectl describe deployment/{name}{rejection}");
            (ConditionStatus::False, Reason::new(Code::Starting, message))
        }
    }
}

/// The pause or hibernation in effect, once it needs no further steps.
fn active_suspension(plan: &Plan) -> Option<&Reason> {
    let hibernated = plan.hibernated.as_ref().filter(|reason| reason.code == Code::Hibernated && plan.steps.is_empty());
    plan.paused.as_ref().or(hibernated)
}

fn set_quorum(conditions: &mut Conditions<'_>, plan: &Plan, power: &Power) {
    let Power { ready, total, .. } = *power;
    let (condition_status, reason) = if !matches!(plan.ceremony, Ceremony::Done { .. }) {
        (ConditionStatus::Unknown, Reason::new(Code::NoGenesis, "there is no usable genesis; see the Ready condition"))
    } else if let Some(reason) = &plan.hibernated {
        (ConditionStatus::Unknown, reason.clone())
    } else if power.is_quorum_unknown {
        (ConditionStatus::Unknown, peering::no_reporter())
    } else if Thresholds::of(total).is_quorum(ready) {
        (
            ConditionStatus::True,
            Reason::new(Code::QuorumInSync, format!("voting power {ready} of {total} is in sync and able to vote")),
        )
    } else {
        let message = format!(
            "only voting power {ready} of {total} is in sync and able to vote; finalizing blocks requires more than two thirds; see status.offenders"
        );
        (ConditionStatus::False, Reason::new(Code::NoQuorum, message))
    };
    conditions.set(condition::QUORUM_SAFE, condition_status, &reason);
}

fn set_ignored(conditions: &mut Conditions<'_>, network: &Network, plan: &Plan, of_nodes: Option<String>) {
    let genesis = if let Ceremony::Done { genesis, .. } = &plan.ceremony { Some(genesis) } else { None };
    ignored::report(conditions, ignored::of_network(&network.spec, genesis).into_iter().chain(of_nodes));
}

/// The message omits the lag, which has its own status field. Including it would cause a write for every block.
fn set_synced(conditions: &mut Conditions<'_>, lag: Option<i64>) {
    let (condition_status, reason) = match lag {
        None => (ConditionStatus::Unknown, Reason::new(Code::Unreachable, "no validator has reported its height")),
        Some(lag) if lag <= SYNCED_LAG_BLOCKS => {
            (ConditionStatus::True, Reason::new(Code::InSync, "every reporting validator is at the head of the chain"))
        }
        Some(_) => (ConditionStatus::False, Reason::new(Code::CatchingUp, "a validator is behind; see status.lag")),
    };
    conditions.set(condition::SYNCED, condition_status, &reason);
}

fn set_up_to_date(conditions: &mut Conditions<'_>, plan: &Plan) {
    let (condition_status, reason) = match plan.roll.as_ref().map(|roll| &roll.progress) {
        None => match &plan.paused {
            Some(paused) => (ConditionStatus::Unknown, paused.clone()),
            None => (ConditionStatus::Unknown, Reason::new(Code::NotDecided, "see the Ready condition")),
        },
        Some(Progress::Current) => {
            (ConditionStatus::True, Reason::new(Code::RevisionCurrent, "all nodes match the current spec"))
        }
        Some(Progress::Rolling(reason) | Progress::Waiting(reason) | Progress::Stalled(reason)) => {
            (ConditionStatus::False, reason.clone())
        }
    };
    conditions.set(condition::UP_TO_DATE, condition_status, &reason);
}

fn set_certificates(conditions: &mut Conditions<'_>, observed: &Observed, plan: &Plan) {
    let waiting = |what: &str, names: &[String]| {
        let names = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
        format!(
            "CA rotation is in progress; nodes not yet confirmed to {what}: {names} (upgrade any node whose version does not report this)"
        )
    };
    let (condition_status, reason) = match &plan.authorities.stage {
        _ if observed.unreadable_authority.is_some() => {
            (ConditionStatus::Unknown, Reason::new(Code::AuthorityUnreadable, "see the Stalled condition"))
        }
        _ if observed.certificates.is_none() => {
            (ConditionStatus::Unknown, Reason::new(Code::NotIssued, "no certificates have been issued yet"))
        }
        Stage::Introducing(names) => {
            (ConditionStatus::False, Reason::new(Code::AuthorityIntroduced, waiting("trust the new CA", names)))
        }
        Stage::HandingOver(names) => (
            ConditionStatus::False,
            Reason::new(Code::AuthorityHandsOver, waiting("have a certificate from the new CA", names)),
        ),
        Stage::Alone if plan.authorities.create.is_some() => {
            (ConditionStatus::False, Reason::new(Code::AuthorityDue, "the CA is about to be rotated"))
        }
        Stage::Alone => (
            ConditionStatus::True,
            Reason::new(Code::OneAuthority, "one CA is trusted, and it issues the certificates of all nodes"),
        ),
    };
    conditions.set(condition::CERTIFICATES_CURRENT, condition_status, &reason);
}

fn offenders(validators: &[Validator<'_>]) -> Vec<Offender> {
    validators.iter().filter(|validator| !validator.is_ready()).take(OFFENDERS_MAX).map(offender).collect()
}

fn offender(validator: &Validator<'_>) -> Offender {
    let name = validator.node_name();
    let conditions = validator.status().map_or_default(|status| status.conditions.as_slice());
    match find(conditions, condition::KEY_NOT_IN_GENESIS).or_else(|| find(conditions, condition::READY)) {
        Some(cause) => Offender {
            name,
            reason: shorten(&cause.reason, OFFENDER_REASON_MAX_BYTES),
            message: shorten(&cause.message, OFFENDER_MESSAGE_MAX_BYTES),
        },
        None => Offender { name, reason: Code::Missing.to_string(), message: "the node is being created".to_owned() },
    }
}

#[cfg(test)]
#[path = "report_tests.rs"]
mod tests;
