//! Inbound and outbound connections that a node must reject.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bizra_hostile::raw::{self, CONSENSUS_LANE, DATA_LANE, frame, hello};
use bizra_node::identity::connection::{Proof, Role, Statement};
use bizra_node::identity::{CertificateAuthority, ConsensusKey};
use bizra_node::p2p::{NetworkEvent, PeerId};
use bizra_proto::v1::peer_server::{Peer, PeerServer};
use bizra_proto::v1::relay_client::RelayClient;
use bizra_proto::v1::{Frame, SendResponse};
use bizra_simplex::types::Digest;
use bytes::Bytes;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::{Certificate, Identity, Server, ServerTlsConfig};
use tonic::{Code, Request, Response, Status, Streaming};

use super::world::{GENESIS, Node, Setup, World, free_address, honest, proof, statement};

const REFUSED: &str = "bizra_network_streams_refused_total";

async fn alpha(world: &World) -> (Node, SocketAddr) {
    let (a, b) = (free_address(), free_address());
    (Node::start(world, "alpha", a, &[("beta", b)]).await, a)
}

#[tokio::test]
async fn a_node_of_another_chain_is_rejected_with_both_genesis_hashes() {
    let world = World::new();
    let (a, b) = (free_address(), free_address());
    let mut alpha = Node::start(&world, "alpha", a, &[("beta", b)]).await;
    let other = Digest([8; 32]);
    let beta = Setup { genesis_hash: other, ..Setup::new(&world, "beta", b) }.start(&[("alpha", a)]).await;
    alpha.counted(REFUSED, &["wrong_chain"], 2).await;
    beta.counted(REFUSED, &["wrong_chain"], 2).await;
    alpha.quiet(Duration::from_millis(100), |_| true).await;
    drop(beta);

    let mut caller = world.caller("beta", a, "alpha").await;
    let key = ConsensusKey::generate().unwrap();
    let first = hello(CONSENSUS_LANE, other, &proof(&caller, &key, "beta", "alpha"), "beta");
    let refusal = caller.send(vec![first]).await.unwrap_err();
    assert!(refusal.message().contains(&GENESIS.to_string()), "{refusal}");
    assert!(refusal.message().contains(&other.to_string()), "{refusal}");
    assert!(alpha.count(REFUSED, &["wrong_chain"]) > 2);
}

#[tokio::test]
async fn a_stream_must_identify_itself_as_the_peer_in_its_certificate() {
    let world = World::new();
    let (alpha, a) = alpha(&world).await;
    let mut caller = world.caller("gamma", a, "alpha").await;
    let key = ConsensusKey::generate().unwrap();
    let without_proof = frame([&[1, CONSENSUS_LANE][..], &GENESIS.0, b"beta"].concat());
    for (first, text, reason) in [
        (honest(&caller, CONSENSUS_LANE, &key, "gamma", "alpha"), "not a configured peer", "unknown_name"),
        (honest(&caller, CONSENSUS_LANE, &key, "beta", "alpha"), "does not name", "wrong_certificate"),
        (without_proof, "version 1", "version"),
        (frame(vec![2, 0, 3]), "not a Hello", "malformed_hello"),
    ] {
        let refusal = caller.send(vec![first, frame("vote")]).await.unwrap_err();
        assert!(refusal.message().contains(text), "{refusal}");
        assert_eq!(alpha.count(REFUSED, &[reason]), 1);
    }
    assert!(caller.send(Vec::new()).await.unwrap_err().message().contains("without a Hello"));
}

#[tokio::test]
async fn transactions_are_relayed_only_from_configured_peers() {
    let world = World::new();
    let (_alpha, a) = alpha(&world).await;
    for (name, code) in [("gamma", Code::PermissionDenied), ("beta", Code::Unavailable)] {
        let caller = world.caller(name, a, "alpha").await;
        let refusal = RelayClient::new(caller.channel).submit(tokio_stream::iter([])).await.unwrap_err();
        assert_eq!(refusal.code(), code, "{refusal}");
    }
}

#[tokio::test]
async fn rejections_of_a_peer_are_rate_limited() {
    let world = World::new();
    let (_alpha, a) = alpha(&world).await;
    let mut caller = world.caller("beta", a, "alpha").await;
    let start = Instant::now();
    for _ in 0..10 {
        caller.send(vec![frame("no Hello")]).await.unwrap_err();
    }
    assert!(start.elapsed() >= Duration::from_secs(2), "{:?}", start.elapsed());
}

#[tokio::test]
async fn a_consensus_key_proof_is_bound_to_its_connection() {
    let world = World::new();
    let (mut alpha, a) = alpha(&world).await;
    let mut caller = world.caller("beta", a, "alpha").await;
    let earlier = world.caller("beta", a, "alpha").await;
    let (key, other) = (ConsensusKey::generate().unwrap(), ConsensusKey::generate().unwrap());
    let honest_proof = proof(&caller, &key, "beta", "alpha");
    let exporter = caller.exporter;
    let statement = statement(&exporter, "beta", "alpha");
    let answered = caller.send(vec![honest(&caller, CONSENSUS_LANE, &key, "beta", "alpha")]).await.unwrap();
    let listener = Proof {
        public_key: answered.public_key.try_into().unwrap(),
        signature: answered.signature.try_into().unwrap(),
    };
    for (what, forged) in [
        ("no signature", Proof { signature: [0; 64], ..honest_proof }),
        ("another node's key", Proof { public_key: other.public_key(), ..honest_proof }),
        ("a replay", proof(&earlier, &key, "beta", "alpha")),
        ("for another node", proof(&caller, &key, "beta", "gamma")),
        ("signed under another name", proof(&caller, &key, "gamma", "alpha")),
        ("signed for the listener role", key.prove(&Statement { role: Role::Listener, ..statement })),
        ("signed for another chain", key.prove(&Statement { genesis_hash: Digest([8; 32]), ..statement })),
        ("the listener's own proof, reflected", listener),
    ] {
        let frames = vec![hello(CONSENSUS_LANE, GENESIS, &forged, "beta"), frame("vote")];
        let refusal = caller.send(frames).await.unwrap_err();
        assert_eq!(refusal.code(), Code::Unauthenticated, "{what}: {refusal}");
        assert!(refusal.message().contains("does not prove"), "{what}: {refusal}");
    }
    assert_eq!(alpha.count(REFUSED, &["wrong_proof"]), 8);

    // The same connection is accepted with a valid proof, and the response proves the listener's key.
    let frames = vec![hello(CONSENSUS_LANE, GENESIS, &honest_proof, "beta"), frame("vote")];
    caller.send(frames).await.unwrap();
    assert_eq!(alpha.next_frame().await, b"vote".as_slice());
    let own = Statement { role: Role::Listener, signer: "alpha", other: "beta", ..statement };
    assert_eq!(listener.public_key, alpha.key.public_key());
    assert!(listener.shows(&own));
}

#[tokio::test]
async fn a_stolen_certificate_does_not_gain_the_key_that_its_node_proves_on_another_connection() {
    let world = World::new();
    let (mut alpha, a) = alpha(&world).await;
    let (mut thief, mut beta) = (world.caller("beta", a, "alpha").await, world.caller("beta", a, "alpha").await);
    let (thief_key, beta_key) = (ConsensusKey::generate().unwrap(), ConsensusKey::generate().unwrap());
    let (frames, stream) = mpsc::channel(2);
    frames.send(honest(&thief, CONSENSUS_LANE, &thief_key, "beta", "alpha")).await.unwrap();
    let ended = tokio::spawn(async move { thief.client.send(ReceiverStream::new(stream)).await });
    assert!(matches!(alpha.next().await, NetworkEvent::Proven(_, key) if key == thief_key.public_key()));
    beta.send(vec![honest(&beta, DATA_LANE, &beta_key, "beta", "alpha")]).await.unwrap();
    assert!(matches!(alpha.next().await, NetworkEvent::Proven(_, key) if key == beta_key.public_key()));

    frames.send(frame("forged")).await.unwrap();
    drop(frames);
    let ended = ended.await.unwrap();
    beta.send(vec![honest(&beta, DATA_LANE, &beta_key, "beta", "alpha"), frame("genuine")]).await.unwrap();
    assert_eq!(alpha.next_frame().await, "genuine");
    assert_eq!(ended.unwrap_err().code(), Code::Aborted);
}

#[tokio::test]
async fn a_peer_with_a_copy_of_the_nodes_key_is_rejected_by_both_ends() {
    let world = World::new();
    let (a, b) = (free_address(), free_address());
    let mut alpha = Node::start(&world, "alpha", a, &[("beta", b)]).await;
    let copy = Setup { key: Arc::clone(&alpha.key), ..Setup::new(&world, "beta", b) };
    let beta = copy.start(&[("alpha", a)]).await;
    alpha.counted(REFUSED, &["own_key"], 2).await;
    beta.counted(REFUSED, &["own_key"], 2).await;
    alpha.quiet(Duration::from_millis(100), |_| true).await;
    for node in [&alpha, &beta] {
        assert_eq!(node.network.handle().connected(), []);
    }
}

/// Responds to every Hello with a fixed proof and reports the frames that it receives.
struct Impostor(SendResponse, mpsc::UnboundedSender<Bytes>);

#[tonic::async_trait]
impl Peer for Impostor {
    async fn send(&self, request: Request<Streaming<Frame>>) -> Result<Response<SendResponse>, Status> {
        let mut frames = request.into_inner();
        while let Some(frame) = frames.message().await? {
            self.1.send(frame.payload).unwrap();
        }
        Ok(Response::new(self.0.clone()))
    }
}

/// Starts a server that has a valid certificate but returns an invalid key proof.
fn impostor(world: &World, address: SocketAddr, answer: SendResponse) -> mpsc::UnboundedReceiver<Bytes> {
    let issued = world.nodes.issue("beta").unwrap();
    let (sender, received) = mpsc::unbounded_channel();
    let tls = ServerTlsConfig::new()
        .identity(Identity::from_pem(&issued.certificate_pem, issued.key_pem.as_bytes()))
        .client_ca_root(Certificate::from_pem(world.nodes.certificate_pem()));
    let service = PeerServer::new(Impostor(answer, sender));
    tokio::spawn(Server::builder().tls_config(tls).unwrap().add_service(service).serve(address));
    received
}

#[tokio::test]
async fn nothing_is_sent_to_a_node_that_does_not_prove_its_key() {
    let world = World::new();
    let key = ConsensusKey::generate().unwrap();
    let unbound = key.prove(&Statement { role: Role::Listener, ..statement(&[3; 32], "beta", "alpha") });
    for answer in [
        SendResponse::default(),
        SendResponse { public_key: unbound.public_key.to_vec(), signature: unbound.signature.to_vec() },
    ] {
        let (a, b) = (free_address(), free_address());
        let mut received = impostor(&world, b, answer);
        let mut alpha = Node::start(&world, "alpha", a, &[("beta", b)]).await;
        alpha.network.handle().broadcast(Bytes::from_static(b"vote"));
        alpha.counted("bizra_network_peers_refused_total", &["wrong_proof"], 3).await;
        alpha.quiet(Duration::from_millis(100), |_| true).await;
        while let Ok(frame) = received.try_recv() {
            assert_eq!(frame[0], 2, "only Hello frames may be sent");
            assert_ne!(frame, b"vote".as_slice());
        }
        assert_eq!(alpha.network.handle().connected(), []);
        alpha.network.shutdown().await;
    }
}

#[tokio::test]
async fn a_certificate_from_another_ca_fails_the_handshake() {
    let world = World::new();
    let (alpha, a) = alpha(&world).await;
    let (nodes, versions) = (world.nodes.certificate_pem(), &[&rustls::version::TLS13]);
    for stranger in [&CertificateAuthority::generate("nodes").unwrap(), &world.operators] {
        let issued = stranger.issue("beta").unwrap();
        let config = raw::client_config(nodes, &issued.certificate_pem, &issued.key_pem, versions).unwrap();
        // In TLS 1.3, the client sees the rejection only with the first response.
        let sent = match raw::connect(a, "alpha", config).await {
            Ok(mut caller) => {
                let key = ConsensusKey::generate().unwrap();
                let first = honest(&caller, CONSENSUS_LANE, &key, "beta", "alpha");
                caller.send(vec![first]).await.is_ok()
            }
            Err(_) => false,
        };
        assert!(!sent);
    }
    alpha.counted("bizra_network_connections_refused_total", &[], 2).await;
}

#[tokio::test]
async fn tls_versions_before_1_3_are_rejected() {
    let world = World::new();
    let (alpha, a) = alpha(&world).await;
    let issued = world.nodes.issue("beta").unwrap();
    let (authority, versions) = (world.nodes.certificate_pem(), &[&rustls::version::TLS12]);
    let config = raw::client_config(authority, &issued.certificate_pem, &issued.key_pem, versions).unwrap();
    let error = raw::connect(a, "alpha", config).await.err().unwrap();
    assert!(error.to_string().contains("ProtocolVersion"), "{error}");
    alpha.counted("bizra_network_connections_refused_total", &[], 1).await;
}

#[tokio::test]
async fn an_oversized_frame_closes_only_its_stream() {
    let world = World::new();
    let (mut alpha, a) = alpha(&world).await;
    let key = ConsensusKey::generate().unwrap();
    let mut caller = world.caller("beta", a, "alpha").await;
    let first = honest(&caller, DATA_LANE, &key, "beta", "alpha");
    let oversized = frame(vec![0; bizra_node::p2p::FRAME_MAX_BYTES + 100]);
    let refusal = caller.send(vec![first.clone(), oversized]).await.unwrap_err();
    assert_eq!(refusal.code(), Code::OutOfRange, "{refusal}");
    caller.send(vec![first, frame("small")]).await.unwrap();
    let inbound = alpha.next_inbound().await;
    assert_eq!((inbound.from, inbound.frame.as_ref()), (PeerId(0), b"small".as_slice()));
}

#[tokio::test]
async fn a_peer_that_sends_many_malformed_frames_is_temporarily_banned() {
    let world = World::new();
    let (mut alpha, a) = alpha(&world).await;
    let key = ConsensusKey::generate().unwrap();
    let mut caller = world.caller("beta", a, "alpha").await;
    let first = honest(&caller, CONSENSUS_LANE, &key, "beta", "alpha");
    // Report each frame as malformed, as consensus does when it cannot decode one.
    let handle = alpha.network.handle();
    let reader = tokio::spawn(async move {
        let mut frames = 0_u32;
        while let Some(event) = alpha.events.recv().await {
            if let NetworkEvent::Frame(inbound) = event {
                frames += 1;
                handle.malformed(inbound.from, &"not a message");
            }
            if frames == 16 {
                break;
            }
        }
        alpha
    });
    let garbage = (0..100_000).map(|_| frame("garbage"));
    let refusal = caller.send(std::iter::once(first.clone()).chain(garbage).collect()).await.unwrap_err();
    assert_eq!(refusal.code(), Code::ResourceExhausted, "{refusal}");
    let alpha = reader.await.unwrap();
    let refusal = caller.send(vec![first]).await.unwrap_err();
    assert!(refusal.message().contains("banned"), "{refusal}");
    assert_eq!(alpha.count("bizra_network_peers_shut_out_total", &[]), 1);
    assert_eq!(alpha.count(REFUSED, &["shut_out"]), 1);
}
