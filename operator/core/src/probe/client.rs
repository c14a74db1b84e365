//! Sends one request to a node's admin port.

use std::{
    future::Future,
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use bizra_proto::v1::{
    GetChainRequest, GetStatusRequest, NodeStatus, admin_client::AdminClient, ledger_client::LedgerClient,
};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use rustls::{
    ClientConfig, RootCertStore,
    client::Resumption,
    pki_types::{CertificateDer, InvalidDnsNameError, PrivateKeyDer, ServerName, pem, pem::PemObject as _},
    version::TLS13,
};
use tokio::net::TcpStream;
use tokio_rustls::{TlsConnector, client::TlsStream};
use tonic::{
    codegen::{Service, http::Uri},
    transport::{Channel, Endpoint},
};

use super::{Connection, ProbeTarget};
use crate::certificates::{CertificateError, Trust};

/// Maximum number of queued requests per connection. Only one is in flight at a time.
const REQUESTS_MAX: usize = 4;

/// Why a request to a node failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum ProbeError {
    /// The client certificate could not be created.
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    /// A certificate or key cannot be read.
    #[error("cannot read a certificate or key of the CA: {0}")]
    Pem(#[from] pem::Error),
    /// The certificates and the key do not form a valid client configuration.
    #[error("cannot set up TLS: {0}")]
    Tls(#[from] rustls::Error),
    /// The node's name is not a valid server name.
    #[error("the node's name is not a valid TLS server name: {0}")]
    Name(#[from] InvalidDnsNameError),
    /// The connection could not be set up.
    #[error("cannot connect to the admin port: {0}")]
    Connection(#[from] tonic::transport::Error),
    /// The request failed with a gRPC status.
    #[error("the admin port returned {code}: {message}")]
    Refused {
        /// gRPC status code.
        code: tonic::Code,
        /// Its message.
        message: String,
    },
    /// The response has no status.
    #[error("the admin port returned an empty response")]
    Empty,
}

/// The TLS configuration that all connections to a network's nodes share: the operator's certificate and the trusted
/// CAs. One copy per connection would dominate the operator's memory usage.
#[derive(Default)]
pub(super) struct SharedTls(Mutex<Option<(Arc<ClientConfig>, u64)>>);

impl SharedTls {
    /// Returns the configuration and the time to renew it, in Unix seconds.
    fn current(&self, trust: &Trust, now: u64) -> Result<(Arc<ClientConfig>, u64), ProbeError> {
        let mut current = self.0.lock();
        if let Some((config, renew_at)) = current.as_ref().filter(|(_, renew_at)| now < *renew_at) {
            return Ok((Arc::clone(config), *renew_at));
        }

        let client = trust.client.client(now)?;
        let mut roots = RootCertStore::empty();
        for root in &trust.roots {
            roots.add(CertificateDer::from_pem_slice(root.as_bytes())?)?;
        }
        let chain = vec![CertificateDer::from_pem_slice(client.certificate.as_bytes())?];
        let key = PrivateKeyDer::from_pem_slice(client.key.as_bytes())?;
        let mut config =
            bizra_tls::client(&[&TLS13]).with_root_certificates(roots).with_client_auth_cert(chain, key)?;
        config.alpn_protocols = vec![b"h2".to_vec()];
        // Nodes issue no session tickets.
        config.resumption = Resumption::disabled();

        let config = Arc::new(config);
        *current = Some((Arc::clone(&config), client.renew_at));
        Ok((config, client.renew_at))
    }
}

/// Creates a connection that presents the operator's certificate and accepts only this node's certificate. It connects
/// lazily, on the first request.
pub(super) fn connect(
    node: &str,
    target: &ProbeTarget,
    trust: &Trust,
    tls: &SharedTls,
    now: u64,
) -> Result<Connection, ProbeError> {
    let (config, renew_at) = tls.current(trust, now)?;
    let address = SocketAddr::new(target.address, bizra_proto::port::ADMIN);
    let connector = Connector { address, name: ServerName::try_from(node.to_owned())?, config };
    // Not `https`, because the connector already returns an encrypted stream.
    let endpoint = Endpoint::from_shared(format!("http://{address}"))?.buffer_size(REQUESTS_MAX);
    Ok(Connection { channel: endpoint.connect_with_connector_lazy(connector), renew_at })
}

/// Opens encrypted connections to one node.
struct Connector {
    address: SocketAddr,
    name: ServerName<'static>,
    config: Arc<ClientConfig>,
}

impl Service<Uri> for Connector {
    type Response = TokioIo<TlsStream<TcpStream>>;
    type Error = std::io::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, std::io::Error>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), std::io::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let address = self.address;
        let name = self.name.clone();
        let config = Arc::clone(&self.config);
        Box::pin(async move {
            let socket = TcpStream::connect(address).await?;
            socket.set_nodelay(true)?;
            Ok(TokioIo::new(TlsConnector::from(config).connect(name, socket).await?))
        })
    }
}

/// Requests the node's status.
pub(super) async fn get_status(channel: Channel) -> Result<NodeStatus, ProbeError> {
    let response = AdminClient::new(channel)
        .get_status(GetStatusRequest {})
        .await
        .map_err(|status| ProbeError::Refused { code: status.code(), message: status.message().to_owned() })?;
    response.into_inner().status.ok_or(ProbeError::Empty)
}

/// Requests the oldest height from the ledger of an older node, whose status does not contain it.
pub(super) async fn oldest_height(channel: Channel) -> Option<u64> {
    let chain = LedgerClient::new(channel).get_chain(GetChainRequest {}).await.ok()?;
    Some(chain.into_inner().oldest_height.max(1))
}
