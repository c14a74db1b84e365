//! Connections of strangers: how many there may be at a time, in all and from one address, and for how long one may be silent. Without these bounds
//! anybody who can reach a port could use up the files and the memory that consensus needs.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::serve::Listener;
use bizra_monitoring::Registry;
use prometheus::{IntCounterVec, Opts};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, Sleep};
use tonic::transport::server::Connected;

/// Connections of clients to one port, in all and from one address. Each may hold some hundred kilobytes of an unfinished request.
const CLIENTS_MAX: usize = 1_024;
const CLIENTS_PER_ADDRESS_MAX: usize = 256;

/// A connection over which nothing has come or gone for so long is closed. Longer than any request may wait; streams have heartbeats.
const SILENCE_MAX: Duration = Duration::from_secs(90);

/// How long a new connection has until it says something.
const FIRST_WORD_MAX: Duration = Duration::from_secs(10);

/// One household has 2^64 addresses of version 6, and may use a new one each time.
pub(crate) fn household(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(address) => address
            .to_ipv4_mapped()
            .map_or_else(|| IpAddr::V6(Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64))), IpAddr::V4),
    }
}

#[derive(Default)]
struct Taken {
    all: usize,
    by_address: HashMap<IpAddr, usize>,
}

/// A number of places, of which no address may take all.
#[derive(Clone)]
pub(crate) struct Places {
    max: usize,
    per_address_max: usize,
    taken: Arc<Mutex<Taken>>,
}

/// A place that is free again when this is dropped.
pub(crate) struct Place {
    address: IpAddr,
    taken: Arc<Mutex<Taken>>,
}

impl Places {
    pub(crate) fn new(max: usize, per_address_max: usize) -> Self {
        Self { max, per_address_max, taken: Arc::default() }
    }

    /// A place for whoever comes from this address, if there is one.
    pub(crate) fn take(&self, address: IpAddr) -> Option<Place> {
        let address = household(address);
        let mut taken = self.taken.lock().unwrap_or_else(PoisonError::into_inner);
        let mine = taken.by_address.get(&address).copied().unwrap_or_default();
        if taken.all >= self.max || mine >= self.per_address_max {
            return None;
        }
        taken.all += 1;
        taken.by_address.insert(address, mine + 1);
        Some(Place { address, taken: Arc::clone(&self.taken) })
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut taken = self.taken.lock().unwrap_or_else(PoisonError::into_inner);
        taken.all -= 1;
        if let Some(mine) = taken.by_address.get_mut(&self.address) {
            *mine -= 1;
            if *mine == 0 {
                taken.by_address.remove(&self.address);
            }
        }
    }
}

/// Counts connections that are turned away.
#[derive(Clone)]
pub struct ConnectionMetrics(IntCounterVec);

impl ConnectionMetrics {
    /// Makes and registers the metric; fails if it is registered already.
    pub fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        let refused =
            Opts::new("bizra_connections_refused_total", "Client connections rejected by a connection limit, by port.");
        let refused = IntCounterVec::new(refused, &["port"])?;
        registry.register(Box::new(refused.clone()))?;
        Ok(Self(refused))
    }
}

/// Accepts the connections of clients to one port, within bounds.
pub struct ClientListener {
    listener: TcpListener,
    places: Places,
    metrics: ConnectionMetrics,
    port: &'static str,
    silence_max: Duration,
}

impl ClientListener {
    /// `port` is its name in the metrics.
    pub fn new(listener: TcpListener, port: &'static str, metrics: ConnectionMetrics) -> Self {
        let places = Places::new(CLIENTS_MAX, CLIENTS_PER_ADDRESS_MAX);
        Self { listener, places, metrics, port, silence_max: SILENCE_MAX }
    }

    /// The connections as a stream, for gRPC.
    pub(crate) fn into_stream(self) -> impl futures::Stream<Item = io::Result<ClientConnection>> {
        futures::stream::unfold(self, |mut listener| async {
            let (connection, _) = listener.accept().await;
            Some((Ok(connection), listener))
        })
    }
}

impl Listener for ClientListener {
    type Io = ClientConnection;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, Self::Addr) {
        loop {
            // Waits a while when the process is out of files.
            let (stream, address) = Listener::accept(&mut self.listener).await;
            if let Some(place) = self.places.take(address.ip()) {
                // A connection that is gone already shows at its first read.
                let _ = stream.set_nodelay(true);
                let patience = Box::pin(tokio::time::sleep(FIRST_WORD_MAX.min(self.silence_max)));
                let silence_max = self.silence_max;
                return (ClientConnection { stream, patience, silence_max, last_word: None, _place: place }, address);
            }
            self.metrics.0.with_label_values(&[self.port]).inc();
        }
    }

    fn local_addr(&self) -> io::Result<Self::Addr> {
        self.listener.local_addr()
    }
}

/// A client's connection, which ends when it has been silent for too long.
pub struct ClientConnection {
    stream: TcpStream,
    patience: Pin<Box<Sleep>>,
    silence_max: Duration,
    last_word: Option<Instant>,
    _place: Place,
}

impl ClientConnection {
    /// Ready when nothing has come or gone for too long.
    fn poll_silence(&mut self, context: &mut Context<'_>) -> Poll<()> {
        loop {
            ready!(self.patience.as_mut().poll(context));
            // Moving the alarm with every word would cost more than looking at the clock when it rings.
            match self.last_word.map(|last| last + self.silence_max).filter(|end| *end > Instant::now()) {
                Some(end) => self.patience.as_mut().reset(end),
                None => return Poll::Ready(()),
            }
        }
    }

    fn noted<T>(&mut self, result: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if result.is_ready() {
            self.last_word = Some(Instant::now());
        }
        result
    }
}

impl AsyncRead for ClientConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        if read.is_pending() && self.poll_silence(context).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        self.noted(read)
    }
}

impl AsyncWrite for ClientConnection {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.noted(written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        self.noted(written)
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

impl Connected for ClientConnection {
    type ConnectInfo = ();

    fn connect_info(&self) -> Self::ConnectInfo {}
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    #[test]
    fn an_address_takes_its_own_share_and_gives_it_back() {
        let places = Places::new(5, 3);
        let address = |text: &str| text.parse::<IpAddr>().unwrap();
        let mine: Vec<Place> = (0..9).filter_map(|_| places.take(address("10.0.0.1"))).collect();
        assert_eq!(mine.len(), 3);
        assert!(places.take(address("::ffff:10.0.0.1")).is_none(), "the same address");
        let others: Vec<Place> = (0..9).filter_map(|_| places.take(address("2001:db8::1"))).collect();
        assert_eq!(others.len(), 2);
        assert!(places.take(address("10.0.0.2")).is_none());
        drop(mine);
        assert!(places.take(address("10.0.0.2")).is_some());
        drop(others);
        assert!(places.taken.lock().unwrap().by_address.is_empty());
    }

    #[tokio::test]
    async fn silent_connections_are_closed_and_their_places_are_free_again() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut clients = ClientListener::new(listener, "http", ConnectionMetrics::new(&Registry::new()).unwrap());
        clients.silence_max = Duration::from_secs(3);
        let mut client = TcpStream::connect(address).await.unwrap();
        let (mut connection, _) = clients.accept().await;
        tokio::time::sleep(Duration::from_secs(1)).await;
        let last_word = Instant::now();
        client.write_all(b"a").await.unwrap();
        assert_eq!(connection.read_u8().await.unwrap(), b'a');
        let error = connection.read_u8().await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        assert!(last_word.elapsed() >= clients.silence_max, "{:?}", last_word.elapsed());
        drop(connection);
        assert!(clients.places.taken.lock().unwrap().by_address.is_empty());
    }

    #[tokio::test]
    async fn an_address_without_room_is_turned_away_and_counted() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let metrics = ConnectionMetrics::new(&Registry::new()).unwrap();
        let mut clients = ClientListener::new(listener, "http", metrics.clone());
        clients.places = Places::new(2, 1);
        let _first = TcpStream::connect(address).await.unwrap();
        let _held = clients.accept().await;
        let mut second = TcpStream::connect(address).await.unwrap();
        let refused = tokio::time::timeout(Duration::from_millis(200), clients.accept()).await;
        assert!(refused.is_err());
        assert_eq!(second.read(&mut [0]).await.unwrap_or_default(), 0);
        assert_eq!(metrics.0.with_label_values(&["http"]).get(), 1);
    }
}
