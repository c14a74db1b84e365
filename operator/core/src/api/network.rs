//! `Network`: a validator network. It controls its genesis validators and holds the settings that all nodes share.

use bizra_proto::{
    capacity::Capacity,
    policy::{self, DEFAULT_MINIMUM_FEE, Policy},
};
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::{
    Activity, CapacitySpec, CertificatesSpec, GatewaySpec, GenesisSpec, MemberSpec, NetworkPolicySpec, NetworkStatus,
    NodeTemplate, PeeringSpec, PodMetadataSpec, ProjectionSpec, Reconciliation, ServiceSpec,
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
#[skip_serializing_none]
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
    /// an empty cluster cannot start a new chain with the same ID. Copy the value from `status.genesisHash`. Once it is
    /// set, it can change only to that value.
    #[schemars(length(max = 64), regex(pattern = r"^[0-9a-f]{64}$"))]
    pub genesis_hash: Option<String>,

    /// Connects the validators to those of other clusters. If unset, the chain is confined to this Network, and no port
    /// is opened for other clusters. Setting or removing it restarts the nodes one at a time.
    pub peering: Option<PeeringSpec>,

    /// Owners in other clusters. The operator votes for their power limits, and the validators admit their nodes.
    /// Removing an entry changes no limit; to expel a member, set its `powerMax` to 0 first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 128), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["owner"]))]
    pub members: Vec<MemberSpec>,

    /// How validators gain voting power. With `Approval`, owners with more than two thirds of the power must approve
    /// it, and the operator votes for every `Validator` of this network. With `Stake`, any account that reserves a
    /// stake can join, so a funded attacker can halt the chain. On a running chain, the operator votes for this value
    /// with the owner keys that it holds. See the `PolicyApplied` condition.
    #[serde(default)]
    pub admission: Admission,

    /// Lowest fee that a transaction must pay, in base units, as a decimal string of at most 18 digits. The validator
    /// operations and votes of members and approved owners are exempt. It takes effect in the same way as `admission`.
    /// If unset, a new chain gets a minimum fee of 1, and a running chain keeps the one that it has.
    #[schemars(length(min = 1, max = 18), regex(pattern = r"^(0|[1-9][0-9]*)$"))]
    pub minimum_fee: Option<String>,

    /// The ledger's capacity. If unset, the operator does not vote on it.
    pub capacity: Option<CapacitySpec>,

    /// Settings of every validator's pod and volume.
    #[serde(flatten)]
    pub template: NodeTemplate,

    /// Labels and annotations for every object that the operator creates for this network, except Secrets. An object's
    /// own keys take precedence. A change restarts no node, but replaces the pods of the gateway and the projections.
    pub inherited_metadata: Option<PodMetadataSpec>,

    /// The Service for clients, `<network>-api`.
    #[serde(default)]
    pub service: ServiceSpec,

    /// A gateway between the client Service and the nodes that enforces authentication, rate limits and timeouts. If
    /// unset, clients connect directly to the nodes.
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
    #[schemars(length(min = 1, max = 512), regex(pattern = ENDPOINT))]
    pub traces_endpoint: Option<String>,

    /// PEM certificates of CAs that are trusted for an `https` address in `tracesEndpoint`, in addition to the public
    /// ones. The pods of nodes use no Secrets, so the certificates are given inline.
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

    /// Time in seconds within which a restarted node must be in sync again, or the rolling update stops. The eviction
    /// has one more minute. Unless the revision is proven, that node is then rolled back.
    #[serde(default = "default_update_deadline")]
    #[schemars(range(min = 10, max = 86_400))]
    pub update_deadline_seconds: i32,

    /// Time in seconds for which the first updated node must be in sync, without a container restart, to prove a
    /// revision. The other nodes are updated only then, and do not wait. A restart during this time rolls the revision
    /// back. It also applies to the network's pools. With 0, one moment in sync proves a revision.
    #[serde(default = "default_update_soak")]
    #[schemars(range(min = 0, max = 86_400))]
    pub update_soak_seconds: i32,

    /// Time in seconds after which a wait or retry without progress is reported as `Stalled`. It also applies to the
    /// network's nodes, pools and Validators. The operator keeps trying after the deadline.
    #[serde(default = "super::default_progress_deadline_seconds")]
    #[schemars(range(min = 5, max = 86_400))]
    pub progress_deadline_seconds: i32,

    /// Time in seconds after which a validator or the backup node on a lost, cordoned or full host is replaced. Set it
    /// above the duration of host maintenance. The operator writes it to the Network's own Validators and to the pool
    /// of its backup node. If unset, they start with 300, and each Validator keeps the value that it has.
    #[schemars(extend("x-kubernetes-validations" = [
        {
            "rule": "self >= 10",
            "message": "a shorter grace period would treat brief outages as a lost host; set spec.hostGraceSeconds to 10 or more"
        },
        {
            "rule": "self <= 604800",
            "message": "set spec.hostGraceSeconds to 604800 (one week) or less"
        }
    ]))]
    pub host_grace_seconds: Option<i32>,

    /// Full nodes that run a new image before any validator does. If unset, the validators are updated right away, one
    /// at a time.
    pub canary: Option<CanarySpec>,

    /// A revision, as shown in `status.revision`, that may be rolled out even though restarting a node loses the
    /// quorum. No block is finalized during such a restart. Required if one validator holds at least a third of the
    /// voting power.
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
    /// The policy of a new chain.
    pub fn genesis_policy(&self) -> Policy {
        self.policy(DEFAULT_MINIMUM_FEE)
    }

    /// The policy that a chain with this minimum fee should have.
    pub fn policy(&self, current_fee: u64) -> Policy {
        let admission = match self.admission {
            Admission::Approval => policy::Admission::Approval,
            Admission::Stake => policy::Admission::Stake,
        };
        let stated_fee = self.minimum_fee.as_ref().and_then(|fee| fee.parse().ok());
        Policy { admission, minimum_fee: stated_fee.unwrap_or(current_fee) }
    }

    /// The capacity that the chain should have, if the spec states one.
    pub fn capacity(&self) -> Option<Capacity> {
        self.capacity.as_ref()?.parse()
    }
}

/// How validators gain voting power.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Admission {
    /// Owners with more than two thirds of the power approve each validator's power.
    #[default]
    Approval,
    /// Stake alone determines power.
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

fn default_update_deadline() -> i32 {
    300
}

fn default_update_soak() -> i32 {
    180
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

/// What happens to the data of a deleted Network.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DeletionPolicy {
    /// The volumes and the genesis are kept. A new Network with the same name and chain ID resumes the chain.
    #[default]
    Retain,
    /// Volumes and genesis are deleted. The chain is lost.
    Delete,
}
