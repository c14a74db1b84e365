//! Reads a network's Kubernetes resources and the latest polled statuses of its nodes.
//!
//! [`observe`] collects every input of the plan in one [`Observed`], so that planning needs no I/O. Its [`Source`] says
//! whether the resources come from the watch caches or from the API server. A plan with an irreversible step needs the
//! latter.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use k8s_openapi::{
    api::{
        apps::v1::Deployment,
        core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret, Service},
        networking::v1::NetworkPolicy,
        policy::v1::PodDisruptionBudget,
    },
    jiff::Timestamp,
};
use kube::ResourceExt as _;

use super::{authorities::StoredAuthority, canary, ceremony::wanted_names, owners, validator_names};
use crate::{
    api::{BizraNode, Network, NetworkPolicyMode, ServiceBackends, Validator},
    chain::{ResumePoint, Validators},
    controllers::{
        Context, ReconcileError, caches,
        reading::{self, Source},
        validator::replacement,
    },
    domain::{
        ownership::{Ownership, ownership},
        quorum::{self, PodSummary},
    },
    probe::{ReportedStatus, projection::store_error},
    resources::{
        config_map,
        gateway::{self, Role},
        labels, names,
        platform::Platform,
        projection,
    },
    runtime::named,
};

/// All inputs to the plan.
#[derive(Clone)]
pub struct Observed {
    /// Time of the observation.
    pub now: Timestamp,
    /// This operator's namespace, the only one allowed to reach the nodes' admin ports.
    pub operator_namespace: String,
    /// Platform requirements that apply to every pod.
    pub platform: Platform,
    /// Names of the image pull Secrets for pods whose spec lists none.
    pub default_pull_secrets: Vec<String>,
    /// Every `BizraNode` that references this network, and any other that has a desired name.
    pub nodes: Vec<BizraNode>,
    /// The network's Validators, and any other that has a desired name.
    pub validators: Vec<Validator>,
    /// The pods that the plan needs, from a single list, because the ceremony requires a consistent view.
    pub pods: Vec<Pod>,
    /// Summaries of the other pods, by name: [bystanders](quorum::is_bystander) that have a certificate. A network may
    /// have a hundred, and is reconciled whenever one changes.
    pub bystanders: BTreeMap<String, PodSummary>,
    /// The latest statuses of the nodes in these pods, by node name.
    pub statuses: BTreeMap<String, ReportedStatus>,
    /// The validator set by which the nodes' reports are weighted, if known.
    pub validator_set: Option<ResumePoint>,
    /// The keys and powers of that set, once a node has supplied them.
    pub proven: Option<Arc<Validators>>,
    /// The network's PVCs.
    pub claims: Vec<PersistentVolumeClaim>,
    /// The genesis.
    pub genesis: Option<ConfigMap>,
    /// The Secret with the owners' seed. It is read only while there is no genesis or the Network is being deleted.
    pub owners: Option<Secret>,
    /// The certificates.
    pub certificates: Option<ConfigMap>,
    /// The headless Service.
    pub nodes_service: Option<Service>,
    /// The Service for clients.
    pub api_service: Option<Service>,
    /// The disruption budget.
    pub budget: Option<PodDisruptionBudget>,
    /// The policy that isolates the nodes.
    pub policy: Option<NetworkPolicy>,
    /// The policy that lets clients reach full nodes.
    pub clients_policy: Option<NetworkPolicy>,
    /// The gateway's resources, or the read error.
    pub gateway: Result<gateway::Parts, String>,
    /// The gateway's pods. Read only while the Network waits for the gateway.
    pub gateway_pods: Vec<Pod>,
    /// The projections' resources, or the read error.
    pub projections: Result<projection::Parts, String>,
    /// The projections' pods. Read only if a projection is unavailable, or if there is neither a genesis nor a node
    /// yet.
    pub projection_pods: Vec<Pod>,
    /// Why those of them that are running cannot write to their stores, by pod name.
    pub store_errors: BTreeMap<String, String>,
    /// The resources of the backup.
    pub backup: super::backup::Parts,
    /// The CAs: one, or two during a rotation.
    pub authorities: Vec<StoredAuthority>,
    /// The name and error of a CA Secret that cannot be read.
    pub unreadable_authority: Option<String>,
}

impl Observed {
    /// How many pods there are.
    pub fn pods_left(&self) -> usize {
        self.pods.len() + self.bystanders.len()
    }
}

/// Names of the nodes whose pods are always read: current and future validators, and the holder of the permit.
fn essential_nodes(network: &Network, genesis: Option<&ConfigMap>, validators: &[Validator]) -> BTreeSet<String> {
    let permit = network.status.as_ref().and_then(|status| status.permit.as_ref());
    let of_validators = validators.iter().flat_map(replacement::nodes).map(str::to_owned);
    validator_names(network, genesis)
        .into_iter()
        .chain(wanted_names(network))
        .chain(permit.map(|permit| permit.node.clone()))
        .chain(of_validators)
        .collect()
}

/// Rereads the network. Returns `None` if it was deleted or recreated.
pub async fn network(context: &Context, source: Source, network: &Network) -> Result<Option<Network>, ReconcileError> {
    let namespace = network.namespace().unwrap_or_default();
    let live: Option<Network> = reading::one(context, source, &namespace, &network.name_any(), "the Network").await?;
    Ok(live.filter(|live| live.uid() == network.uid()))
}

/// Reads all inputs to the plan.
pub async fn observe(context: &Context, source: Source, network: &Network) -> Result<Observed, ReconcileError> {
    let namespace = network.namespace().unwrap_or_default();
    let name = network.name_any();

    // Cached reads are safe: every BizraNode write follows a live read, and Validators are only ever created.
    let own = wanted_names(network);
    let nodes: Vec<BizraNode> =
        reading::of_network_or_named(context, source, &namespace, &name, &own, "the BizraNodes").await?;
    let validators: Vec<Validator> =
        reading::of_network_or_named(context, source, &namespace, &name, &own, "the Validators").await?;

    // Read PVCs first, so that they are no newer than the pods that refer to them.
    let claims = reading::of_network(context, source, &namespace, &name, "the PVCs").await?;
    let Pods { read: pods, bystanders, statuses } = read_pods(context, source, network, &nodes, &validators).await?;

    let (authorities, unreadable_authority) = authorities(context, source, network).await?;
    let reader = Reader { context, source, namespace: &namespace };
    let genesis = reader.one(&names::genesis(&name), "the genesis").await?;

    // Gateways and projections hold no irreplaceable data, so cached reads suffice.
    let cached = Reader { source: Source::Cache, ..reader };
    let projections = projections(cached, network).await;
    // Only a network's first nodes can be affected by what a previous network left on their hosts.
    let is_bare = genesis.is_none() && !nodes.iter().any(|node| ownership(&node.metadata, network) == Ownership::Ours);
    let projection_pods = match &projections {
        Ok(parts) => projection_pods(context, network, parts, is_bare).await?,
        Err(_) => Vec::new(),
    };

    let has_clients_policy = is_isolated(network) && network.spec.service.backends == ServiceBackends::FullNodes;
    let needs_owners = genesis.is_none() || network.metadata.deletion_timestamp.is_some();
    Ok(Observed {
        backup: super::backup::observe(context, network, &nodes, genesis.as_ref()).await?,
        now: Timestamp::now(),
        operator_namespace: context.settings.operator_namespace.clone(),
        platform: context.settings.platform,
        default_pull_secrets: context.settings.default_pull_secrets.clone(),
        nodes,
        validators,
        pods,
        bystanders,
        statuses,
        validator_set: context.probes.resume_point(&network.uid().unwrap_or_default()),
        proven: context.probes.validators(&network.uid().unwrap_or_default()),
        claims,
        genesis,
        owners: if needs_owners { owners::read(context, network).await? } else { None },
        certificates: reader.one(&names::certificates(&name), "the certificates").await?,
        nodes_service: reader.one(&names::nodes_service(&name), "the Services").await?,
        api_service: reader.one(&names::api_service(&name), "the Services").await?,
        budget: reader.one(&names::disruption_budget(&name), "the disruption budget").await?,
        policy: reader.optional(&names::network_policy(&name), "the network policy", is_isolated(network)).await?,
        clients_policy: reader
            .optional(&names::clients_policy(&name), "the network policy", has_clients_policy)
            .await?,
        gateway: gateway(cached, network).await.map_err(|error| error.to_string()),
        projections: projections.map_err(|error| error.to_string()),
        gateway_pods: gateway_pods(context, network).await,
        store_errors: store_errors(&projection_pods).await,
        projection_pods,
        authorities,
        unreadable_authority,
    })
}

/// The network's pods and their nodes' latest statuses. The fields are those of [`Observed`].
#[derive(Default)]
struct Pods {
    read: Vec<Pod>,
    bystanders: BTreeMap<String, PodSummary>,
    statuses: BTreeMap<String, ReportedStatus>,
}

async fn read_pods(
    context: &Context,
    source: Source,
    network: &Network,
    nodes: &[BizraNode],
    validators: &[Validator],
) -> Result<Pods, ReconcileError> {
    let namespace = network.namespace().unwrap_or_default();
    let name = network.name_any();
    let Pods { bystanders, mut statuses, .. } = match source {
        Source::Cache => find_bystanders(context, network, nodes, validators).await?,
        Source::Live => Pods::default(),
    };

    let is_read = |name: &str| !bystanders.contains_key(name);
    let read: Vec<Pod> = reading::some_of_network(context, source, &namespace, &name, "the pods", is_read).await?;
    for pod in &read {
        let reported = context.probes.latest(&(namespace.clone(), pod.name_any()), &pod.uid().unwrap_or_default());
        statuses.insert(pod.name_any(), reported);
    }
    Ok(Pods { read, bystanders, statuses })
}

/// Finds the pods that need not be read in full.
async fn find_bystanders(
    context: &Context,
    network: &Network,
    nodes: &[BizraNode],
    validators: &[Validator],
) -> Result<Pods, ReconcileError> {
    let namespace = network.namespace().unwrap_or_default();
    let name = network.name_any();

    // These two only determine which pods can be skipped. The copies that the plan uses are read after the pods.
    let cached_map = |name: String| context.caches.config_maps.last_watched(&(namespace.clone(), name));
    let genesis = cached_map(names::genesis(&name));
    let certificates = cached_map(names::certificates(&name));
    let essential_nodes = essential_nodes(network, genesis.as_deref(), validators);
    let certificates = certificates.as_ref().and_then(|certificates| certificates.data.as_ref());
    let has_certificate =
        |node: &str| certificates.is_some_and(|data| data.contains_key(&config_map::certificate_key(node)));

    let mut summaries = reading::pod_summaries(context, &namespace, &name).await?;
    let mut statuses = BTreeMap::new();
    summaries.retain(|name, summary| {
        let Some(node) = named(nodes, name) else { return false };
        let is_needed = essential_nodes.contains(name) || node.spec.template.backup.is_some();
        if is_needed || !has_certificate(name) || canary::is_canary(network, node) {
            return false;
        }

        let reported = context.probes.latest(&(namespace.clone(), name.clone()), &summary.uid);
        let is_bystander = quorum::is_bystander(node, summary, &reported);
        if is_bystander {
            statuses.insert(name.clone(), reported);
        }
        is_bystander
    });
    Ok(Pods { read: Vec::new(), bystanders: summaries, statuses })
}

/// Reads the projections' pods if a projection is unavailable, or if the network has neither a genesis nor a node.
async fn projection_pods(
    context: &Context,
    network: &Network,
    parts: &projection::Parts,
    is_bare: bool,
) -> Result<Vec<Pod>, ReconcileError> {
    let is_unavailable = parts.deployments.iter().any(|live| available(live) == 0);
    if !is_bare && !is_unavailable {
        return Ok(Vec::new());
    }

    let selector: Vec<String> =
        projection::selector(&network.name_any()).into_iter().map(|(key, value)| format!("{key}={value}")).collect();
    let namespace = network.namespace().unwrap_or_default();
    let pods = reading::list(&context.client, &namespace, &selector.join(","), "the projections' pods").await;
    // For a running network these pods only add detail to a condition, so a read error can be ignored.
    if is_bare { pods } else { Ok(pods.unwrap_or_default()) }
}

/// These pods only add detail to a condition, so a read error is ignored.
async fn gateway_pods(context: &Context, network: &Network) -> Vec<Pod> {
    let waits = network.status.as_ref().map_or_default(|status| status.waits.as_slice());
    if !waits.iter().any(|wait| wait.condition == crate::api::condition::GATEWAY_READY) {
        return Vec::new();
    }
    let selector: Vec<String> =
        Role::Gateway.selector(&network.name_any()).into_iter().map(|(key, value)| format!("{key}={value}")).collect();
    let namespace = network.namespace().unwrap_or_default();
    reading::list(&context.client, &namespace, &selector.join(","), "the gateway's pods").await.unwrap_or_default()
}

async fn store_errors(pods: &[Pod]) -> BTreeMap<String, String> {
    let is_unready = |pod: &&Pod| {
        let mut containers = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
        containers
            .any(|container| !container.ready && container.state.as_ref().is_some_and(|now| now.running.is_some()))
    };
    let asked = pods.iter().filter(is_unready).map(async |pod| Some((pod.name_any(), store_error(pod).await?)));
    futures::future::join_all(asked).await.into_iter().flatten().collect()
}

/// Reads the network's CAs, and the error of any unreadable CA Secret. Secrets are not watched and a growing network is
/// reconciled constantly, so a single CA is cached briefly. A CA is created or deleted only after a live read.
async fn authorities(
    context: &Context,
    source: Source,
    network: &Network,
) -> Result<(Vec<StoredAuthority>, Option<String>), ReconcileError> {
    let uid = network.uid().unwrap_or_default();
    if source == Source::Cache
        && let Some(sole) = context.sole_authority(network)
    {
        return Ok((vec![sole], None));
    }

    context.cache_sole_authority(network, None);
    let own = &context.settings.operator_namespace;
    let selector = format!("{}={uid}", labels::NETWORK_UID);
    let secrets: Vec<Secret> = reading::list(&context.client, own, &selector, "the certificate authorities").await?;

    let mut authorities = Vec::new();
    let mut unreadable = None;
    for secret in secrets {
        let name = secret.name_any();
        match StoredAuthority::read(secret) {
            Ok(stored) => authorities.extend(stored),
            Err(error) => {
                unreadable = Some(format!(
                    "Secret {own}/{name} cannot be read: {error}; restore it from a backup, or delete it to get a new CA"
                ));
            }
        }
    }

    if let [sole] = authorities.as_slice()
        && unreadable.is_none()
    {
        context.cache_sole_authority(network, Some(sole.clone()));
    }
    Ok((authorities, unreadable))
}

/// True if the spec asks for network policies.
pub(super) fn is_isolated(network: &Network) -> bool {
    network.spec.network_policy.mode == NetworkPolicyMode::DefaultDeny
}

/// Reads objects of one namespace from one source.
#[derive(Clone, Copy)]
struct Reader<'a> {
    context: &'a Context,
    source: Source,
    namespace: &'a str,
}

impl Reader<'_> {
    async fn one<K: caches::CachedKind>(self, name: &str, what: &'static str) -> Result<Option<K>, ReconcileError> {
        reading::one(self.context, self.source, self.namespace, name, what).await
    }

    /// Reads an optional object. A cache miss is confirmed with a live read only if the object should exist.
    async fn optional<K: caches::CachedKind>(
        self,
        name: &str,
        what: &'static str,
        is_wanted: bool,
    ) -> Result<Option<K>, ReconcileError> {
        if is_wanted {
            return self.one(name, what).await;
        }
        reading::if_watched(self.context, self.source, self.namespace, name, what).await
    }

    /// Reads optional objects of the gateway or the projections.
    async fn several<K: caches::CachedKind>(
        self,
        names: &[&String],
        is_wanted: bool,
    ) -> Result<Vec<K>, ReconcileError> {
        let mut found = Vec::new();
        for name in names {
            found.extend(self.optional(name, "gateway and projections", is_wanted).await?);
        }
        Ok(found)
    }
}

async fn gateway(reader: Reader<'_>, network: &Network) -> Result<gateway::Parts, ReconcileError> {
    let name = network.name_any();
    let envoy = names::gateway(&name);
    let spec = network.spec.gateway.as_ref();
    let mut parts = gateway::Parts {
        config_maps: reader.several(&[&envoy], spec.is_some()).await?,
        budgets: reader.several(&[&envoy], spec.is_some()).await?,
        autoscalers: reader.several(&[&envoy], spec.is_some_and(gateway::is_autoscaled)).await?,
        ..gateway::Parts::default()
    };

    for role in Role::ALL {
        let is_wanted = spec.is_some_and(|spec| gateway::roles(spec).contains(&role));
        let own = role.name(&name);
        let service = if role == Role::Gateway { names::backends_service(&name) } else { own.clone() };
        parts.services.extend(reader.several::<Service>(&[&service], is_wanted).await?);
        parts.policies.extend(reader.several::<NetworkPolicy>(&[&own], is_wanted && is_isolated(network)).await?);
        parts.deployments.extend(reader.several::<Deployment>(&[&own], is_wanted).await?);
    }
    Ok(parts)
}

async fn projections(reader: Reader<'_>, network: &Network) -> Result<projection::Parts, ReconcileError> {
    let Reader { context, source, namespace } = reader;
    let name = network.name_any();
    let wanted = network.spec.projections.iter().map(|projection| names::projection(&name, &projection.name));
    let wanted: Vec<String> = wanted.collect();

    // Projections that were removed from the spec are found by name.
    let is_removed = |other: &str| names::is_projection(&name, other) && !wanted.iter().any(|wanted| wanted == other);
    let mut deployments: Vec<Deployment> =
        reading::some_of_network(context, source, namespace, &name, "the projections", is_removed).await?;
    deployments.extend(reader.several(&wanted.iter().collect::<Vec<_>>(), true).await?);

    let nodes = names::full_nodes(&name);
    let history = names::history(&name);
    let policy = names::projections(&name);
    Ok(projection::Parts {
        services: reader.several(&[&nodes, &history], !wanted.is_empty()).await?,
        policies: reader.several(&[&nodes, &policy], !wanted.is_empty() && is_isolated(network)).await?,
        deployments,
    })
}

/// How many pods of a Deployment are ready.
pub(super) fn available(deployment: &Deployment) -> i32 {
    deployment.status.as_ref().and_then(|status| status.available_replicas).unwrap_or(0)
}
