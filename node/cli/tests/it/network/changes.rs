//! Changes to certificates and peers while the network runs.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use bizra_hostile::raw::{self, CONSENSUS_LANE, frame};
use bizra_node::identity::{CertificateAuthority, ConsensusKey, TlsKey};
use bizra_node::p2p::{NetworkEvent, PeerId, TlsMaterial};
use bizra_test_support::Progress;
use bytes::Bytes;

use super::world::{Node, Setup, World, free_address, honest};

const INTERVAL: Duration = Duration::from_millis(20);
/// Long enough for many reload intervals.
const QUIET_PERIOD: Duration = Duration::from_millis(400);

/// Returns true if the node accepts `gamma` as a client that has a certificate from `signer` and trusts only `trusted`.
async fn is_accepted(address: SocketAddr, signer: &CertificateAuthority, trusted: &CertificateAuthority) -> bool {
    let (issued, versions) = (signer.issue("gamma").unwrap(), &[&rustls::version::TLS13]);
    let config =
        raw::client_config(trusted.certificate_pem(), &issued.certificate_pem, &issued.key_pem, versions).unwrap();
    let Ok(mut caller) = raw::connect(address, "alpha", config).await else { return false };
    let first = honest(&caller, CONSENSUS_LANE, &ConsensusKey::generate().unwrap(), "gamma", "alpha");
    caller.send(vec![first]).await.is_ok()
}

#[tokio::test]
async fn certificate_rotation_keeps_open_streams_and_applies_to_new_connections() {
    let world = World::new();
    let (a, b) = (free_address(), free_address());
    let keys = ["alpha", "beta"].map(|name| (name, TlsKey::generate().unwrap().pem().to_owned()));
    let key = |pem: &str| {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(file.path(), pem).unwrap();
        TlsKey::load(file.path()).unwrap()
    };
    let requests = keys.each_ref().map(|(name, pem)| (*name, key(pem).certificate_request(name).unwrap()));
    let issue = |signer: &CertificateAuthority, trusted: &str| {
        for (name, request) in &requests {
            world.issue(name, request, signer, trusted);
        }
    };
    issue(&world.nodes, world.nodes.certificate_pem());
    let tls = |index: usize| {
        let (name, pem) = &keys[index];
        TlsMaterial::load_every(world.files(name), key(pem), name, INTERVAL).unwrap()
    };
    let peers = [("beta", b), ("gamma", free_address())];
    let mut alpha = Setup::with_tls("alpha", a, tls(0)).start(&peers).await;
    let mut beta = Setup::with_tls("beta", b, tls(1)).start(&[("alpha", a)]).await;
    alpha.connected(0).await;
    let new = CertificateAuthority::generate("nodes").unwrap();
    assert!(is_accepted(a, &world.nodes, &world.nodes).await);
    assert!(!is_accepted(a, &new, &world.nodes).await);

    // Trust both CAs while the certificates are replaced, then only the new one.
    let both = format!("{}{}", world.nodes.certificate_pem(), new.certificate_pem());
    for (step, trusted) in [both.as_str(), new.certificate_pem()].into_iter().enumerate() {
        issue(&new, trusted);
        let mut progress = Progress::new("the new certificate to be presented and its CA to be trusted");
        for number in (0..=u8::MAX).cycle() {
            // The old CA is trusted until it is removed in the second step.
            let is_reloaded =
                is_accepted(a, &new, &new).await && is_accepted(a, &world.nodes, &new).await == (step == 0);
            alpha.network.handle().send(PeerId(0), Bytes::from(vec![number]));
            assert_eq!(beta.next_frame().await, [number].as_slice());
            if is_reloaded {
                break;
            }
            progress.observe(());
            tokio::time::sleep(INTERVAL).await;
        }
    }
    alpha.quiet(INTERVAL, |event| matches!(event, NetworkEvent::Disconnected(PeerId(0)))).await;
    beta.quiet(INTERVAL, |event| matches!(event, NetworkEvent::Disconnected(_))).await;
}

/// Writes a configuration file with these peers.
fn write(file: &PathBuf, peers: &[(&str, SocketAddr)]) {
    let peers = peers.iter().map(|(name, at)| format!("[[peers]]\nname = \"{name}\"\naddress = \"{at}\"\n"));
    let head = "node_name = \"alpha\"\ndata_dir = \"d\"\nvolume_id = \"u\"\ngenesis_file = \"g\"\n[tls]\n\
                certificate_file = \"c\"\nca_file = \"a\"\noperator_ca_file = \"o\"\n";
    // Replace the file atomically, as a ConfigMap mount does.
    let aside = file.with_extension("new");
    fs::write(&aside, [head.to_owned()].into_iter().chain(peers).collect::<String>()).unwrap();
    fs::rename(&aside, file).unwrap();
}

#[tokio::test]
async fn peers_are_added_and_removed_through_the_configuration_file() {
    let world = World::new();
    let (a, b, c) = (free_address(), free_address(), free_address());
    let file = world.folder.path().join("node.toml");
    write(&file, &[("beta", b)]);
    let mut alpha = Node::start(&world, "alpha", a, &[("beta", b)]).await;
    alpha.network.follow(file.clone(), bizra_node::configuration::load(&file).unwrap(), INTERVAL);
    let mut beta = Node::start(&world, "beta", b, &[("alpha", a)]).await;
    let mut gamma = Node::start(&world, "gamma", c, &[("alpha", a)]).await;
    alpha.connected(0).await;
    alpha.counted("bizra_network_streams_refused_total", &["unknown_name"], 1).await;
    gamma.quiet(INTERVAL, |_| true).await;

    write(&file, &[("gamma", c), ("beta", b)]);
    alpha.connected(1).await;
    gamma.connected(0).await;
    alpha.network.handle().broadcast(Bytes::from_static(b"to all"));
    assert_eq!(beta.next_frame().await, b"to all".as_slice());
    assert_eq!(gamma.next_frame().await, b"to all".as_slice());
    gamma.network.handle().broadcast(Bytes::from_static(b"from gamma"));
    let inbound = alpha.next_inbound().await;
    assert_eq!((inbound.from, inbound.frame.as_ref()), (PeerId(1), b"from gamma".as_slice()));
    let names = |node: &Node| node.network.handle().peers().into_iter().map(|peer| peer.name).collect::<Vec<_>>();
    assert_eq!(names(&alpha), ["beta", "gamma"]);

    // If the new list is invalid, the old list remains in effect.
    write(&file, &[("beta", b), ("alpha", a)]);
    alpha.quiet(QUIET_PERIOD, |_| true).await;
    assert_eq!(names(&alpha), ["beta", "gamma"]);

    write(&file, &[("gamma", c)]);
    let (mut removed, mut disconnected) = (false, false);
    while !(removed && disconnected) {
        match alpha.next().await {
            NetworkEvent::Removed(PeerId(0)) => removed = true,
            NetworkEvent::Disconnected(PeerId(0)) => disconnected = true,
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(names(&alpha), ["gamma"]);
    while !beta.network.handle().connected().is_empty() {
        tokio::time::sleep(INTERVAL).await;
    }
    let mut caller = world.caller("beta", a, "alpha").await;
    let first = honest(&caller, CONSENSUS_LANE, &beta.key, "beta", "alpha");
    let refusal = caller.send(vec![first, frame("vote")]).await.unwrap_err();
    assert!(refusal.message().contains("not a configured peer"), "{refusal}");
    alpha.network.handle().broadcast(Bytes::from_static(b"still"));
    assert_eq!(gamma.next_frame().await, b"still".as_slice());
}

#[tokio::test]
async fn a_peer_is_dialed_at_its_new_address_and_keeps_its_id() {
    let world = World::new();
    let (a, old, new) = (free_address(), free_address(), free_address());
    let mut alpha = Node::start(&world, "alpha", a, &[("beta", old)]).await;
    let beta = Node::start(&world, "beta", old, &[("alpha", a)]).await;
    alpha.connected(0).await;
    let mut moved = Setup { key: beta.key.clone(), ..Setup::new(&world, "beta", new) }.start(&[("alpha", a)]).await;
    alpha.network.set_peers(super::world::configured(&[("beta", new)]));
    alpha.connected(0).await;
    beta.network.shutdown().await;
    alpha.network.handle().broadcast(Bytes::from_static(b"moved"));
    assert_eq!(moved.next_frame().await, b"moved".as_slice());
    assert_eq!(alpha.network.handle().peers()[0].id, PeerId(0));
}
