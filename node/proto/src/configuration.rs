//! `node.toml`, the configuration file that the operator writes and a node reads.
//!
//! Defaults are omitted when the file is written. A node rejects unknown fields, so this lets an older node read the
//! file as long as no newer setting is used. The types gain fields as settings are added: the file format is stable,
//! but struct literals of these types are not.

use std::net::{Ipv6Addr, SocketAddr};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::port;

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// `node.toml`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Configuration {
    /// Name of this node, as in the genesis, in peers' configuration and in its certificate.
    pub node_name: String,
    /// Folder of `signer/` and `database/`.
    pub data_dir: PathBuf,
    /// Identity of the volume under `data_dir`; keys made on another volume are refused.
    pub volume_id: String,
    /// The genesis file.
    pub genesis_file: PathBuf,
    /// Whether the node may sign votes and batches. Taken up while the node runs.
    #[serde(default, skip_serializing_if = "is_default")]
    pub signing: SigningConfiguration,
    /// Web pages that browsers let use the REST interface: origins such as `https://wallet.example`, or `*` for all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allowed_origins: Vec<String>,
    /// Where a read model answers for the history of accounts. Given when the node is started.
    #[serde(skip)]
    pub history: Option<String>,
    /// Where a collector takes traces. Given when the node is started.
    #[serde(skip)]
    pub traces: Option<String>,
    /// Certificates.
    pub tls: TlsConfiguration,
    /// Addresses to listen on.
    #[serde(default, skip_serializing_if = "is_default")]
    pub listen: ListenConfiguration,
    /// What is kept of the past.
    #[serde(default, skip_serializing_if = "is_default")]
    pub retention: RetentionConfiguration,
    /// How the node comes to know what it missed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub sync: SyncConfiguration,
    /// The other nodes of the network.
    #[serde(default)]
    pub peers: Vec<PeerConfiguration>,
}

/// Field `signing`: whether the consensus key may be used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SigningConfiguration {
    /// As the validator set says.
    #[default]
    Allowed,
    /// Not at all: the node follows and serves the chain only.
    Fenced,
}

/// Section `[retention]`: how much of the past this node keeps. Peers and queries get what is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RetentionConfiguration {
    /// Keep everything since the genesis.
    pub archive: bool,
    /// Without `archive`: keep this many blocks below the last executed one, but never fewer than three epochs.
    pub blocks: u64,
}

impl Default for RetentionConfiguration {
    fn default() -> Self {
        Self { archive: true, blocks: 100_000 }
    }
}

/// Section `[sync]`: how a node that has nothing, or is far behind, comes to the present, and what it gives to others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct SyncConfiguration {
    /// Begin at a snapshot from peers if that is far ahead, instead of executing every block. An archive does so only while
    /// its database is empty, and then keeps everything from there on; without this it replays from the genesis.
    pub snapshot: bool,
    /// How far ahead, in blocks, a snapshot must be to be worth it. One is taken all the same if no peer keeps the block that
    /// is needed next.
    pub snapshot_behind_blocks: u64,
    /// Bytes of snapshots a second that one peer is served at most.
    pub serve_bytes_per_second: u64,
}

impl Default for SyncConfiguration {
    fn default() -> Self {
        Self { snapshot: true, snapshot_behind_blocks: 8_192, serve_bytes_per_second: 16 << 20 }
    }
}

/// Section `[tls]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TlsConfiguration {
    /// The node's own certificate, PEM.
    pub certificate_file: PathBuf,
    /// Authorities of nodes, PEM.
    pub ca_file: PathBuf,
    /// Authorities of operators, PEM.
    pub operator_ca_file: PathBuf,
}

/// Section `[listen]`. `[::]` is every address of the host, also of IPv4.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ListenConfiguration {
    /// Peer gRPC.
    pub peer: SocketAddr,
    /// Ledger gRPC.
    pub grpc: SocketAddr,
    /// REST.
    pub http: SocketAddr,
    /// Admin gRPC.
    pub admin: SocketAddr,
    /// Liveness, readiness and metrics.
    pub monitoring: SocketAddr,
}

impl Default for ListenConfiguration {
    fn default() -> Self {
        let any = |port| SocketAddr::from((Ipv6Addr::UNSPECIFIED, port));
        Self {
            peer: any(port::PEER),
            grpc: any(port::GRPC),
            http: any(port::HTTP),
            admin: any(port::ADMIN),
            monitoring: any(port::MONITORING),
        }
    }
}

/// One `[[peers]]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PeerConfiguration {
    /// Name of the peer, as in its certificate.
    pub name: String,
    /// `host:port` of its peer gRPC.
    pub address: String,
}
