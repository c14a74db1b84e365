//! `Network`: a validator network. It controls its genesis validators and holds the settings that all nodes share.

use std::{collections::BTreeMap, time::Duration};

use bizra_proto::ceremony::GenesisAccount;
use bizra_proto::{
    parameters::Parameters,
    policy::{self, Policy},
};
use bizra_transaction::Address;
use k8s_openapi::{
    api::networking::v1::NetworkPolicyPeer,
    apimachinery::pkg::apis::meta::v1::{Condition, Time},
};
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    Activity, BackupStatus, GatewaySpec, MemberSpec, NodeTemplate, PeeringSpec, PeeringStatus, ProjectionSpec,
    Reconciliation,
    schema::{ENDPOINT, OBJECT_NAME},
};

/// Columns of `kubectl get`: name, type and path.
pub(super) const COLUMNS: &[(&str, &str, &str)] = &[
    ("Ready", "string", ".status.conditions[?(@.type==\"Ready\")].status"),
    ("Reason", "string", ".status.conditions[?(@.type==\"Ready\")].reason"),
    ("Validators", "integer", ".status.validators.ready"),
    ("Height", "integer", ".status.height"),
    ("Lag", "integer", ".status.lag"),
    ("Version", "string", ".status.version"),
    ("Age", "date", ".metadata.creationTimestamp"),
];

/// Desired state of a validator network.
#[derive(CustomResource, Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
#[kube(
    group = "bizra.io",
    version = "v1alpha1",
    kind = "Network",
    plural = "networks",
    shortname = "bnet",
    category = "bizra",
    namespaced,
    status = "NetworkStatus",
    derive = "PartialEq",
    doc = "A network of Byzantine-fault-tolerant validators."
)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [
    {
        "rule": "self.chainId == oldSelf.chainId",
        "message": "the chain id of a network cannot change; create a new Network for a new chain, or set spec.chainId back"
    },
    {
        "rule": "self.genesis == oldSelf.genesis",
        "message": "the genesis cannot change after the network is created; set spec.genesis back, and move funds with transactions"
    },
    {
        "rule": "!has(self.archive) || !self.archive",
        "message": "validators cannot be archives, because they must remain repairable; set archive on a NodePool instead"
    },
    {
        "rule": "self.validators >= 4 || (has(self.peering) && self.validators >= 1)",
        "fieldPath": ".validators",
        "message": "a network needs at least four validators to tolerate one fault; set spec.validators to 4 or more, or spec.activity to Hibernated to stop all pods temporarily (with spec.peering, one is enough)"
    },
    {
        "rule": "has(self.peering) || !has(self.genesis.external) || !self.genesis.external",
        "message": "a member of a chain with an external genesis must connect to the other members; set spec.peering"
    },
    {
        "rule": "!has(self.restore)",
        "message": "validators get no access to a bucket; set spec.backup, from which `kubectl bizra recover` restores, or set restore on a NodePool"
    },
    {
        "rule": "!has(oldSelf.genesisHash) || (has(self.genesisHash) && self.genesisHash == oldSelf.genesisHash)",
        "message": "spec.genesisHash cannot change once it is set; set it back, or delete the Network (its data is kept by default) and create it again"
    },
    {
        "rule": "!has(self.backup) || !has(self.backup.serviceAccountName) || self.backup.serviceAccountName != (has(self.serviceAccountName) ? self.serviceAccountName : 'default')",
        "message": "validators would share the backup's cloud identity; set spec.backup.serviceAccountName to a separate account"
    }
]))]
pub struct NetworkSpec {
    /// Identifier of the chain, included in the signature of every transaction and vote. Immutable.
    #[schemars(length(min = 1, max = 32), extend("x-kubernetes-validations" = [{
        "rule": "self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')",
        "message": "a chain id may contain only a-z, 0-9 and '-', and must not start or end with '-'"
    }]))]
    pub chain_id: String,

    /// Number of validators, all with the same initial voting power. A network of 3f + 1 validators tolerates f faults.
    /// After genesis, validators join and leave one at a time through transactions from their owners, and the highest
    /// ordinal leaves first. `Validator` objects that users create are not counted. The minimum is 4, or 1 with
    /// `peering`.
    #[serde(default = "default_validators")]
    #[schemars(extend("x-kubernetes-validations" = [
        {
            "rule": "self <= 31",
            "message": "a Network manages at most 31 validators; set spec.validators to 31 or less"
        }
    ]))]
    pub validators: i32,

    /// Initial state of the chain, apart from the validators. Immutable.
    #[serde(default)]
    pub genesis: GenesisSpec,

    /// Declares that the chain already exists. The operator then never creates a genesis, so applying this Network to
    /// an empty cluster cannot start a new chain with the same ID. Copy the value from `status.genesisHash`. Immutable
    /// once it is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64), regex(pattern = r"^[0-9a-f]{64}$"))]
    pub genesis_hash: Option<String>,

    /// Connects the validators to those of other clusters. If unset, the chain is confined to this Network, and no port
    /// is opened for other clusters. Setting or removing it restarts the nodes one at a time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peering: Option<PeeringSpec>,

    /// Owners in other clusters. The operator votes for their power limits, and the validators admit their nodes.
    /// Removing an entry changes no limit; to expel a member, set its `powerMax` to 0 first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 128), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["owner"]))]
    pub members: Vec<MemberSpec>,

    /// How validators gain voting power. With `Approval`, owners with more than two thirds of the power must approve
    /// it, and the operator votes for every `Validator` of this network. With `Stake`, any account that reserves a
    /// stake can join, so a funded attacker can halt the chain. On a running chain, the operator votes for this value
    /// with the owner keys that it holds. Requires protocol version 4; see the `PolicyApplied` condition.
    #[serde(default)]
    pub admission: Admission,

    /// Lowest fee that a transaction must pay, in base units, as a decimal string of at most 18 digits. The validator
    /// operations and votes of members and approved owners are exempt. It takes effect in the same way as `admission`.
    #[serde(default = "default_minimum_fee")]
    #[schemars(length(min = 1, max = 18), regex(pattern = r"^(0|[1-9][0-9]*)$"))]
    pub minimum_fee: String,

    /// Settings of every validator's pod and volume.
    #[serde(flatten)]
    pub template: NodeTemplate,

    /// The Service for clients, `<network>-api`.
    #[serde(default)]
    pub service: ServiceSpec,

    /// A gateway between the client Service and the nodes that enforces authentication, rate limits and timeouts. If
    /// unset, clients connect directly to the nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<GatewaySpec>,

    /// Projections, which keep external databases (read models) up to date with the chain. They read from full nodes,
    /// so the network needs a `NodePool`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub projections: Vec<ProjectionSpec>,

    /// Restricts access to the nodes over the pod network.
    #[serde(default)]
    pub network_policy: NetworkPolicySpec,

    /// OTLP/gRPC address of a trace collector, including the port, such as `http://collector.tracing:4317`. The nodes
    /// export spans for blocks, and for transactions whose clients record a trace. If unset, no spans are exported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512), regex(pattern = ENDPOINT))]
    pub traces_endpoint: Option<String>,

    /// PEM certificates of CAs that are trusted for an `https` address in `tracesEndpoint`, in addition to the public
    /// ones. The pods of nodes use no Secrets, so the certificates are given inline.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16_384), regex(pattern = "-----BEGIN CERTIFICATE-----"))]
    pub traces_ca: Option<String>,

    /// Lifetimes of the network's certificates and certificate authorities (CAs).
    #[serde(default)]
    pub certificates: CertificatesSpec,

    /// Names of `ConfigMap` objects, oldest first, that hold the documents with which the owners restarted the chain,
    /// under the key `restart.json`. A new pod applies them before its node starts. Without them, a node with an empty
    /// volume cannot join the chain.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(min = 1, max = 253), regex(pattern = OBJECT_NAME)))]
    pub restarts: Vec<String>,

    /// What happens to the volumes and the genesis when the Network is deleted. `Retain` keeps them, so that a new
    /// Network with the same name and chain ID resumes the chain. `Delete` removes them, and the chain is lost.
    #[serde(default)]
    pub deletion_policy: DeletionPolicy,

    /// Whether the operator reconciles this network. If `Paused`, the operator makes no changes to the network or the
    /// nodes that it controls, but still updates their status.
    #[serde(default)]
    pub reconciliation: Reconciliation,

    /// Whether the network runs. `Hibernated` deletes the pods of all its nodes at once and keeps the volumes, keys and
    /// genesis.
    #[serde(default)]
    pub activity: Activity,

    /// Time in seconds within which a restarted node must be in sync again, or the rolling update stops. If the
    /// revision has never been in sync on any node, that node is then rolled back.
    #[serde(default = "default_update_deadline")]
    #[schemars(range(min = 10, max = 86_400))]
    pub update_deadline_seconds: i32,

    /// Full nodes that run a new image before any validator does. If unset, the validators are updated right away, one
    /// at a time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub canary: Option<CanarySpec>,

    /// A revision, as shown in `status.revision`, that may be rolled out even though restarting a node loses the
    /// quorum. No block is finalized during such a restart. Required if one validator holds at least a third of the
    /// voting power.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64), extend("x-kubernetes-validations" = [{
        "rule": "self.matches('^[0-9a-f]{16}$')",
        "message": "not a valid revision; use the value of status.revision"
    }]))]
    pub allow_quorum_loss_for: Option<String>,

    /// Jailings that an administrator has investigated, by their `id` in `status.jailings`. The operator makes no
    /// automatic changes to validators until every jailing is listed here. Only an ID that appears in the status can be
    /// added.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 64),
        inner(length(max = 84), regex(pattern = r"^[0-9a-f]{64}@[1-9][0-9]*$")),
        extend("x-kubernetes-list-type" = "set")
    )]
    pub acknowledged_jailings: Vec<String>,
}

impl Network {
    /// The namespace of the operator that has claimed the network.
    pub fn operator(&self) -> Option<&str> {
        self.status.as_ref()?.operator.as_deref()
    }
}

impl NetworkSpec {
    /// The policy that the chain should have.
    pub fn policy(&self) -> Policy {
        let admission = match self.admission {
            Admission::Approval => policy::Admission::Approval,
            Admission::Stake => policy::Admission::Stake,
        };
        Policy { admission, minimum_fee: self.minimum_fee.parse().unwrap_or(0) }
    }
}

/// How validators gain voting power.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Admission {
    /// Owners with more than two thirds of the power approve each validator's power.
    #[default]
    Approval,
    /// Stake alone determines power. New members are on probation until they lead a block.
    Stake,
}

impl From<policy::Admission> for Admission {
    fn from(admission: policy::Admission) -> Self {
        match admission {
            policy::Admission::Approval => Self::Approval,
            policy::Admission::Stake => Self::Stake,
        }
    }
}

fn default_minimum_fee() -> String {
    "0".to_owned()
}

fn default_update_deadline() -> i32 {
    300
}

fn default_validators() -> i32 {
    4
}

/// The full nodes that run a new image first.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct CanarySpec {
    /// Name of the `NodePool` whose full nodes all receive the Network's image first. Other pools that do not set an
    /// image use the validators' image. Nodes of this pool that are validators wait like other validators.
    #[schemars(length(min = 1, max = 253), regex(pattern = OBJECT_NAME))]
    pub pool: String,
    /// Time in seconds for which every canary node must run the image, in sync and without a restart, before the first
    /// validator is updated.
    #[serde(default = "default_soak")]
    #[schemars(range(min = 1, max = 2_592_000))]
    pub soak_seconds: i32,
}

fn default_soak() -> i32 {
    600
}

/// Initial state of the chain.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct GenesisSpec {
    /// If true, the operator creates no genesis. It offers this Network's validators and accounts for a genesis
    /// ceremony, and waits for `kubectl bizra join`. Requires `spec.peering`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub external: bool,
    /// Accounts that are funded at height 0.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 1000), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["address"]))]
    pub accounts: Vec<GenesisAccountSpec>,
    /// Number of extra owner accounts, each funded with the stake for one validator, for validators that are added
    /// later through `spec.validators`. The operator manages their keys, as it does for the owners of the genesis
    /// validators.
    #[serde(default = "default_spare_validators")]
    #[schemars(range(min = 0, max = 96))]
    pub spare_validators: i32,
    /// Ledger parameters at height 0. Owners with more than two thirds of the voting power can change them on the
    /// chain, except for the epoch length.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parameters: Option<LedgerParametersSpec>,
}

fn default_spare_validators() -> i32 {
    16
}

impl Default for GenesisSpec {
    fn default() -> Self {
        Self { external: false, accounts: Vec::new(), spare_validators: default_spare_validators(), parameters: None }
    }
}

/// Parameters of the ledger.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct LedgerParametersSpec {
    /// Length of an epoch in blocks. The validator set changes only between epochs. An idle chain produces one block
    /// per second.
    #[serde(default = "default_epoch_blocks")]
    #[schemars(range(min = 32, max = 1_048_576), extend("multipleOf" = 16))]
    pub epoch_blocks: i32,
    /// Number of epochs between the release of stake and its payout. Evidence is accepted for the same period.
    #[serde(default = "default_unbonding_epochs")]
    #[schemars(range(min = 1, max = 1_024))]
    pub unbonding_epochs: i32,
    /// Base units of stake per unit of voting power. Each genesis validator starts with the stake for one unit.
    #[serde(default = "default_stake_per_power")]
    #[schemars(range(min = 1, max = 1_000_000_000_000_000_i64))]
    pub stake_per_power: i64,
    /// Share of its stake, in thousandths, that a validator loses for signing two conflicting votes.
    #[serde(default = "default_slash_per_mille")]
    #[schemars(range(min = 0, max = 1_000))]
    pub slash_per_mille: i32,
}

fn default_epoch_blocks() -> i32 {
    4_096
}

fn default_unbonding_epochs() -> i32 {
    64
}

fn default_stake_per_power() -> i64 {
    1_000
}

fn default_slash_per_mille() -> i32 {
    50
}

impl LedgerParametersSpec {
    /// Converts the spec to the genesis parameters.
    pub fn of_genesis(&self) -> Parameters {
        let number = |number: i32| u32::try_from(number).unwrap_or(0);
        Parameters {
            epoch_blocks: number(self.epoch_blocks).into(),
            unbonding_epochs: number(self.unbonding_epochs),
            stake_per_power: u64::try_from(self.stake_per_power).unwrap_or(0),
            slash_per_mille: u16::try_from(self.slash_per_mille).unwrap_or(0),
            ..Parameters::default()
        }
    }
}

/// An account that is funded at height 0.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
pub struct GenesisAccountSpec {
    /// Address of the account: `bizra1…`, or 64 lowercase hex digits.
    #[schemars(length(max = 64), extend("x-kubernetes-validations" = [{
        "rule": "self.matches('^([0-9a-f]{64}|bizra1[02-9ac-hj-np-z]{58})$')",
        "message": "an address must be `bizra1` and 58 more characters, or 64 lowercase hex digits"
    }]))]
    pub address: String,
    /// Balance in base units: a decimal number of at most 18 digits, as a string.
    #[schemars(length(max = 18), extend("x-kubernetes-validations" = [{
        "rule": "self.matches('^(0|[1-9][0-9]*)$')",
        "message": "a balance must be a whole number of base units in quotes, such as \"1000\""
    }]))]
    pub balance: String,
}

impl GenesisAccountSpec {
    /// The account as a genesis file has it, with a hex address. The API server cannot verify an address's checksum.
    pub fn of_genesis(&self) -> Result<GenesisAccount, String> {
        let address: Address = self.address.parse().map_err(|error| format!("account {}: {error}", self.address))?;
        Ok(GenesisAccount { address: address.to_string(), balance: self.balance.clone() })
    }
}

/// The Service for clients.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ServiceSpec {
    /// Type of the Service.
    #[serde(default, rename = "type")]
    pub type_: ServiceType,
    /// Annotations of the Service, for load balancers.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 32))]
    pub annotations: BTreeMap<String, String>,
    /// Load balancer implementation for a Service of type `LoadBalancer`. Defaults to the cluster's default
    /// implementation. It cannot change while the Service exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 316))]
    pub load_balancer_class: Option<String>,
    /// Client CIDR ranges that the load balancer admits, such as `203.0.113.0/24`. If unset, all addresses are
    /// admitted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 49)))]
    pub load_balancer_source_ranges: Vec<String>,
    /// Whether a `NodePort` or `LoadBalancer` Service routes external traffic only to pods on the receiving host
    /// (`Local`) or to any pod. Defaults to `Local` for a `LoadBalancer` with a gateway, and otherwise to `Cluster`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external_traffic_policy: Option<TrafficPolicy>,
    /// Whether the Service has both IPv4 and IPv6 addresses. Defaults to `SingleStack`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ip_family_policy: Option<IpFamilyPolicy>,
    /// Nodes behind the Service: all ready nodes (`AllNodes`), or only those of `NodePool` objects (`FullNodes`). Full
    /// nodes forward transactions to validators if they run at least the operator's version.
    #[serde(default)]
    pub backends: ServiceBackends,
    /// Origins from which browsers may call the REST API (CORS), such as `https://wallet.example`, or `*` for all. A
    /// change restarts the nodes one at a time. Node versions that do not support this setting fail to start.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(max = 262), regex(pattern = r"^(\*|https?://[!-.0-~]+)$")))]
    pub allowed_origins: Vec<String>,
}

/// How external traffic is routed.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrafficPolicy {
    /// To any pod. Pods see a host's address as the source.
    Cluster,
    /// Only to pods on the receiving host. Pods see the client's address.
    Local,
}

/// IP families of a Service.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum IpFamilyPolicy {
    /// The cluster's primary family.
    SingleStack,
    /// Both families if the cluster supports both.
    PreferDualStack,
    /// Both families; otherwise the Service cannot be created.
    RequireDualStack,
}

/// Which nodes serve clients.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ServiceBackends {
    /// Every ready node.
    #[default]
    AllNodes,
    /// Only the nodes of the network's `NodePool` objects. Validators serve no clients.
    FullNodes,
}

/// Type of a Service.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum ServiceType {
    #[default]
    ClusterIP,
    NodePort,
    LoadBalancer,
}

/// Restricts access to the nodes, or to their gateway, over the pod network. The cluster's CNI plugin must enforce
/// `NetworkPolicy`.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
pub struct NetworkPolicySpec {
    /// Whether the operator creates a `NetworkPolicy` that allows only the traffic listed here.
    #[serde(default)]
    pub mode: NetworkPolicyMode,

    /// `NetworkPolicy` peers that may use the gRPC and HTTP client ports. If unset, a `NodePort` or `LoadBalancer`
    /// Service admits every source, and any other Service admits the pods of this namespace. An empty list admits no
    /// clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub clients: Option<Vec<NetworkPolicyPeer>>,

    /// `NetworkPolicy` peers that may read the metrics. Defaults to pods with the label
    /// `app.kubernetes.io/name: prometheus` in this namespace, in the namespace `monitoring`, and in namespaces with
    /// the label `bizra.io/monitoring: "true"`. An empty list admits no peers. Kubelet probes are always allowed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub monitoring: Option<Vec<NetworkPolicyPeer>>,

    /// `NetworkPolicy` peers to which the nodes may send traces, on the port of `tracesEndpoint`. If unset, the peers
    /// are the namespace of the Service that `tracesEndpoint` names, or its IP address and all pods. For an external
    /// host name, they are all addresses. An empty list allows no traces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub traces: Option<Vec<NetworkPolicyPeer>>,
}

/// Whether the nodes are isolated.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NetworkPolicyMode {
    /// Deny all ingress and egress traffic that is not explicitly allowed.
    #[default]
    DefaultDeny,
    /// The operator creates no policy, and deletes any that it created earlier.
    Disabled,
}

/// Lifetimes of the network's certificates and of the CAs that sign them. Both are renewed without a restart after two
/// thirds of their lifetime. During a CA rotation, both the old and the new CA are trusted.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [{
    "rule": "self.authorityLifetimeSeconds >= 4 * self.nodeLifetimeSeconds",
    "message": "a CA must outlive the certificates that it signs and its own rotation; set certificates.authorityLifetimeSeconds to at least four times certificates.nodeLifetimeSeconds"
}]))]
pub struct CertificatesSpec {
    /// Lifetime of a node certificate, in seconds.
    #[serde(default = "default_node_lifetime")]
    #[schemars(range(min = 90, max = 31_536_000))]
    pub node_lifetime_seconds: i32,

    /// Lifetime of a CA certificate, in seconds.
    #[serde(default = "default_authority_lifetime")]
    #[schemars(range(min = 360, max = 630_720_000))]
    pub authority_lifetime_seconds: i32,

    /// Increase this number to rotate the CAs immediately.
    #[serde(default)]
    #[schemars(range(min = 0))]
    pub rotation: i32,
}

/// Ninety days.
fn default_node_lifetime() -> i32 {
    7_776_000
}

/// Ten years.
fn default_authority_lifetime() -> i32 {
    315_360_000
}

impl Default for CertificatesSpec {
    fn default() -> Self {
        Self {
            node_lifetime_seconds: default_node_lifetime(),
            authority_lifetime_seconds: default_authority_lifetime(),
            rotation: 0,
        }
    }
}

impl CertificatesSpec {
    /// How long a node's certificate is valid.
    pub fn node_lifetime(&self) -> Duration {
        Duration::from_secs(u64::try_from(self.node_lifetime_seconds).unwrap_or(0))
    }

    /// How long a CA certificate is valid.
    pub fn authority_lifetime(&self) -> Duration {
        Duration::from_secs(u64::try_from(self.authority_lifetime_seconds).unwrap_or(0))
    }
}

/// What happens to the data of a deleted Network.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DeletionPolicy {
    /// The volumes and the genesis are kept. A new Network with the same name and chain ID resumes the chain.
    #[default]
    Retain,
    /// Volumes and genesis are deleted. The chain is lost.
    Delete,
}

/// Observed state of a validator network.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct NetworkStatus {
    /// Generation of the spec that this status describes.
    #[serde(default)]
    pub observed_generation: i64,
    /// Namespace of the operator that manages this network. Other operators ignore the network.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub operator: Option<String>,
    /// URLs at which clients reach the network.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoints: Option<Endpoints>,
    /// What the backup can restore, as last reported by the backup node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupStatus>,
    /// This cluster's part in a chain across several clusters, and the state of the other members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peering: Option<PeeringStatus>,
    /// Conditions, by type.
    #[serde(default)]
    pub conditions: Vec<Condition>,
    /// Numbers of desired, ready and voting validators.
    #[serde(default)]
    pub validators: ValidatorCounts,
    /// Voting power, as the nodes report it.
    #[serde(default)]
    pub quorum: QuorumStatus,
    /// Highest finalized height that any node reports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub height: Option<i64>,
    /// Number of blocks by which the slowest reporting validator is behind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag: Option<i64>,
    /// Version of the running nodes, or a comma-separated list if their versions differ.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub version: Option<String>,
    /// The admission mode in force on the chain. The `PolicyApplied` condition explains a difference from the spec.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub admission: Option<Admission>,
    /// The minimum fee in force on the chain, in base units, as a decimal string.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 20))]
    pub minimum_fee: Option<String>,
    /// SHA-256 hash of the genesis file, in lowercase hex.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub genesis_hash: Option<String>,
    /// Desired revision of the node template.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub revision: Option<String>,
    /// The latest revision with which a validator was in sync.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub good_revision: Option<String>,
    /// Permit for the single node that may be down for a planned change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub permit: Option<Permit>,
    /// The revision whose rollout was stopped, and the cause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_revision: Option<FailedRevision>,
    /// Nodes that are not ready, at most ten.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 10))]
    pub offenders: Vec<Offender>,
    /// Validators that the chain has jailed. An entry remains until it is acknowledged and no node uses its key.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub jailings: Vec<Jailing>,
    /// The latest validator set that the operator has verified, starting from the genesis. The next operator to manage
    /// the network resumes verification from it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub validator_set: Option<ProvenSet>,
}

/// URLs of the client Service: the load balancer's address once it is assigned, otherwise the in-cluster address.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
pub struct Endpoints {
    /// URL of the gRPC API.
    #[schemars(length(max = 300))]
    pub grpc: String,
    /// URL of the REST API and the explorer.
    #[schemars(length(max = 300))]
    pub http: String,
}

/// A validator set, identified by its hash.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
pub struct ProvenSet {
    /// Epoch in which the set is active.
    pub epoch: i64,
    /// Hash of the set, as signed in the previous epoch, in lowercase hex.
    #[schemars(length(max = 64))]
    pub hash: String,
    /// Hash of the block that the epoch builds on, in lowercase hex.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub block: Option<String>,
}

/// A validator that signed two conflicting votes.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Jailing {
    /// ID to list in `spec.acknowledgedJailings`. It consists of the key and the height, so it cannot be known in
    /// advance.
    #[schemars(length(max = 84))]
    pub id: String,
    /// Name of the `Validator`.
    #[schemars(length(max = 63))]
    pub validator: String,
    /// Name of the validator's `BizraNode` when the jailing was detected.
    #[schemars(length(max = 63))]
    pub node: String,
    /// The jailed consensus key, in lowercase hex. It can never vote again.
    #[schemars(length(max = 64))]
    pub public_key: String,
    /// Height of the block that jailed the validator.
    pub height: i64,
    /// True if the operator has not fenced the node, because too much voting power would stop signing. To fence it
    /// anyway, set `spec.signing` on the `BizraNode`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fence_withheld: bool,
}

/// Permission to take one voting node down. A network has at most one permit at a time.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Permit {
    /// Why the node is taken down.
    #[serde(default)]
    pub purpose: PermitPurpose,
    /// Name of the `BizraNode`.
    #[schemars(length(max = 63))]
    pub node: String,
    /// UID of the pod that may be evicted; empty if the node had no pod.
    #[schemars(length(max = 64))]
    pub pod_uid: String,
    /// Target revision of the node template.
    #[schemars(length(max = 64))]
    pub revision: String,
    /// Time until which the pod may be evicted.
    pub expires_at: Time,
    /// Time by which the node must be in sync again.
    pub deadline_at: Time,
}

/// What a permit is for.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PermitPurpose {
    /// Recreate the pod with another revision.
    #[default]
    Change,
    /// Restart a stuck node.
    Restart,
    /// Move the database aside and resync it from peers.
    Resync,
    /// Replace missing or unusable keys.
    NewKeys,
}

/// A revision whose rollout was stopped.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct FailedRevision {
    /// The revision that failed.
    #[schemars(length(max = 64))]
    pub revision: String,
    /// The node that did not return to sync with this revision.
    #[schemars(length(max = 63))]
    pub node: String,
    /// Last observed state of that node.
    #[schemars(length(max = 512))]
    pub message: String,
    /// Revision that the node was rolled back to. Unset if the failed revision had been in sync on another node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub rolled_back_to: Option<String>,
}

/// Numbers of validators.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
pub struct ValidatorCounts {
    /// Number of validators that the spec requests.
    #[serde(default)]
    pub desired: i32,
    /// Number of validators that report being in sync and able to vote.
    #[serde(default)]
    pub ready: i32,
    /// Number of validators whose signature is in a recent certificate.
    #[serde(default)]
    pub voting: i32,
}

/// Voting power as decimal strings.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct QuorumStatus {
    /// Power of all validators.
    #[serde(default)]
    #[schemars(length(max = 20))]
    pub total_power: String,
    /// Power of the validators that are in sync and able to vote.
    #[serde(default)]
    #[schemars(length(max = 20))]
    pub ready_power: String,
    /// Minimum power required to finalize a block.
    #[serde(default)]
    #[schemars(length(max = 20))]
    pub needed_power: String,
}

impl Default for QuorumStatus {
    fn default() -> Self {
        Self { total_power: "0".to_owned(), ready_power: "0".to_owned(), needed_power: "0".to_owned() }
    }
}

/// A node that is not ready.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
pub struct Offender {
    /// Name of the `BizraNode`.
    #[schemars(length(max = 63))]
    pub name: String,
    /// Reason of its `Ready` condition.
    #[schemars(length(max = 64))]
    pub reason: String,
    /// Message of its `Ready` condition, truncated.
    #[schemars(length(max = 256))]
    pub message: String,
}
