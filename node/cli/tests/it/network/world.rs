//! Test fixtures: CAs, keys and peer networks on loopback.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bizra_hostile::raw::{self, Raw};
use bizra_monitoring::Registry;
use bizra_node::configuration::PeerConfiguration;
use bizra_node::identity::connection::{Exporter, Proof, Role, Statement};
use bizra_node::identity::{CertificateAuthority, CertificateFiles, ConsensusKey, TlsKey};
use bizra_node::p2p::{Inbound, Network, NetworkConfig, NetworkEvent, PeerId, TlsMaterial};
use bizra_proto::v1::Frame;
use bizra_simplex::types::Digest;
use bizra_test_support::HANG_TIMEOUT;
use bytes::Bytes;
use tempfile::TempDir;
use tokio::sync::mpsc;

pub(crate) const GENESIS: Digest = Digest([7; 32]);

/// The CAs, and a directory for the certificates that they sign.
pub(crate) struct World {
    pub(crate) nodes: CertificateAuthority,
    pub(crate) operators: CertificateAuthority,
    pub(crate) folder: TempDir,
}

impl World {
    pub(crate) fn new() -> Self {
        let nodes = CertificateAuthority::generate("nodes").unwrap();
        let operators = CertificateAuthority::generate("operators").unwrap();
        Self { folder: tempfile::tempdir().unwrap(), nodes, operators }
    }

    pub(crate) fn files(&self, name: &str) -> CertificateFiles {
        let file = |suffix: &str| self.folder.path().join(format!("{name}{suffix}"));
        CertificateFiles {
            certificate_file: file(".crt"),
            ca_file: file("-ca.crt"),
            operator_ca_file: file("-operator-ca.crt"),
        }
    }

    /// Writes a certificate signed by `signer`, and writes `trusted` as the CA bundle for nodes.
    pub(crate) fn issue(&self, name: &str, request: &str, signer: &CertificateAuthority, trusted: &str) {
        let files = self.files(name);
        fs::write(&files.ca_file, trusted).unwrap();
        fs::write(&files.operator_ca_file, self.operators.certificate_pem()).unwrap();
        fs::write(&files.certificate_file, signer.sign_request(request, &[name.to_owned()]).unwrap()).unwrap();
    }

    pub(crate) fn tls(&self, name: &str) -> TlsMaterial {
        let key = TlsKey::generate().unwrap();
        let request = key.certificate_request(name).unwrap();
        self.issue(name, &request, &self.nodes, self.nodes.certificate_pem());
        TlsMaterial::load(self.files(name), key, name).unwrap()
    }

    /// Connects to a node with a client certificate for `name`.
    pub(crate) async fn caller(&self, name: &str, address: SocketAddr, server: &str) -> Raw {
        let issued = self.nodes.issue(name).unwrap();
        let versions = &[&rustls::version::TLS13];
        let config =
            raw::client_config(self.nodes.certificate_pem(), &issued.certificate_pem, &issued.key_pem, versions)
                .unwrap();
        raw::connect(address, server, config).await.unwrap()
    }
}

pub(crate) struct Node {
    pub(crate) network: Network,
    pub(crate) events: mpsc::Receiver<NetworkEvent>,
    pub(crate) registry: Registry,
    pub(crate) key: Arc<ConsensusKey>,
}

/// The settings that differ between test nodes.
pub(crate) struct Setup<'a> {
    pub(crate) name: &'a str,
    pub(crate) genesis_hash: Digest,
    pub(crate) key: Arc<ConsensusKey>,
    pub(crate) tls: TlsMaterial,
    pub(crate) listen: SocketAddr,
}

impl<'a> Setup<'a> {
    pub(crate) fn new(world: &World, name: &'a str, listen: SocketAddr) -> Self {
        Self::with_tls(name, listen, world.tls(name))
    }

    pub(crate) fn with_tls(name: &'a str, listen: SocketAddr, tls: TlsMaterial) -> Self {
        let key = Arc::new(ConsensusKey::generate().unwrap());
        Self { name, genesis_hash: GENESIS, key, tls, listen }
    }

    pub(crate) async fn start(self, peers: &[(&str, SocketAddr)]) -> Node {
        let Self { name, genesis_hash, key, tls, listen } = self;
        let (sender, events) = mpsc::channel(64);
        let config = NetworkConfig {
            node_name: name.to_owned(),
            genesis_hash,
            consensus_key: Arc::clone(&key),
            listen,
            peers: configured(peers),
        };
        let registry = Registry::new();
        let network = Network::start(config, tls, &registry, sender).await.unwrap();
        Node { network, events, registry, key }
    }
}

pub(crate) fn configured(peers: &[(&str, SocketAddr)]) -> Vec<PeerConfiguration> {
    let peer = |(name, address): &(&str, SocketAddr)| PeerConfiguration {
        name: (*name).to_owned(),
        address: address.to_string(),
        upstream: false,
    };
    peers.iter().map(peer).collect()
}

impl Node {
    pub(crate) async fn start(world: &World, name: &str, listen: SocketAddr, peers: &[(&str, SocketAddr)]) -> Self {
        Setup::new(world, name, listen).start(peers).await
    }

    pub(crate) async fn pair(world: &World) -> (Self, Self) {
        let (a, b) = (free_address(), free_address());
        let alpha = Self::start(world, "alpha", a, &[("beta", b)]).await;
        let beta = Self::start(world, "beta", b, &[("alpha", a)]).await;
        (alpha, beta)
    }

    pub(crate) async fn next(&mut self) -> NetworkEvent {
        tokio::time::timeout(HANG_TIMEOUT, self.events.recv())
            .await
            .expect("an event in time")
            .expect("a running network")
    }

    pub(crate) async fn next_inbound(&mut self) -> Inbound {
        loop {
            if let NetworkEvent::Frame(inbound) = self.next().await {
                return inbound;
            }
        }
    }

    pub(crate) async fn next_frame(&mut self) -> Bytes {
        self.next_inbound().await.frame
    }

    pub(crate) async fn connected(&mut self, peer: u16) {
        while !matches!(self.next().await, NetworkEvent::Connected(id) if id == PeerId(peer)) {}
    }

    /// Asserts that no `unwanted` event arrives within `time`.
    pub(crate) async fn quiet(&mut self, time: Duration, unwanted: impl Fn(&NetworkEvent) -> bool) {
        let deadline = Instant::now() + time;
        while let Ok(event) = tokio::time::timeout(deadline - Instant::now().min(deadline), self.events.recv()).await {
            let event = event.expect("a running network");
            assert!(!unwanted(&event), "{event:?}");
        }
    }

    /// Returns the sum of a counter's series that have all these label values.
    #[expect(clippy::cast_sign_loss, reason = "counters are not negative")]
    pub(crate) fn count(&self, metric: &str, labels: &[&str]) -> u64 {
        let families = self.registry.gather();
        let family = families
            .iter()
            .filter(|family| family.name() == metric)
            .flat_map(prometheus::proto::MetricFamily::get_metric);
        let fits = |values: Vec<&str>| labels.iter().all(|label| values.contains(label));
        family
            .filter(|metric| fits(metric.get_label().iter().map(prometheus::proto::LabelPair::value).collect()))
            .map(|metric| metric.get_counter().get_value() as u64)
            .sum()
    }

    /// Waits until a counter reaches `at_least`.
    pub(crate) async fn counted(&self, metric: &str, labels: &[&str], at_least: u64) {
        let deadline = Instant::now() + HANG_TIMEOUT;
        while self.count(metric, labels) < at_least {
            assert!(Instant::now() < deadline, "{metric} {labels:?} is {}", self.count(metric, labels));
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

/// Returns a free loopback address.
pub(crate) fn free_address() -> SocketAddr {
    (Ipv4Addr::LOCALHOST, bizra_test_support::free_port()).into()
}

/// Returns the statement that a client signs for a connection to `server`.
pub(crate) fn statement<'a>(exporter: &'a Exporter, caller: &'a str, server: &'a str) -> Statement<'a> {
    Statement { genesis_hash: GENESIS, role: Role::Dialer, exporter, signer: caller, other: server }
}

/// Returns a valid Hello from `name` for this connection.
pub(crate) fn honest(raw: &Raw, lane: u8, key: &ConsensusKey, name: &str, server: &str) -> Frame {
    raw::hello(lane, GENESIS, &proof(raw, key, name, server), name)
}

pub(crate) fn proof(raw: &Raw, key: &ConsensusKey, name: &str, server: &str) -> Proof {
    key.prove(&statement(&raw.exporter, name, server))
}
