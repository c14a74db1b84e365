//! A low-level peer client for tests, which establishes TLS and then sends arbitrary frames.

use std::future::{Ready, ready};
use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bizra_node::identity::connection::{EXPORTER_LABEL, Exporter, Proof};
use bizra_proto::v1::peer_client::PeerClient;
use bizra_proto::v1::{Frame, SendResponse};
use bizra_simplex::types::Digest;
use bytes::Bytes;
use hyper_util::rt::TokioIo;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore, SupportedProtocolVersion};
use tokio::net::{TcpStream, ToSocketAddrs};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::codegen::{Service, http::Uri};
use tonic::transport::{Channel, Endpoint};
use tonic::{Response, Status};

/// The lane for votes, certificates and requests.
pub const CONSENSUS_LANE: u8 = 0;
/// The lane of batches.
pub const DATA_LANE: u8 = 1;

/// Timeout for a response.
const RESPONSE_TIMEOUT: Duration = Duration::from_mins(2);

/// A connection on which no frame has been sent yet.
pub struct Raw {
    /// The client of the peer service.
    pub client: PeerClient<Channel>,
    /// The channel, for other services on the same port.
    pub channel: Channel,
    /// The TLS exporter value to which key proofs are bound.
    pub exporter: Exporter,
}

impl Raw {
    /// Sends these frames as one stream and waits for the response.
    pub async fn send(&mut self, frames: Vec<Frame>) -> Result<SendResponse, Status> {
        let sent = tokio::time::timeout(RESPONSE_TIMEOUT, self.client.send(tokio_stream::iter(frames)));
        sent.await.unwrap_or_else(|_| Err(Status::deadline_exceeded("no response"))).map(Response::into_inner)
    }
}

struct Once(Option<TokioIo<TlsStream<TcpStream>>>);

impl Service<Uri> for Once {
    type Response = TokioIo<TlsStream<TcpStream>>;
    type Error = io::Error;
    type Future = Ready<io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        ready(self.0.take().ok_or_else(|| io::ErrorKind::NotConnected.into()))
    }
}

/// Returns a client configuration that trusts one CA and presents one certificate.
pub fn client_config(
    ca_pem: &str,
    certificate_pem: &str,
    key_pem: &str,
    versions: &[&'static SupportedProtocolVersion],
) -> io::Result<Arc<ClientConfig>> {
    let certificate = |pem: &str| CertificateDer::from_pem_slice(pem.as_bytes()).map_err(io::Error::other);
    let mut roots = RootCertStore::empty();
    roots.add(certificate(ca_pem)?).map_err(io::Error::other)?;
    let key = PrivateKeyDer::from_pem_slice(key_pem.as_bytes()).map_err(io::Error::other)?;
    let mut config = bizra_tls::client(versions)
        .with_root_certificates(roots)
        .with_client_auth_cert(vec![certificate(certificate_pem)?], key)
        .map_err(io::Error::other)?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(Arc::new(config))
}

/// Connects to the node of that name.
pub async fn connect(address: impl ToSocketAddrs, server: &str, config: Arc<ClientConfig>) -> io::Result<Raw> {
    let socket = TcpStream::connect(address).await?;
    let name = ServerName::try_from(server.to_owned()).map_err(io::Error::other)?;
    let connection = TlsConnector::from(config).connect(name, socket).await?;
    let (_, session) = connection.get_ref();
    let exporter = session.export_keying_material(Exporter::default(), EXPORTER_LABEL, None);
    let exporter = exporter.map_err(io::Error::other)?;
    // The connection is already established, so the address is not used.
    let endpoint = Endpoint::from_static("http://peer");
    let channel = endpoint.connect_with_connector(Once(Some(TokioIo::new(connection)))).await;
    let channel = channel.map_err(io::Error::other)?;
    Ok(Raw { client: PeerClient::new(channel.clone()), channel, exporter })
}

/// The first frame of a stream.
pub fn hello(lane: u8, genesis: Digest, proof: &Proof, name: &str) -> Frame {
    frame([&[2, lane][..], &genesis.0, &proof.public_key, &proof.signature, name.as_bytes()].concat())
}

/// A frame with these bytes.
pub fn frame(payload: impl Into<Bytes>) -> Frame {
    Frame { payload: payload.into() }
}
