//! `BizraNode`: one node of a network, with one pod and one volume.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::{NodeTemplate, Reconciliation, Signing, schema::OBJECT_NAME};

/// Columns of `kubectl get`: name, type and path.
pub(super) const COLUMNS: &[(&str, &str, &str)] = &[
    ("Ready", "string", ".status.conditions[?(@.type==\"Ready\")].status"),
    ("Reason", "string", ".status.conditions[?(@.type==\"Ready\")].reason"),
    ("Height", "integer", ".status.height"),
    ("Lag", "integer", ".status.lag"),
    ("Peers", "integer", ".status.peers"),
    ("Version", "string", ".status.version"),
    ("Age", "date", ".metadata.creationTimestamp"),
];

/// Additional columns of `--output wide`.
pub(super) const WIDE_COLUMNS: &[(&str, &str, &str)] = &[
    ("Network", "string", ".spec.networkRef.name"),
    ("Oldest", "integer", ".status.oldestHeight"),
    ("Power", "string", ".status.power"),
    ("Free-Bytes", "integer", ".status.volume.freeBytes"),
    ("Key", "string", ".status.publicKey"),
];

/// Desired state of a node. The chain, not this spec, determines whether the node is a validator.
#[derive(CustomResource, Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
#[kube(
    group = "bizra.io",
    version = "v1alpha1",
    kind = "BizraNode",
    plural = "bizranodes",
    shortname = "bnode",
    category = "bizra",
    namespaced,
    status = "BizraNodeStatus",
    derive = "PartialEq",
    doc = "One node of a validator network: a pod with its volume."
)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [
    {
        "rule": "!has(self.archive) || !self.archive || !has(self.retention)",
        "message": "an archive keeps every block; remove spec.retention or spec.archive"
    }
]))]
pub struct BizraNodeSpec {
    /// The Network this node belongs to, in the same namespace.
    #[schemars(extend("x-kubernetes-validations" = [{
        "rule": "self.name == oldSelf.name",
        "message": "a node cannot move to another network, because its volume belongs to one chain; set spec.networkRef.name back, or create a new BizraNode"
    }]))]
    pub network_ref: NetworkReference,

    /// Whether the operator reconciles this node. If `Paused`, the operator makes no changes to the node but still
    /// updates its status.
    #[serde(default, skip_serializing_if = "Reconciliation::is_active")]
    #[schemars(extend("default" = "Active"))]
    pub reconciliation: Reconciliation,

    /// Whether the node may sign. A `Fenced` node keeps running and stays in sync, but signs nothing. A change takes
    /// effect within seconds and needs neither a pod restart nor a permit.
    #[serde(default, skip_serializing_if = "Signing::is_allowed")]
    #[schemars(extend("default" = "Allowed"))]
    pub signing: Signing,

    /// Settings of the pod and volume.
    #[serde(flatten)]
    pub template: NodeTemplate,
}

impl BizraNode {
    /// The status, if it describes the current spec.
    pub fn current_status(&self) -> Option<&BizraNodeStatus> {
        self.status.as_ref().filter(|status| Some(status.observed_generation) == self.metadata.generation)
    }
}

/// A Network in the same namespace.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
pub struct NetworkReference {
    /// Name of the Network.
    #[schemars(length(min = 1, max = 40), regex(pattern = OBJECT_NAME))]
    pub name: String,
}

/// Observed state of a node.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct BizraNodeStatus {
    /// Generation of the spec that this status describes.
    #[serde(default)]
    pub observed_generation: i64,
    /// Conditions, by type.
    #[serde(default)]
    pub conditions: Vec<Condition>,
    /// What the operator is waiting for, and since when.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub waits: Vec<super::WaitStatus>,
    /// Height of the latest block that this node has finalized.
    pub height: Option<i64>,
    /// Height of the oldest block that this node keeps. It is 1 if the node has the full history.
    pub oldest_height: Option<i64>,
    /// Present while an archive restores its early blocks from its backup: the last block that it has replayed. The
    /// node stays ready, and serves the history once this reaches `height`.
    pub history_restore_height: Option<i64>,
    /// What the destination in `spec.backup` can restore, as last reported. Absent if it has nothing to restore.
    pub backup: Option<super::BackupStatus>,
    /// Number of blocks by which the node is behind the highest height that it knows of.
    pub lag: Option<i64>,
    /// Height of the latest finalized block whose certificate includes this node's signature.
    pub last_voted_height: Option<i64>,
    /// Number of connected peers.
    pub peers: Option<i32>,
    /// The address that the node advertises to other clusters.
    #[schemars(length(max = 255))]
    pub peering_address: Option<String>,
    /// Version of the running binary.
    #[schemars(length(max = 64))]
    pub version: Option<String>,
    /// Voting power as a decimal string; "0" for a full node.
    #[schemars(length(max = 20))]
    pub power: Option<String>,
    /// Consensus public key, in lowercase hex.
    #[schemars(length(max = 64))]
    pub public_key: Option<String>,
    /// Hash of the genesis that the node has pinned, in lowercase hex.
    #[schemars(length(max = 64))]
    pub genesis_hash: Option<String>,
    /// The node's TLS certificate signing request (CSR), in PEM format. It is stored so that certificates can be
    /// renewed while the pod runs.
    #[schemars(length(max = 4096))]
    pub certificate_request: Option<String>,
    /// Desired revision of the pod. The pod's `bizra.io/revision` annotation shows its actual revision.
    #[schemars(length(max = 64))]
    pub revision: Option<String>,
    /// UID of the PVC in use.
    #[schemars(length(max = 64))]
    pub volume_id: Option<String>,
    /// Capacity and free space of the volume.
    pub volume: Option<VolumeStatus>,
    /// The latest repair. It is cleared after the node has been healthy for some time. Remove it to reset the attempt
    /// counter.
    pub repair: Option<Repair>,
    /// Present while the API server rejects the eviction of the pod for an update or a repair.
    pub refused_eviction: Option<RefusedEviction>,
    /// The chain's active protocol version, as the node last reported it.
    pub protocol_version: Option<i64>,
    /// Format version of the node's database.
    pub database_format: Option<i64>,
    /// The latest images that have started on the node's volume, most recent first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = USED_IMAGES_MAX))]
    pub images: Vec<UsedImage>,
}

/// The number of images that a node's status lists.
pub const USED_IMAGES_MAX: usize = 6;

/// An image that has started on a node's volume.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct UsedImage {
    /// The image reference.
    #[schemars(length(max = 512))]
    pub image: String,
    /// Highest protocol version that the image supports, if it has reported one.
    pub protocol_version: Option<i64>,
    /// Newest database format that the image reads, if it has reported one.
    pub database_format: Option<i64>,
    /// True if the node cannot return to this image. If the spec asks for it, the node keeps a newer one.
    #[serde(default)]
    pub too_old: bool,
}

/// Volume usage, as reported by the node.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct VolumeStatus {
    /// Size of the file system, in bytes.
    pub total_bytes: i64,
    /// Free space, in bytes.
    pub free_bytes: i64,
    /// Free space, in bytes, below which the node rejects transactions.
    pub reserve_bytes: Option<i64>,
    /// How fast the free space above the reserve has recently shrunk, in bytes per second.
    pub growth_bytes_per_second: Option<i64>,
    /// Time until the reserve is reached at that rate, in seconds. Absent if the usage does not grow, or if the node
    /// will prune before then.
    pub seconds_until_full: Option<i64>,
}

/// An eviction that the API server rejects.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct RefusedEviction {
    /// UID of the pod.
    #[schemars(length(max = 64))]
    pub pod_uid: String,
    /// Time of the first rejection.
    pub since: Time,
    /// The API server's latest message.
    #[schemars(length(max = 512))]
    pub message: String,
}

/// A planned or completed pod replacement that repairs a node.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Repair {
    /// The fault that caused the repair.
    pub cause: RepairCause,
    /// The action that repairs the node.
    pub action: RepairAction,
    /// UID of the pod to replace.
    #[schemars(length(max = 64))]
    pub pod_uid: String,
    /// Time at which the operator decided on the repair.
    pub ordered_at: Time,
    /// Attempt number, counted since the node was last healthy.
    pub attempt: i32,
}

/// Why a node is repaired.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepairCause {
    /// The node exited and reported a corrupt database.
    DatabaseCorrupt,
    /// The kubelet reports that the node is running but makes no progress.
    Stuck,
    /// The volume, including the node's keys, is lost or will be deleted when the pod terminates.
    VolumeLost,
    /// The node exited and reported that its keys or its signing record are missing or unusable.
    KeyRefused,
}

/// How a node is repaired.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepairAction {
    /// Recreate the pod.
    Restart,
    /// Recreate the pod, move the database aside and resync it from peers. The keys and the signing record are kept.
    Resync,
    /// Recreate the pod on a new volume, generate new keys and sync the database from peers.
    NewVolume,
    /// Recreate the pod with new keys on the same volume. The unusable keys are moved aside.
    NewKeys,
}
