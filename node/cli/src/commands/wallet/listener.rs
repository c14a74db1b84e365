//! The ports of the payment service. The API leaves the host only with TLS.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::serve::Listener;
use bizra_monitoring::Registry;
use bizra_node::connections::{ClientConnection, ClientListener, ConnectionMetrics};
use bizra_proto::port::on_this_host;
use clap::Args;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use zeroize::Zeroizing;

use crate::files;
use crate::termination::CliError;

/// The queue of new connections. An application may open one for each of its requests at once.
const BACKLOG: u32 = 4_096;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a certificate is used before its files are read again.
const CERTIFICATE_AGE_MAX: Duration = Duration::from_secs(1);

/// Where the service listens.
#[derive(Args, Clone, Debug)]
pub(super) struct ListenArgs {
    /// Address of the API. Any other than a loopback address needs TLS.
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:7600")]
    listen: SocketAddr,
    /// PEM file with the server's certificate chain. A renewed certificate is used without a restart.
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_certificate: Option<PathBuf>,
    /// PEM file with the certificate's private key.
    #[arg(long, value_name = "FILE", requires = "tls_certificate")]
    tls_key: Option<PathBuf>,
    /// Also serve /livez, /readyz and /metrics on this address, without TLS or a token. It cannot make or show payments.
    #[arg(long, value_name = "IP:PORT")]
    monitoring_listen: Option<SocketAddr>,
}

/// The open ports, which are not served yet.
pub(super) struct Listeners {
    pub(super) url: String,
    api: ClientListener,
    identity: Option<Identity>,
    monitoring: Option<ClientListener>,
}

impl ListenArgs {
    /// Opens the ports. One address can open more than `max_requests` connections, so that a request above that limit
    /// gets a response.
    pub(super) fn bind(&self, max_requests: usize, registry: &Registry) -> Result<Listeners, CliError> {
        let tls_files = self.tls_certificate.clone().zip(self.tls_key.clone());
        let identity = tls_files.map(|(certificate, key)| Identity::load(certificate, key)).transpose()?;
        if identity.is_none() && !self.listen.ip().to_canonical().is_loopback() {
            return Err(CliError::Failed(format!(
                "{} would expose the token to the network; pass --tls-certificate and --tls-key, or listen on 127.0.0.1",
                self.listen
            )));
        }

        let metrics = ConnectionMetrics::new(registry).map_err(CliError::failed)?;
        let open = |address, port, option| match listen(on_this_host(address)) {
            Ok(listener) => Ok(ClientListener::new(listener, port, metrics.clone())),
            Err(error) => Err(CliError::Failed(format!("cannot listen on {address}: {error}; check {option}"))),
        };
        let api = open(self.listen, "http", "--listen")?.with_extra_connections(max_requests);
        let monitoring = self.monitoring_listen.map(|address| open(address, "monitoring", "--monitoring-listen"));

        let scheme = if identity.is_some() { "https" } else { "http" };
        let url = format!("{scheme}://{}", api.local_addr().map_err(CliError::failed)?);
        Ok(Listeners { url, api, identity, monitoring: monitoring.transpose()? })
    }
}

fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

impl Listeners {
    pub(super) fn serve(self, api: Router, monitoring: Router) -> Servers {
        let mut servers = Servers { tasks: JoinSet::new(), stop: watch::Sender::new(false) };
        match self.identity {
            Some(identity) => servers.spawn(TlsListener { tcp: self.api, identity, handshakes: JoinSet::new() }, api),
            None => servers.spawn(self.api, api),
        }
        if let Some(listener) = self.monitoring {
            servers.spawn(listener, monitoring);
        }
        servers
    }
}

/// The running HTTP servers.
pub(super) struct Servers {
    tasks: JoinSet<io::Result<()>>,
    stop: watch::Sender<bool>,
}

impl Servers {
    fn spawn(&mut self, listener: impl Listener<Addr = SocketAddr>, router: Router) {
        let mut stop = self.stop.subscribe();
        let stopped = async move {
            // An error means that the sender was dropped, which also means shutdown.
            let _ = stop.wait_for(|is_stopped| *is_stopped).await;
        };
        self.tasks.spawn(axum::serve(listener, router).with_graceful_shutdown(stopped).into_future());
    }

    /// Stops accepting connections, and waits at most this long for the requests in progress.
    pub(super) async fn drain(&mut self, timeout: Duration) {
        self.stop.send_replace(true);
        let ended = async { while self.tasks.join_next().await.is_some() {} };
        let _ = tokio::time::timeout(timeout, ended).await;
    }
}

/// The server's certificate and key, which are renewed by replacing their files.
struct Identity {
    certificate_file: PathBuf,
    key_file: PathBuf,
    acceptor: TlsAcceptor,
    loaded: Instant,
}

impl Identity {
    fn load(certificate_file: PathBuf, key_file: PathBuf) -> Result<Self, CliError> {
        let acceptor = read_acceptor(&certificate_file, &key_file)?;
        Ok(Self { certificate_file, key_file, acceptor, loaded: Instant::now() })
    }

    fn acceptor(&mut self) -> TlsAcceptor {
        if self.loaded.elapsed() >= CERTIFICATE_AGE_MAX {
            self.loaded = Instant::now();
            match read_acceptor(&self.certificate_file, &self.key_file) {
                Ok(acceptor) => self.acceptor = acceptor,
                Err(error) => tracing::warn!(%error, "keeping the previous TLS certificate"),
            }
        }
        self.acceptor.clone()
    }
}

fn read_acceptor(certificate_file: &Path, key_file: &Path) -> Result<TlsAcceptor, CliError> {
    // The parser's errors are omitted, because they can quote a line of the key.
    let lacks = |file: &Path, what| CliError::Failed(format!("{} does not hold {what} in PEM", file.display()));

    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(files::read(certificate_file)?.as_bytes()).collect();
    let chain = chain.ok().filter(|chain| !chain.is_empty()).ok_or_else(|| lacks(certificate_file, "a certificate"))?;
    let key_text = Zeroizing::new(files::read(key_file)?);
    let key = PrivateKeyDer::from_pem_slice(key_text.as_bytes()).map_err(|_| lacks(key_file, "a private key"))?;

    match bizra_tls::server(rustls::DEFAULT_VERSIONS).with_no_client_auth().with_single_cert(chain, key) {
        Ok(configuration) => Ok(Arc::new(configuration).into()),
        Err(error) => Err(CliError::Failed(format!("cannot use --tls-certificate with --tls-key: {error}"))),
    }
}

/// Each handshake is a task, so that a silent client delays no other.
struct TlsListener {
    tcp: ClientListener,
    identity: Identity,
    handshakes: JoinSet<Option<(TlsStream<ClientConnection>, SocketAddr)>>,
}

impl Listener for TlsListener {
    type Io = TlsStream<ClientConnection>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, Self::Addr) {
        loop {
            tokio::select! {
                (connection, address) = self.tcp.accept() => {
                    let handshake = tokio::time::timeout(HANDSHAKE_TIMEOUT, self.identity.acceptor().accept(connection));
                    self.handshakes.spawn(async move { Some((handshake.await.ok()?.ok()?, address)) });
                }
                Some(finished) = self.handshakes.join_next() => {
                    if let Ok(Some(accepted)) = finished {
                        return accepted;
                    }
                }
            }
        }
    }

    fn local_addr(&self) -> io::Result<Self::Addr> {
        self.tcp.local_addr()
    }
}
