//! Reads a node's Kubernetes resources and its latest polled status.

use std::sync::Arc;

use bizra_transaction::NodeAuthorization;
use k8s_openapi::{
    api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod},
    api::networking::v1::NetworkPolicy,
    jiff::{SignedDuration, Timestamp},
};
use kube::ResourceExt as _;

use super::{address, heal::HealingLimits, history::mark_deleted_volumes, peering};
use crate::{
    api::{BizraNode, Network, Validator},
    controllers::{
        Context, ReconcileError,
        destination::{Destination, Writer},
        network::{canary, validator_names},
        reading::{self, Source},
        validator::replacement,
    },
    domain::{
        history::{self, Keeper},
        ownership::{Ownership, ownership},
        quorum,
    },
    probe::{ProbeTarget, ReportedStatus},
    resources::{labels, names, platform::Platform, startup, survey},
    runtime::ObjectKey,
};

/// All inputs to the plan.
#[derive(Clone, Debug)]
pub struct Observed {
    /// Time of the observation.
    pub now: Timestamp,
    /// The node's Network, if it exists.
    pub network: Option<Network>,
    /// The node's PVC.
    pub claim: Option<PersistentVolumeClaim>,
    /// The configuration.
    pub config: Option<ConfigMap>,
    /// True if the policy that isolates the network's nodes exists.
    pub has_policy: bool,
    /// The genesis of the network.
    pub genesis: Option<ConfigMap>,
    /// The certificates of the network.
    pub certificates: Option<Arc<ConfigMap>>,
    /// Names of the network's nodes that are not in its genesis: current and future validators first, then the others,
    /// oldest first.
    pub followers: Vec<String>,
    /// The current and future validators among `followers`.
    pub voters: Vec<String>,
    /// The nodes that another node has replaced, and the genesis validators that the Network has removed.
    pub replaced: Vec<String>,
    /// The network's other nodes that keep all their blocks.
    pub keepers: Vec<Keeper>,
    /// Names of the nodes that are meant to write a backup.
    pub backups: Vec<String>,
    /// The Validator that can rotate this node's key on the chain.
    pub key_rotator: Option<String>,
    /// The node that has replaced this one as a validator.
    pub replaced_by: Option<String>,
    /// Its Service for other clusters.
    pub addresses: address::Addresses,
    /// The authorization that it should present to other clusters.
    pub authorization: Option<NodeAuthorization>,
    /// The pod with the node's name.
    pub pod: Option<Pod>,
    /// The pod with which `kubectl bizra recover` reads or restores the volume.
    pub survey_pod: Option<Pod>,
    /// True if the pod is a canary running an image that no validator has yet.
    pub is_on_trial: bool,
    /// The status reported by the node in that pod.
    pub reported: ReportedStatus,
    /// How long this operator has observed the node without progress.
    pub idle: SignedDuration,
    /// The last known height, if the node has since stopped responding.
    pub last_height: Option<u64>,
    /// Timeouts for automatic repair.
    pub limits: HealingLimits,
    /// Platform requirements that apply to every pod.
    pub platform: Platform,
    /// Names of the image pull Secrets for pods whose spec lists none.
    pub default_pull_secrets: Vec<String>,
}

/// Rereads the node. Returns `None` if it was deleted or recreated.
pub async fn node(context: &Context, source: Source, node: &BizraNode) -> Result<Option<BizraNode>, ReconcileError> {
    let namespace = node.namespace().unwrap_or_default();
    let live: Option<BizraNode> = reading::one(context, source, &namespace, &node.name_any(), "the BizraNode").await?;
    Ok(live.filter(|live| live.uid() == node.uid()))
}

impl Observed {
    /// True if the node has no voting power, according to both its status and its latest poll. Only such a node is
    /// repaired without a permit.
    pub fn is_full_node(&self, node: &BizraNode) -> bool {
        quorum::is_full_node(node) && !quorum::has_power_now(node, self.reported.status())
    }

    /// The destination of the node's backup.
    pub(super) fn destination<'a>(&'a self, node: &'a BizraNode) -> Option<Destination<'a>> {
        Some(Destination {
            spec: node.spec.template.backup.as_ref()?,
            writers: vec![Writer { node, pod: self.pod.as_ref(), reported: Some(&self.reported) }],
            recorded: node.status.as_ref().and_then(|status| status.backup.as_ref()),
            seed_error: None,
        })
    }

    /// True if neither the Network nor a Validator designates this node as a validator.
    pub fn is_follower(&self, node: &BizraNode) -> bool {
        let name = node.name_any();
        let is_own = self.network.as_ref().is_some_and(|network| ownership(&node.metadata, network) == Ownership::Ours);
        !is_own && self.followers.contains(&name) && !self.voters.contains(&name)
    }
}

/// Reads all inputs to the plan.
pub async fn observe(context: &Context, source: Source, node: &BizraNode) -> Result<Observed, ReconcileError> {
    let namespace = node.namespace().unwrap_or_default();
    let name = node.name_any();
    let network_name = &node.spec.network_ref.name;

    let network: Option<Network> = reading::one(context, source, &namespace, network_name, "the Network").await?;
    let claim: Option<PersistentVolumeClaim> =
        reading::one(context, source, &namespace, &names::claim(&name), "the PVC").await?;
    // Without a PVC the plan only creates one. The configuration and the pod are then needed only for the status.
    let pod_source = if claim.is_some() { source } else { Source::Cache };
    let config =
        reading::if_watched(context, pod_source, &namespace, &names::config(&name), "the configuration").await?;
    let genesis = names::genesis(network_name);
    let genesis = reading::if_watched(context, source, &namespace, &genesis, "the genesis").await?;
    // Use the cache: no irreversible step depends on the certificates, and those of 100 nodes take 100 kB.
    let certificates = context.caches.config_maps.last_watched(&(namespace.clone(), names::certificates(network_name)));
    let pod: Option<Pod> = reading::one(context, pod_source, &namespace, &name, "the pod").await?;
    let survey_pod = survey_pod(context, node).await?;

    // A slightly stale list is harmless: when a missing node reaches the cache, it triggers another reconcile of this
    // one.
    let nodes = context.caches.nodes.of_network(&namespace, network_name);
    let is_on_trial = is_on_trial(context, node, network.as_ref(), pod.as_ref(), &nodes);

    let validators: Vec<Validator> =
        reading::of_network(context, source, &namespace, network_name, "the Validators").await?;
    let listed = network.as_ref().map(|network| validator_names(network, genesis.as_ref()));
    let retired = network.as_ref().zip(listed.as_ref()).map(|(network, listed)| retired_nodes(network, listed, &nodes));
    let (voters, followers) = listed.map_or_default(|listed| voters_and_followers(&nodes, &listed, &validators));
    let key_rotator = validators.iter().find(|validator| replacement::may_rotate(validator, &name));

    let keepers = other_keepers(context, source, node, &nodes, claim.as_ref()).await?;

    let key = (namespace, name);
    let target = pod.as_ref().and_then(|pod| probe_target(pod, network.as_ref()));
    let Polled { reported, idle, last_height } = poll(context, source, &key, target).await;

    let mut observed = Observed {
        now: Timestamp::now(),
        has_policy: has_policy(context, &key.0, network_name).await?,
        addresses: address::Addresses::default(),
        authorization: None,
        network,
        claim,
        config,
        genesis,
        certificates,
        followers,
        voters,
        replaced: retired.unwrap_or_default(),
        keepers,
        backups: nodes.iter().filter(|node| node.spec.template.backup.is_some()).map(|node| node.name_any()).collect(),
        key_rotator: key_rotator.map(kube::ResourceExt::name_any),
        replaced_by: successor(node, &nodes, &validators),
        pod,
        survey_pod,
        is_on_trial,
        reported,
        idle,
        last_height,
        limits: context.settings.healing,
        platform: context.settings.platform,
        default_pull_secrets: context.settings.default_pull_secrets.clone(),
    };
    observed.addresses = Box::pin(address::observe(context, source, node, &observed, &validators)).await?;
    observed.authorization = Box::pin(peering::authorization(context, node, &observed, &validators)).await;
    Ok(observed)
}

async fn survey_pod(context: &Context, node: &BizraNode) -> Result<Option<Pod>, ReconcileError> {
    let namespace = node.namespace().unwrap_or_default();
    let name = survey::name(&node.name_any());
    let pod: Option<Pod> = reading::if_watched(context, Source::Cache, &namespace, &name, "the pod").await?;
    Ok(pod.filter(|pod| ownership(&pod.metadata, node) == Ownership::Ours))
}

fn is_on_trial(
    context: &Context,
    node: &BizraNode,
    network: Option<&Network>,
    pod: Option<&Pod>,
    nodes: &[Arc<BizraNode>],
) -> bool {
    let Some((network, pod)) = network.zip(pod) else { return false };
    canary::is_on_trial(network, node, pod, nodes.iter().map(Arc::as_ref), &context.settings.default_image)
}

/// The network's other nodes that keep all their blocks. Their PVCs are read only if this node's `claim` is deleted.
async fn other_keepers(
    context: &Context,
    source: Source,
    node: &BizraNode,
    nodes: &[Arc<BizraNode>],
    claim: Option<&PersistentVolumeClaim>,
) -> Result<Vec<Keeper>, ReconcileError> {
    let name = node.name_any();
    let mut keepers = history::keepers(nodes.iter().map(Arc::as_ref).filter(|other| other.name_any() != name));
    if claim.is_some_and(|claim| claim.metadata.deletion_timestamp.is_some()) {
        let namespace = node.namespace().unwrap_or_default();
        let claims: Vec<PersistentVolumeClaim> =
            reading::of_network(context, source, &namespace, &node.spec.network_ref.name, "the PVCs").await?;
        mark_deleted_volumes(&mut keepers, &claims);
    }
    Ok(keepers)
}

/// What the poller knows about a node. The fields are those of [`Observed`].
struct Polled {
    reported: ReportedStatus,
    idle: SignedDuration,
    last_height: Option<u64>,
}

/// Starts polling the `target`, or stops polling the node if there is none.
async fn poll(context: &Context, source: Source, key: &ObjectKey, target: Option<ProbeTarget>) -> Polled {
    let last_height = context.probes.last_height(key);
    let Some(target) = target else {
        context.probes.forget(key);
        let reported = ReportedStatus::Unknown("its container is not running".to_owned());
        return Polled { reported, idle: SignedDuration::ZERO, last_height };
    };

    let pod_uid = target.pod_uid.clone();
    context.probes.start_polling(key.clone(), target);
    let idle = SignedDuration::try_from(context.probes.idle(key, &pod_uid)).unwrap_or(SignedDuration::MAX);
    let reported = match source {
        Source::Cache => context.probes.latest(key, &pod_uid),
        Source::Live => Box::pin(context.probes.recent(key, &pod_uid)).await,
    };
    Polled { reported, idle, last_height }
}

/// The replaced nodes, and those of the `listed` genesis validators that exceed `spec.validators` and no longer exist.
pub(super) fn retired_nodes(network: &Network, listed: &[String], nodes: &[Arc<BizraNode>]) -> Vec<String> {
    let is_removed = |name: &&String| {
        names::validator_ordinal(&network.name_any(), name).is_some_and(|ordinal| ordinal >= network.spec.validators)
            && nodes.iter().all(|node| node.metadata.name.as_ref() != Some(*name))
    };
    let replaced = nodes.iter().filter(|node| quorum::is_replaced(node)).map(|node| node.name_any());
    replaced.chain(listed.iter().filter(is_removed).cloned()).collect()
}

/// The node that has replaced this one. A replaced node stays stopped while its Validator is being recreated.
fn successor(node: &BizraNode, nodes: &[Arc<BizraNode>], validators: &[Validator]) -> Option<String> {
    let name = node.name_any();
    let decides = |validator: &Validator| {
        validator.spec.node_ref.name == name
            && validator.status.as_ref().is_some_and(|status| !status.conditions.is_empty())
    };
    if quorum::is_replaced(node)
        && !validators.iter().any(decides)
        && let Some(other) = nodes.iter().find(|other| other.annotations().get(labels::REPLACES) == Some(&name))
    {
        return Some(other.name_any());
    }
    validators.iter().find_map(|validator| replacement::successor(validator, node))
}

/// Returns the current and future validators, and all nodes, both without the `listed` ones that every node already has
/// as peers. Sorted oldest first, so that a new node never displaces an existing one.
fn voters_and_followers(
    nodes: &[Arc<BizraNode>],
    listed: &[String],
    validators: &[Validator],
) -> (Vec<String>, Vec<String>) {
    // A replacement keeps voting while its Validator is being recreated.
    let replacements = nodes.iter().filter(|node| node.annotations().contains_key(labels::REPLACES));
    let replacements: Vec<String> =
        replacements.filter(|node| quorum::has_power(node)).map(|node| node.name_any()).collect();
    let active = nodes.iter().map(|node| &node.metadata).filter(|node| node.deletion_timestamp.is_none());
    let mut nodes: Vec<_> = active.filter_map(|node| Some((&node.creation_timestamp, node.name.as_ref()?))).collect();
    nodes.sort_unstable();
    let names = nodes.into_iter().map(|(_, name)| name).filter(|name| !listed.contains(name)).cloned();
    let is_voter = |name: &String| {
        replacements.contains(name)
            || validators.iter().any(|validator| replacement::nodes(validator).any(|node| node == name.as_str()))
    };
    let (voters, others): (Vec<String>, Vec<String>) = names.partition(is_voter);
    (voters.clone(), voters.into_iter().chain(others).collect())
}

async fn has_policy(context: &Context, namespace: &str, network: &str) -> Result<bool, ReconcileError> {
    let name = names::network_policy(network);
    let policy: Option<NetworkPolicy> =
        reading::if_watched(context, Source::Cache, namespace, &name, "the network policy").await?;
    Ok(policy.is_some_and(|policy| policy.labels().get(labels::MANAGED_BY).is_some_and(|by| by == labels::MANAGER)))
}

/// The address to poll, once the node has started.
fn probe_target(pod: &Pod, network: Option<&Network>) -> Option<ProbeTarget> {
    let status = pod.status.as_ref()?;
    if !quorum::container_runs(pod) || startup::is_waiting(pod) {
        return None;
    }
    Some(ProbeTarget {
        pod_uid: pod.uid()?,
        address: status.pod_ip.as_ref()?.parse().ok()?,
        network_uid: network?.uid()?,
    })
}
