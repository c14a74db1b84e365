//! The sending side of one lane to one peer. It dials, sends a Hello, verifies the peer, sends queued frames, and
//! reconnects when the stream ends.

use std::convert::Infallible;
use std::future::{Ready, ready};
use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bizra_proto::v1::peer_client::PeerClient;
use bizra_proto::v1::{Frame, SendResponse};
use futures::StreamExt as _;
use futures::stream;
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::codegen::{Service, http::Uri};
use tonic::transport::{Channel, Endpoint};

use super::connector::Connector;
use super::hello::Hello;
use super::peer::Peer;
use super::queue::Lane;
use super::remote::Rejection;
use super::routing::is_status;
use super::throttle::Throttle;
use super::{LocalIdentity, NetworkEvent, NetworkHandle};
use crate::identity::connection::{EXPORTER_LABEL, Exporter, Proof, Role, Statement};

/// Timeout for the TLS handshake and for the response to a Hello.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// A peer that disappears silently is detected after the interval plus the timeout.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(5);

const BACKOFF_FIRST: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(1);
/// A stream that ends sooner does not reset the backoff, so a peer that accepts and drops streams is not hammered.
const STABLE_AFTER: Duration = Duration::from_secs(5);

/// A peer that opens an inbound stream is up, so it is dialed immediately regardless of the backoff. This is the
/// minimum interval between such dials, so a peer that keeps opening streams is dialed hardly more often than a silent
/// one.
const REDIAL_INTERVAL: Duration = Duration::from_secs(2);
/// A connection attempt that has lasted this long may be directed at the peer's previous address.
const STALE_ATTEMPT_AFTER: Duration = Duration::from_millis(250);

const MESSAGE_MAX_CHARACTERS: usize = 400;

/// Sends one lane to one peer.
pub(super) struct Dialer {
    pub(super) peer: Arc<Peer>,
    pub(super) lane: Lane,
    pub(super) own: Arc<LocalIdentity>,
    pub(super) connector: Connector,
    pub(super) handle: NetworkHandle,
    pub(super) events: mpsc::Sender<NetworkEvent>,
}

/// Why a connection or a stream is not, or no longer, open.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DialError {
    #[error("no address is known")]
    NoAddress,
    #[error("{0} rejected this node: {1}")]
    Rejected(String, Rejection),
    #[error("cannot connect to {0}: {1}")]
    Connect(String, io::Error),
    #[error("TLS with {0} failed: {1}")]
    Tls(String, io::Error),
    #[error("HTTP/2 connection failed: {}", with_causes(.0))]
    Transport(#[from] tonic::transport::Error),
    #[error("the peer rejected the stream: {}", printable(.0))]
    Refused(Box<tonic::Status>),
    #[error(
        "the peer does not prove for this connection that it holds the consensus key it claims; nothing is sent to it"
    )]
    WrongProof,
    #[error("the peer holds this node's consensus key (copied volume); stop one of the two and rotate its key")]
    OwnKey,
    #[error("the address leads to this node")]
    OwnAddress,
    #[error("the stream ended: {}", printable(.0))]
    Ended(Box<tonic::Status>),
    #[error("the peer's address changed")]
    Moved,
    #[error("the peer opened an inbound stream during the attempt")]
    Arrived,
    #[error("timed out waiting for a response")]
    Timeout(#[from] tokio::time::error::Elapsed),
}

impl DialError {
    /// True if a node has responded, which says more about the cause than a network error does.
    pub(super) fn reached_node(&self) -> bool {
        matches!(self, Self::Rejected(..) | Self::WrongProof | Self::OwnAddress)
    }
}

/// The message of a peer's status, made safe for logs.
fn printable(status: &tonic::Status) -> String {
    status.message().chars().filter(|character| !character.is_control()).take(MESSAGE_MAX_CHARACTERS).collect()
}

/// Formats an error with its causes, because tonic's own message is only "transport error".
fn with_causes(error: &tonic::transport::Error) -> String {
    let mut text = error.to_string();
    let mut cause = std::error::Error::source(error);
    while let Some(error) = cause {
        text = format!("{text}: {error}");
        cause = error.source();
    }
    text
}

/// A connector that yields one existing connection and never reconnects, because a key proof is valid for one
/// connection only.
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

/// A connection on which both ends have proven their identity.
struct Open {
    client: PeerClient<Channel>,
    hello: Frame,
}

impl Dialer {
    /// Runs until the peer is removed or `stopped` turns true.
    pub(super) async fn run(self, mut stopped: watch::Receiver<bool>) {
        let mut removed = self.peer.removed.subscribe();
        let is_removed = tokio::select! {
            never = self.dial() => match never {},
            _ = removed.wait_for(|removed| *removed) => true,
            _ = stopped.wait_for(|stop| *stop) => false,
        };
        if is_removed {
            self.report(false).await;
        }
    }

    async fn dial(&self) -> Infallible {
        let warning = Throttle::default();
        let mut backoff = BACKOFF_FIRST;
        let mut address = self.peer.addresses.subscribe();
        let mut arrivals = self.peer.lane(self.lane).incoming.newest.subscribe();
        let mut redialed_at = None;
        loop {
            let target = address.borrow_and_update().clone();
            arrivals.mark_unchanged();
            let opened = tokio::select! {
                opened = self.open(&target) => opened,
                () = arrival(&mut arrivals, redialed_at, STALE_ATTEMPT_AFTER), if !self.peer.is_remote => {
                    Err(DialError::Arrived)
                }
                // An attempt at the previous address could take seconds to fail. The backoff still applies, because a
                // remote peer decides how often its address changes.
                _ = address.changed() => Err(DialError::Moved),
            };

            let error = match opened {
                Ok(open) => {
                    self.report(true).await;
                    let opened = Instant::now();
                    let error = tokio::select! {
                        ended = self.pump(open) => match ended { Err(error) => error },
                        // Never fails: the sender is in the peer that is held here.
                        _ = address.changed() => DialError::Moved,
                    };
                    if opened.elapsed() >= STABLE_AFTER {
                        backoff = BACKOFF_FIRST;
                    }
                    self.report(false).await;
                    error
                }
                Err(error) => error,
            };

            if matches!(error, DialError::Arrived) {
                redialed_at = Some(Instant::now());
                backoff = BACKOFF_FIRST;
                continue;
            }

            let unproven = matches!(error, DialError::WrongProof | DialError::OwnKey);
            // Nodes start at different times, so an unreachable peer is logged only after a while.
            let is_notable =
                unproven || backoff == BACKOFF_MAX || matches!(error, DialError::Refused(_) | DialError::Rejected(..));
            if is_notable && warning.allows() {
                tracing::warn!(peer = self.peer.name, lane = self.lane.name(), %error, "not connected to a peer");
            }

            tokio::select! {
                () = tokio::time::sleep(jittered(backoff)) => {
                    backoff = if unproven { BACKOFF_MAX } else { backoff.saturating_mul(2).min(BACKOFF_MAX) };
                }
                () = arrival(&mut arrivals, redialed_at, Duration::ZERO), if !unproven => {
                    redialed_at = Some(Instant::now());
                    backoff = BACKOFF_FIRST;
                }
            }
        }
    }

    /// Connects, sends a Hello-only stream to check that the peer accepts this node, and verifies the peer's key proof.
    /// A remote connection is already authenticated, so its stream names only the lane.
    async fn open(&self, addresses: &[String]) -> Result<Open, DialError> {
        if self.peer.is_remote {
            let client = PeerClient::new(self.connector.open_remote(&self.peer, addresses).await?);
            return Ok(Open { client, hello: Frame { payload: vec![self.lane.number()].into() } });
        }

        let (channel, exporter) = self.connector.open_local(&self.peer, addresses).await?;
        let mut client = PeerClient::new(channel);
        let hello = self.hello(&exporter);
        let introduction = hello.clone();
        let answer = timeout(ANSWER_TIMEOUT, client.send(stream::once(async { introduction })))
            .await?
            .map_err(|status| DialError::Refused(Box::new(status)))?;

        let public_key = self.check(&answer.into_inner(), &exporter).inspect_err(|error| {
            let reason = if matches!(error, DialError::OwnKey) { "own_key" } else { "wrong_proof" };
            self.handle.metrics().peer_refused(reason);
        })?;
        // Without a receiver the node is stopping.
        if let Ok(place) = self.events.reserve().await {
            self.peer.set_key(public_key, place);
        }
        Ok(Open { client, hello })
    }

    /// Verifies the peer's proof and returns its consensus key.
    fn check(&self, answer: &SendResponse, exporter: &Exporter) -> Result<[u8; 32], DialError> {
        let statement = Statement {
            genesis_hash: self.own.genesis_hash,
            role: Role::Listener,
            exporter,
            signer: &self.peer.name,
            other: &self.own.node_name,
        };
        let public_key = answer.public_key.as_slice().try_into().map_err(|_| DialError::WrongProof)?;
        let signature = answer.signature.as_slice().try_into().map_err(|_| DialError::WrongProof)?;

        let proof = Proof { public_key, signature };
        if !proof.shows(&statement) {
            Err(DialError::WrongProof)
        } else if proof.public_key == self.own.key.public_key() {
            Err(DialError::OwnKey)
        } else {
            Ok(proof.public_key)
        }
    }

    /// Sends queued frames until the stream fails.
    async fn pump(&self, open: Open) -> Result<Infallible, DialError> {
        // Dropping `_open` on return ends the stream. Otherwise it could linger inside the connection and take frames
        // from the next stream.
        let (_open, closed) = watch::channel(());
        let Open { mut client, hello } = open;

        // From the height reports queued during an outage, the peer would conclude that it has missed nothing.
        self.peer.lane(self.lane).outgoing.keep_newest(is_status);

        let peer = Arc::clone(&self.peer);
        let handle = self.handle.clone();
        let lane = self.lane;
        let frames = stream::unfold((peer, handle, closed), move |(peer, handle, mut closed)| async move {
            let payload = tokio::select! {
                biased;
                _ = closed.changed() => return None,
                payload = peer.next_frame(lane) => payload,
            };
            let metrics = handle.metrics().lane(lane);
            metrics.frames_sent.inc();
            metrics.bytes_sent.inc_by(payload.len() as u64);
            Some((Frame { payload }, (peer, handle, closed)))
        });

        let ended = client.send(stream::once(async { hello }).chain(frames)).await;
        let status = ended.err().unwrap_or_else(|| tonic::Status::ok("the peer closed the stream"));
        Err(DialError::Ended(Box::new(status)))
    }

    fn hello(&self, exporter: &Exporter) -> Frame {
        let LocalIdentity { genesis_hash, node_name, key } = &*self.own;
        let proof = key.prove(&Statement {
            genesis_hash: *genesis_hash,
            role: Role::Dialer,
            exporter,
            signer: node_name,
            other: &self.peer.name,
        });
        let hello = Hello { lane: self.lane, genesis_hash: *genesis_hash, proof, node_name: node_name.clone() };
        Frame { payload: hello.encode() }
    }

    /// A peer counts as connected when its consensus lane is.
    async fn report(&self, connected: bool) {
        if self.lane != Lane::Consensus || !self.peer.set_connected(connected) {
            return;
        }
        self.handle.metrics().connected_peers.add(if connected { 1 } else { -1 });
        tracing::info!(peer = self.peer.name, connected, "peer connection changed");
        let id = self.peer.id;
        let event = if connected { NetworkEvent::Connected(id) } else { NetworkEvent::Disconnected(id) };
        // Without a receiver the node is stopping.
        let _ = self.events.send(event).await;
    }
}

/// Runs the TLS handshake with the server `name`.
pub(super) async fn secure(
    socket: TcpStream,
    name: &str,
    address: &str,
    tls: Arc<ClientConfig>,
) -> Result<(TlsStream<TcpStream>, Exporter), DialError> {
    let failed = |error| DialError::Tls(address.to_owned(), error);
    socket.set_nodelay(true).map_err(failed)?;
    let name = ServerName::try_from(name.to_owned()).map_err(|error| failed(io::Error::other(error)))?;
    let connection = TlsConnector::from(tls).connect(name, socket);
    let connection = timeout(ANSWER_TIMEOUT, connection).await?.map_err(failed)?;
    let (_, session) = connection.get_ref();
    let exporter = session
        .export_keying_material(Exporter::default(), EXPORTER_LABEL, None)
        .map_err(|error| failed(io::Error::other(error)))?;
    Ok((connection, exporter))
}

/// Creates an HTTP/2 channel that uses only this connection.
pub(super) async fn channel(connection: TlsStream<TcpStream>, address: &str) -> Result<Channel, DialError> {
    // The scheme is not `https` because the connection is already encrypted.
    let endpoint = Endpoint::from_shared(format!("http://{address}"))?
        .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
        .keep_alive_timeout(KEEPALIVE_TIMEOUT)
        .keep_alive_while_idle(true);
    let connector = Once(Some(TokioIo::new(connection)));
    Ok(timeout(ANSWER_TIMEOUT, endpoint.connect_with_connector(connector)).await??)
}

/// Resolves when the peer has opened a stream since `arrivals` was last read. Waits at least `delay`, and at least
/// `REDIAL_INTERVAL` since `redialed_at`.
async fn arrival(arrivals: &mut watch::Receiver<u64>, redialed_at: Option<Instant>, delay: Duration) {
    let left = redialed_at.map_or(Duration::ZERO, |at| REDIAL_INTERVAL.saturating_sub(at.elapsed()));
    tokio::time::sleep(left.max(delay)).await;
    if arrivals.changed().await.is_err() {
        // The peer was removed, so the dialer is about to stop.
        std::future::pending::<()>().await;
    }
}

/// Returns 50 to 100 percent of the backoff, so that nodes that disconnected together do not reconnect together.
fn jittered(backoff: Duration) -> Duration {
    // If randomness is unavailable, the backoff has no jitter, which is harmless.
    let share = getrandom::u32().unwrap_or(u32::MAX);
    backoff / 2 + (backoff / 2).mul_f64(f64::from(share) / f64::from(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_inbound_stream_triggers_a_dial_at_a_limited_rate() {
        let streams = watch::Sender::new(0);
        let mut arrivals = streams.subscribe();
        let soon = Duration::from_millis(100);
        assert!(timeout(soon, arrival(&mut arrivals, None, Duration::ZERO)).await.is_err(), "no inbound stream yet");
        streams.send_modify(|streams| *streams += 1);
        assert!(timeout(soon, arrival(&mut arrivals, Some(Instant::now()), Duration::ZERO)).await.is_err());
        assert!(timeout(soon, arrival(&mut arrivals, None, STALE_ATTEMPT_AFTER)).await.is_err());
        assert!(timeout(soon, arrival(&mut arrivals, None, Duration::ZERO)).await.is_ok());
        assert!(timeout(soon, arrival(&mut arrivals, None, Duration::ZERO)).await.is_err(), "once");
    }
}
