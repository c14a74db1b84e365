//! Accepts TCP connections, runs their TLS handshakes in separate tasks, and yields the connections that succeed.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bizra_proto::port::on_this_host;
use futures::FutureExt as _;
use prometheus::IntCounter;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::server::Connected;

use super::handshake_limiter::HandshakeLimiter;
use super::handshakes::Handshakes;
use super::peer::{Directory, Peer};
use super::queue::Lane;
use super::remote::{RemotePort, proxy};
use super::throttle::Throttle;
use super::tls::{Audience, TlsMaterial};
use super::{NetworkError, PeerId};
use crate::identity::certificates::dns_names;
use crate::identity::connection::{EXPORTER_LABEL, Exporter};

/// A caller that has not finished its handshake by then is dropped.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum connections per certificate name: one per lane, one for relayed transactions and one for heartbeats, doubled
/// to allow for dead connections that are not detected yet. Bounds the receive windows that a hostile peer can fill.
pub(super) const CONNECTIONS_PER_NAME_MAX: usize = 2 * (Lane::COUNT + 2);
/// Pause after `accept` fails, as it does when the process is out of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Binds a listening socket. `field` is the setting that holds the address.
pub(crate) async fn bind(field: &'static str, address: SocketAddr) -> Result<(TcpListener, SocketAddr), NetworkError> {
    let failed = |source| NetworkError::Bind { field, address, source };
    let listener = TcpListener::bind(on_this_host(address)).await.map_err(failed)?;
    let local = listener.local_addr().map_err(failed)?;
    Ok((listener, local))
}

/// Limits the connections per client certificate.
pub(crate) struct ConnectionLimits {
    directory: Option<Arc<Directory>>,
    others: Arc<Semaphore>,
    refused: Option<IntCounter>,
    warning: Throttle,
}

impl ConnectionLimits {
    /// Each configured peer has its own limit, and all other certificates share one. Rejections are counted in
    /// `refused`.
    pub(super) fn peers(directory: Arc<Directory>, refused: IntCounter) -> Arc<Self> {
        Self::new(Some(directory), Some(refused))
    }

    /// All certificates share one limit.
    pub(crate) fn operators() -> Arc<Self> {
        Self::new(None, None)
    }

    fn new(directory: Option<Arc<Directory>>, refused: Option<IntCounter>) -> Arc<Self> {
        let others = Arc::new(Semaphore::new(CONNECTIONS_PER_NAME_MAX));
        Arc::new(Self { directory, others, refused, warning: Throttle::default() })
    }

    fn admit(&self, names: &[String]) -> Option<OwnedSemaphorePermit> {
        let table = self.directory.as_ref().map(|directory| directory.table());
        let known = table.iter().flat_map(|table| table.iter()).find(|peer| names.contains(&peer.name));
        Arc::clone(known.map_or(&self.others, |peer| &peer.connection_slots)).try_acquire_owned().ok()
    }

    fn note_refusal(&self, address: SocketAddr, error: &io::Error) {
        if let Some(refused) = &self.refused {
            refused.inc();
        }
        if self.warning.allows() {
            tracing::warn!(%address, %error, "rejected a connection before its first request");
        } else {
            tracing::debug!(%address, %error, "rejected a connection");
        }
    }
}

/// How a listener identifies its callers.
#[derive(Clone)]
pub(crate) enum Authentication {
    /// By a certificate from the audience's CA.
    Certificate(TlsMaterial, Audience),
    /// By a consensus key.
    Key(Arc<RemotePort>),
}

/// The identity of a caller, stored in the extensions of its requests.
#[derive(Clone)]
pub(crate) struct Caller {
    /// DNS names in its verified certificate.
    pub(super) names: Arc<Vec<String>>,
    /// The connection's TLS exporter value, to which consensus key proofs are bound.
    pub(super) exporter: Exporter,
    /// The peer whose key it has proven instead of presenting a certificate.
    pub(super) proven: Option<Arc<Peer>>,
}

impl Caller {
    /// The current peer that this caller is, if any.
    pub(super) fn peer(&self, directory: &Directory) -> Option<CallingPeer> {
        let table = directory.table();
        let is_caller = |peer: &&Arc<Peer>| match &self.proven {
            Some(proven) => Arc::ptr_eq(peer, proven),
            None => !peer.is_remote && self.names.contains(&peer.name),
        };
        table.iter().find(is_caller).map(|peer| CallingPeer { id: peer.id, key: peer.key() })
    }
}

/// The peer that sent a request, stored in the request's extensions.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CallingPeer {
    pub(crate) id: PeerId,
    /// The consensus key that it has proven.
    pub(crate) key: Option<[u8; 32]>,
}

/// A connection whose caller is authenticated.
pub(crate) struct Connection {
    stream: TlsStream<TcpStream>,
    caller: Caller,
    _place: OwnedSemaphorePermit,
}

/// Starts accepting; ends when `stopped` turns true or the stream is dropped.
pub(crate) fn accept(
    listener: TcpListener,
    authentication: Authentication,
    limits: Arc<ConnectionLimits>,
    mut stopped: watch::Receiver<bool>,
) -> ReceiverStream<io::Result<Connection>> {
    let (sender, receiver) = mpsc::channel(1);
    tokio::spawn(crate::supervision::permanent("tls-listener", async move {
        let mut handshakes = Handshakes::default();
        let mut limiter = HandshakeLimiter::new();
        // A proxied connection counts against its client's limits, once its header has named that client.
        let mut headers = Handshakes::default();
        let mut proxied = JoinSet::new();
        let is_proxy = |address| matches!(&authentication, Authentication::Key(port) if port.gate.is_proxy(address));
        let mut stopped = std::pin::pin!(stopped.wait_for(|stop| *stop).map(drop));
        loop {
            let (socket, address) = tokio::select! {
                accepted = listener.accept() => match accepted {
                    Ok((socket, address)) if is_proxy(address.ip()) => {
                        let client = identify(socket, address, Arc::clone(&limits));
                        if headers.add(address.ip(), proxied.spawn(crate::supervision::per_request(client))) {
                            limits.note_refusal(address, &io::Error::other("too many pending PROXY protocol headers"));
                        }
                        // Read a header that has arrived, before a backlog of connections can displace it.
                        tokio::task::yield_now().await;
                        continue;
                    }
                    Ok(accepted) => accepted,
                    Err(error) => {
                        tracing::warn!(%error, "cannot accept a connection");
                        tokio::time::sleep(ACCEPT_PAUSE).await;
                        continue;
                    }
                },
                Some(identified) = proxied.join_next() => match identified {
                    Ok(Some(client)) => client,
                    _ => continue,
                },
                () = &mut stopped => return,
                () = sender.closed() => return,
            };

            if !limiter.admits(address.ip()) {
                limits.note_refusal(address, &io::Error::other("this address exceeded the handshake rate limit"));
                continue;
            }

            let task = handshake(socket, address, authentication.clone(), Arc::clone(&limits), sender.clone());
            let task = tokio::spawn(crate::supervision::per_request(task));
            if handshakes.add(address.ip(), task.abort_handle()) {
                limits.note_refusal(address, &io::Error::other("too many pending handshakes; aborting the oldest"));
            }
        }
    }));
    ReceiverStream::new(receiver)
}

/// Authenticates a caller, and passes its connection to the server.
async fn handshake(
    socket: TcpStream,
    address: SocketAddr,
    authentication: Authentication,
    limits: Arc<ConnectionLimits>,
    server: mpsc::Sender<io::Result<Connection>>,
) {
    let admitted = tokio::time::timeout(HANDSHAKE_TIMEOUT, admit(socket, authentication, &limits)).await;
    match admitted.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
        // If the channel is closed, the server has stopped and the connection can be dropped.
        Ok(connection) => drop(server.send(Ok(connection)).await),
        Err(error) => limits.note_refusal(address, &error),
    }
}

/// Reads a proxy's header, and returns the connection with the address of the proxy's client.
async fn identify(
    mut socket: TcpStream,
    proxy: SocketAddr,
    limits: Arc<ConnectionLimits>,
) -> Option<(TcpStream, SocketAddr)> {
    let client = tokio::time::timeout(HANDSHAKE_TIMEOUT, proxy::read(&mut socket)).await;
    let client = client.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
    let client = client.inspect_err(|error| limits.note_refusal(proxy, error)).ok()?;
    Some((socket, client.unwrap_or(proxy)))
}

async fn admit(socket: TcpStream, authentication: Authentication, limits: &ConnectionLimits) -> io::Result<Connection> {
    socket.set_nodelay(true)?;
    let config = match &authentication {
        Authentication::Certificate(tls, audience) => tls.server(*audience),
        Authentication::Key(port) => port.server(),
    };
    let mut stream = TlsAcceptor::from(config).accept(socket).await?;

    let (_, session) = stream.get_ref();
    let names = session.peer_certificates().and_then(|chain| chain.first()).map_or_default(dns_names);
    let exporter = session
        .export_keying_material(Exporter::default(), EXPORTER_LABEL, None)
        .map_err(|error| io::Error::other(format!("the connection has no exporter: {error}")))?;

    let (proven, place) = if let Authentication::Key(port) = &authentication {
        let (peer, place) = port.admit(&mut stream, &exporter).await?;
        (Some(peer), place)
    } else {
        (None, limits.admit(&names).ok_or_else(|| io::Error::other("the caller has too many connections"))?)
    };
    Ok(Connection { stream, caller: Caller { names: Arc::new(names), exporter, proven }, _place: place })
}

impl Connected for Connection {
    type ConnectInfo = Caller;

    fn connect_info(&self) -> Self::ConnectInfo {
        self.caller.clone()
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        // Otherwise an expelled member could keep its open streams.
        if self.caller.proven.as_ref().is_some_and(|peer| *peer.removed.borrow()) {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
