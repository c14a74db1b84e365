//! The settings and status of a Network that is one member of a chain across several clusters.

use std::collections::BTreeMap;

use bizra_transaction::Address;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Connections to the validators of other clusters. The clusters share no CA, kubeconfig or other secret.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct PeeringSpec {
    /// How each validator's Service, `<node>-peering`, is published. A load balancer must pass TCP through.
    #[serde(default, rename = "type")]
    pub type_: PeeringType,
    /// The `host:port` at which other clusters reach a validator. `{node}` stands for the node's name, and `{port}` for
    /// the Service's port or node port. Defaults to the address of the load balancer, of the pod's host, or of the
    /// Service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(max = 180),
        regex(pattern = r"^(([-.A-Za-z0-9]|\{node\})+|\[[0-9A-Fa-f:]+\]):([1-9][0-9]{0,4}|\{port\})$")
    )]
    pub advertise_address: Option<String>,
    /// Annotations of the Services, for load balancers. In a value, `{node}` stands for the node's name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 32))]
    pub annotations: BTreeMap<String, String>,
    /// CIDR ranges of the other members. The load balancers and the network policy admit only these, and the nodes may
    /// connect only to these. If unset, all addresses are allowed in both directions.
    #[serde(default, rename = "allowedCIDRs", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 49), regex(pattern = r"^[0-9A-Fa-f.:]+/[0-9]{1,3}$")))]
    pub allowed_cidrs: Vec<String>,
    /// `host:port` addresses of other members' validators, from which the nodes learn all other addresses. One is
    /// enough.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 16),
        inner(length(max = 255), regex(pattern = r"^([-.A-Za-z0-9]+|\[[0-9A-Fa-f:]+\]):[1-9][0-9]{0,4}$"))
    )]
    pub seeds: Vec<String>,
}

/// How a validator is reached from other clusters.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PeeringType {
    /// Through its own load balancer.
    #[default]
    LoadBalancer,
    /// Through a port on every host.
    NodePort,
    /// Through routing that you provide to a `ClusterIP` Service.
    External,
}

/// An owner in another cluster or organization.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct MemberSpec {
    /// Address of the owner: `bizra1…`, or 64 lowercase hex digits.
    #[schemars(length(max = 64), regex(pattern = r"^([0-9a-f]{64}|bizra1[02-9ac-hj-np-z]{58})$"))]
    pub owner: String,
    /// The most voting power that the owner's validator may have. With 0, its nodes may only follow the chain.
    #[schemars(range(min = 0))]
    pub power_max: i64,
}

impl MemberSpec {
    /// The owner and its power limit, unless the address has a wrong checksum, which the API server cannot detect.
    pub fn parse(&self) -> Option<(Address, u64)> {
        Some((self.owner.parse().ok()?, self.power_max.unsigned_abs()))
    }
}

/// This cluster's part in the chain, and the other members.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct PeeringStatus {
    /// Addresses of this cluster's validators. Other members can list them in `spec.peering.seeds`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 128))]
    pub addresses: Vec<String>,
    /// Owners of this cluster's validators. Other members list them in `spec.members`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 128))]
    pub owners: Vec<String>,
    /// Voting power of this cluster, as a decimal string.
    #[serde(default)]
    pub local_power: String,
    /// Voting power of the other clusters that is in sync and connected, as a decimal string.
    #[serde(default)]
    pub remote_power_in_sync: String,
    /// The nodes of other clusters, as this cluster's validators see them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 128))]
    pub members: Vec<RemoteNodeStatus>,
    /// The member file for the genesis ceremony, until the genesis is imported. `kubectl bizra export-member` prints
    /// it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 262_144))]
    pub member_file: Option<String>,
}

/// A node of another cluster.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
pub struct RemoteNodeStatus {
    /// Its name, which its owner chooses. Only the owner identifies a member.
    pub name: String,
    /// Address of its owner; empty if unknown.
    pub owner: String,
    /// Its voting power, as a decimal string.
    pub power: String,
    /// `Available`, `Stopping`, `NotReady`, `NoInbound` or `Unreachable`.
    pub state: String,
    /// Why it is not available.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub message: String,
}
