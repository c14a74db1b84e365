//! What there is, and the node's own latest word.

use std::sync::Arc;

use k8s_openapi::{
    api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod},
    jiff::{SignedDuration, Timestamp},
};
use kube::ResourceExt as _;

use super::heal::HealingLimits;
use crate::{
    api::{BizraNode, Network, Validator},
    controllers::{
        Context, ReconcileError,
        network::{canary, validator_names},
        reading::{self, Source},
        validator::replacement,
    },
    domain::{
        ownership::{Ownership, ownership},
        quorum,
    },
    probe::{ProbeTarget, Word},
    resources::{names, platform::Platform},
};

/// All a plan is made from.
#[derive(Clone, Debug)]
pub struct Observed {
    /// Time of the observation.
    pub now: Timestamp,
    /// The node's Network, if it is there.
    pub network: Option<Network>,
    /// The volume claim of the node's name.
    pub claim: Option<PersistentVolumeClaim>,
    /// The configuration.
    pub config: Option<ConfigMap>,
    /// The genesis of the network.
    pub genesis: Option<ConfigMap>,
    /// The certificates of the network.
    pub certificates: Option<Arc<ConfigMap>>,
    /// Names of the network's nodes that are not in its genesis: those that validate or are to, then the others, oldest first.
    pub followers: Vec<String>,
    /// Names of those among them that validate, or are to.
    pub voters: Vec<String>,
    /// The Validator that can put another key in the place of this node's on the chain.
    pub keeper: Option<String>,
    /// The node that validates in this one's place.
    pub replaced_by: Option<String>,
    /// The pod of the node's name.
    pub pod: Option<Pod>,
    /// That pod tries an image before validators get it.
    pub is_on_trial: bool,
    /// What the node in that pod says.
    pub word: Word,
    /// For how long it has come no further, as far as this operator has looked on.
    pub idle: SignedDuration,
    /// The height it was last known to have, if it has fallen silent since.
    pub last_height: Option<u64>,
    /// How long to wait before something is done about it.
    pub limits: HealingLimits,
    /// What the cluster wants of every pod.
    pub platform: Platform,
}

/// The node as it is now; none if it is gone or another one.
pub async fn node(context: &Context, source: Source, node: &BizraNode) -> Result<Option<BizraNode>, ReconcileError> {
    let namespace = node.namespace().unwrap_or_default();
    let live: Option<BizraNode> = reading::one(context, source, &namespace, &node.name_any(), "the BizraNode").await?;
    Ok(live.filter(|live| live.uid() == node.uid()))
}

impl Observed {
    /// True of a node that has no power by its status, nor by what it has said since: only such a one is repaired without a permit.
    pub fn is_full_node(&self, node: &BizraNode) -> bool {
        quorum::is_full_node(node) && !quorum::has_power_now(node, self.word.status())
    }

    /// True of a node that neither the Network nor a Validator means to validate.
    pub fn follows(&self, node: &BizraNode) -> bool {
        let name = node.name_any();
        let is_own = self.network.as_ref().is_some_and(|network| ownership(&node.metadata, network) == Ownership::Ours);
        !is_own && self.followers.contains(&name) && !self.voters.contains(&name)
    }
}

/// Reads everything.
pub async fn observe(context: &Context, source: Source, node: &BizraNode) -> Result<Observed, ReconcileError> {
    let namespace = node.namespace().unwrap_or_default();
    let name = node.name_any();
    let network_name = &node.spec.network_ref.name;

    let network: Option<Network> = reading::one(context, source, &namespace, network_name, "the Network").await?;
    let claim: Option<PersistentVolumeClaim> =
        reading::one(context, source, &namespace, &names::claim(&name), "the PVC").await?;
    // Without a volume all that is planned is to make one; configuration and pod only show how things stand.
    let of_pod = if claim.is_some() { source } else { Source::Cache };
    let config = reading::if_watched(context, of_pod, &namespace, &names::config(&name), "the configuration").await?;
    let genesis = names::genesis(network_name);
    let genesis = reading::if_watched(context, source, &namespace, &genesis, "the genesis").await?;
    // Nothing that cannot be taken back depends on them, and those of a hundred nodes are a hundred kilobytes.
    let certificates = context.caches.config_maps.last_told(&(namespace.clone(), names::certificates(network_name)));
    let pod: Option<Pod> = reading::one(context, of_pod, &namespace, &name, "the pod").await?;
    // A list that is a moment old harms nobody, and whoever is missing in it brings this node back.
    let nodes = context.caches.nodes.of_network(&namespace, network_name);
    let default_image = &context.settings.default_image;
    let tries =
        |(network, pod)| canary::is_on_trial(network, (node, pod), nodes.iter().map(Arc::as_ref), default_image);
    let is_on_trial = network.as_ref().zip(pod.as_ref()).is_some_and(tries);
    let validators: Vec<Validator> =
        reading::of_network(context, source, &namespace, network_name, "the Validators").await?;
    let listed = network.as_ref().map(|network| validator_names(network, genesis.as_ref()));
    let (voters, followers) = listed.map(|listed| followers(&nodes, &listed, &validators)).unwrap_or_default();
    let keeper = validators.iter().find(|validator| replacement::may_rotate(validator, &name));
    let keeper = keeper.map(kube::ResourceExt::name_any);
    let replaced_by = validators.iter().find_map(|validator| replacement::successor(validator, node));

    let key = (namespace, name);
    let (mut idle, last_height) = (SignedDuration::ZERO, context.probes.last_height(&key));
    let word = if let Some(target) = pod.as_ref().and_then(|pod| probe_target(pod, network.as_ref())) {
        let pod_uid = target.pod_uid.clone();
        context.probes.ask(key.clone(), target);
        idle = SignedDuration::try_from(context.probes.idle(&key, &pod_uid)).unwrap_or(SignedDuration::MAX);
        match source {
            Source::Cache => context.probes.latest(&key, &pod_uid),
            Source::Live => Box::pin(context.probes.recent(&key, &pod_uid)).await,
        }
    } else {
        context.probes.forget(&key);
        Word::Unknown("its container is not running".to_owned())
    };
    let (now, limits, platform) = (Timestamp::now(), context.settings.healing, context.settings.platform);
    Ok(Observed {
        now,
        network,
        claim,
        config,
        genesis,
        certificates,
        followers,
        voters,
        keeper,
        replaced_by,
        pod,
        is_on_trial,
        word,
        idle,
        last_height,
        limits,
        platform,
    })
}

/// Those that validate or are to, and all, except for whom everybody lists. Oldest first, so that a new node never takes the place of
/// another.
fn followers(nodes: &[Arc<BizraNode>], listed: &[String], validators: &[Validator]) -> (Vec<String>, Vec<String>) {
    let living = nodes.iter().map(|node| &node.metadata).filter(|node| node.deletion_timestamp.is_none());
    let mut nodes: Vec<_> = living.filter_map(|node| Some((&node.creation_timestamp, node.name.as_ref()?))).collect();
    nodes.sort_unstable();
    let names = nodes.into_iter().map(|(_, name)| name).filter(|name| !listed.contains(name)).cloned();
    let is_voter = |name: &String| {
        validators.iter().any(|validator| replacement::nodes(validator).any(|node| node == name.as_str()))
    };
    let (voters, others): (Vec<String>, Vec<String>) = names.partition(is_voter);
    (voters.clone(), voters.into_iter().chain(others).collect())
}

/// Where to ask, once the node's container runs.
fn probe_target(pod: &Pod, network: Option<&Network>) -> Option<ProbeTarget> {
    let status = pod.status.as_ref()?;
    if !quorum::container_runs(pod) {
        return None;
    }
    Some(ProbeTarget {
        pod_uid: pod.uid()?,
        address: status.pod_ip.as_ref()?.parse().ok()?,
        network_uid: network?.uid()?,
    })
}
