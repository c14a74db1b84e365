//! Simulates the admin ports of all nodes. Each network has a separate loopback address. The server name in the TLS
//! handshake selects the node, and therefore the certificate. As on a real node, only the operator of that network is
//! accepted.

use std::{
    collections::HashMap,
    net::Ipv4Addr,
    pin::Pin,
    sync::{
        Arc, RwLock,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};

use bizra_proto::v1::{
    GetStatusRequest, GetStatusResponse, NodeStatus, ProveKeyRequest, ProveKeyResponse,
    admin_server::{Admin, AdminServer},
};
use bizra_test_kubernetes::identity::prove_key;
use ed25519_zebra::SigningKey;
use futures::{StreamExt as _, stream};
use rustls::{
    RootCertStore, ServerConfig,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
    server::{Acceptor, NoServerSessionStorage, WebPkiClientVerifier},
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::{TcpListener, TcpStream},
    sync::mpsc,
};
use tokio_rustls::{LazyConfigAcceptor, server::TlsStream};
use tonic::transport::{Server, server::Connected};

/// Maximum number of established connections that wait to be served.
const WAITING_MAX: usize = 1024;
/// Interval between blocks while the chains grow.
const BLOCK_TIME: Duration = Duration::from_secs(4);

/// All running nodes.
pub(crate) struct Nodes {
    by_name: RwLock<HashMap<String, Arc<Node>>>,
    height: AtomicU64,
    /// Whether the chains grow.
    pub(crate) moving: AtomicBool,
    /// Number of status requests served.
    pub(crate) answered: AtomicU64,
}

/// A simulated node.
struct Node {
    tls: Arc<ServerConfig>,
    status: NodeStatus,
    key: SigningKey,
}

impl Nodes {
    /// Creates an empty set of nodes. The chains are halted at height 1000.
    pub(crate) fn new() -> Arc<Self> {
        let nodes = Arc::new(Self {
            by_name: RwLock::default(),
            height: AtomicU64::new(1000),
            moving: AtomicBool::new(false),
            answered: AtomicU64::new(0),
        });
        let clock = Arc::clone(&nodes);
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(BLOCK_TIME).await;
                if clock.moving.load(Ordering::Relaxed) {
                    clock.height.fetch_add(1, Ordering::Relaxed);
                }
            }
        });
        nodes
    }

    /// Starts a node. It accepts only client certificates signed by `operator_ca`.
    pub(crate) fn run(
        &self,
        status: NodeStatus,
        key: &SigningKey,
        certificate: &str,
        tls_key: &rcgen::KeyPair,
        operator_ca: &str,
    ) {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(operator_ca.as_bytes()).unwrap()).unwrap();
        let provider = Arc::new(bizra_tls::provider());
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider).build().unwrap();
        let chain = vec![CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap()];
        let tls_key = PrivateKeyDer::from_pem_slice(tls_key.serialize_pem().as_bytes()).unwrap();
        let mut tls = bizra_tls::server(rustls::DEFAULT_VERSIONS)
            .with_client_cert_verifier(verifier)
            .with_single_cert(chain, tls_key)
            .unwrap();
        tls.alpn_protocols = vec![b"h2".to_vec()];
        tls.session_storage = Arc::new(NoServerSessionStorage {});
        tls.send_tls13_tickets = 0;
        let name = status.node_name.clone();
        self.by_name.write().unwrap().insert(name, Arc::new(Node { tls: Arc::new(tls), status, key: *key }));
    }

    fn named(&self, name: &str) -> Option<Arc<Node>> {
        self.by_name.read().unwrap().get(name).cloned()
    }
}

/// Serves all nodes at this address until the runtime shuts down.
pub(crate) async fn serve(nodes: Arc<Nodes>, address: Ipv4Addr) {
    let listener = TcpListener::bind((address, bizra_proto::port::ADMIN)).await.unwrap();
    let (sender, receiver) = mpsc::channel::<Connection>(WAITING_MAX);
    let accepting = Arc::clone(&nodes);
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            let (nodes, sender) = (Arc::clone(&accepting), sender.clone());
            tokio::spawn(async move {
                if let Some(connection) = handshake(&nodes, socket).await {
                    let _ = sender.send(connection).await;
                }
            });
        }
    });
    let incoming = stream::unfold(receiver, |mut receiver| async move { Some((receiver.recv().await?, receiver)) });
    let incoming = incoming.map(Ok::<_, std::io::Error>);
    tokio::spawn(async move {
        let server = Server::builder().add_service(AdminServer::new(AdminService { nodes }));
        server.serve_with_incoming(incoming).await.unwrap();
    });
}

/// Returns `None` if the client is not the operator or names a node that is not running.
async fn handshake(nodes: &Nodes, socket: TcpStream) -> Option<Connection> {
    let hello = LazyConfigAcceptor::new(Acceptor::default(), socket).await.ok()?;
    let node = nodes.named(hello.client_hello().server_name()?)?;
    let stream = hello.into_stream(Arc::clone(&node.tls)).await.ok()?;
    Some(Connection { stream, node })
}

/// A connection to one node.
struct Connection {
    stream: TlsStream<TcpStream>,
    node: Arc<Node>,
}

impl Connected for Connection {
    type ConnectInfo = TargetNode;

    fn connect_info(&self) -> TargetNode {
        TargetNode(Arc::clone(&self.node))
    }
}

/// The node a request is for.
#[derive(Clone)]
struct TargetNode(Arc<Node>);

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<std::io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

/// The admin service, which responds for the node that the connection selected.
struct AdminService {
    nodes: Arc<Nodes>,
}

#[tonic::async_trait]
impl Admin for AdminService {
    async fn get_status(
        &self,
        request: tonic::Request<GetStatusRequest>,
    ) -> Result<tonic::Response<GetStatusResponse>, tonic::Status> {
        let target = request.extensions().get::<TargetNode>().expect("every connection is to a node");
        self.nodes.answered.fetch_add(1, Ordering::Relaxed);
        let height = self.nodes.height.load(Ordering::Relaxed);
        let votes = target.0.status.power > 0;
        let status = NodeStatus {
            finalized_height: height,
            network_height: height,
            last_voted_height: if votes { height } else { 0 },
            ..target.0.status.clone()
        };
        Ok(tonic::Response::new(GetStatusResponse { status: Some(status) }))
    }

    async fn prove_key(
        &self,
        request: tonic::Request<ProveKeyRequest>,
    ) -> Result<tonic::Response<ProveKeyResponse>, tonic::Status> {
        let TargetNode(node) = request.extensions().get::<TargetNode>().expect("every connection is to a node").clone();
        Ok(tonic::Response::new(prove_key(&node.key, request.get_ref(), 0)))
    }
}
