//! TCP relays on loopback that delay all data and count it. They model neither packet loss nor slow start.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::BytesMut;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

const READ_BYTES: usize = 64 << 10;

/// Relays with the same one-way delay. Dropping them closes all connections.
pub(crate) struct Relays {
    runtime: Runtime,
    link: Arc<Link>,
}

struct Link {
    delay: Duration,
    bytes: AtomicU64,
}

impl Relays {
    /// The timer's resolution adds about a millisecond to any delay other than zero.
    pub(super) fn new(delay: Duration) -> io::Result<Self> {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        Ok(Self { runtime, link: Arc::new(Link { delay, bytes: AtomicU64::new(0) }) })
    }

    /// Forwards the connections to `listen` to `target`, and returns the address that it listens on.
    pub(super) fn add(&self, listen: SocketAddr, target: SocketAddr) -> io::Result<SocketAddr> {
        let (listener, link) = (self.runtime.block_on(TcpListener::bind(listen))?, Arc::clone(&self.link));
        let address = listener.local_addr()?;
        self.runtime.spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(Arc::clone(&link).connect(client, target));
            }
        });
        Ok(address)
    }

    /// The bytes that all relays have received, in both directions.
    pub(super) fn bytes(&self) -> u64 {
        self.link.bytes.load(Ordering::Relaxed)
    }
}

impl Link {
    async fn connect(self: Arc<Self>, client: TcpStream, target: SocketAddr) -> io::Result<()> {
        let server = TcpStream::connect(target).await?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        let ((from_client, to_client), (from_server, to_server)) = (client.into_split(), server.into_split());
        tokio::try_join!(self.carry(from_client, to_server), self.carry(from_server, to_client)).map(drop)
    }

    /// Keeps reading while earlier data waits, so that the delay does not limit the throughput.
    async fn carry(&self, mut from: OwnedReadHalf, mut to: OwnedWriteHalf) -> io::Result<()> {
        let (sender, mut in_transit) = mpsc::unbounded_channel();
        let read = async move {
            let mut buffer = BytesMut::with_capacity(READ_BYTES);
            while from.read_buf(&mut buffer).await? > 0 {
                self.bytes.fetch_add(buffer.len() as u64, Ordering::Relaxed);
                let _ = sender.send((Instant::now() + self.delay, buffer.split()));
                if buffer.capacity() == 0 {
                    buffer.reserve(READ_BYTES);
                }
            }
            Ok(())
        };
        let write = async {
            while let Some((due, data)) = in_transit.recv().await {
                if due > Instant::now() {
                    sleep_until(due).await;
                }
                to.write_all(&data).await?;
            }
            to.shutdown().await
        };
        tokio::try_join!(read, write).map(drop)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::io::{Read as _, Write as _};

    use super::*;

    #[test]
    fn data_arrives_complete_and_no_earlier_than_the_delay_in_each_direction() {
        let (server, delay) = (std::net::TcpListener::bind("127.0.0.1:0").unwrap(), Duration::from_millis(50));
        let relays = Relays::new(delay).unwrap();
        let address = relays.add(([127, 0, 0, 1], 0).into(), server.local_addr().unwrap()).unwrap();
        let (sent, started): (Vec<u8>, _) = ((0..=250).cycle().take(3 * READ_BYTES).collect(), Instant::now());
        let mut client = std::net::TcpStream::connect(address).unwrap();
        client.write_all(&sent).unwrap();
        client.shutdown(std::net::Shutdown::Write).unwrap();
        let (mut accepted, mut received, mut reply) = (server.accept().unwrap().0, Vec::new(), Vec::new());
        accepted.read_to_end(&mut received).unwrap();
        accepted.write_all(b"done").unwrap();
        drop(accepted);
        client.read_to_end(&mut reply).unwrap();
        assert!(received == sent && reply == b"done");
        assert!(started.elapsed() >= 2 * delay);
        assert_eq!(relays.bytes(), sent.len() as u64 + 4);
    }
}
