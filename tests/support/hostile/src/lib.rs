//! A hostile peer for tests. It has a valid certificate and key, and sends arbitrary frames as fast as they are
//! accepted.

pub mod frames;
pub mod member;
pub mod raw;
pub mod remote;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bizra_node::configuration::{Configuration, PeerConfiguration};
use bizra_node::identity::connection::{Role, Statement};
use bizra_node::identity::{ConsensusKey, SignerDirectory};
use bizra_proto::v1::Frame;
use bizra_simplex::types::Digest;
use rustls::ClientConfig;
use tokio::task::JoinSet;
use tokio_stream::{Stream, StreamExt as _};

use crate::raw::Raw;

/// Delay before reconnecting after a disconnect.
const PAUSE: Duration = Duration::from_millis(10);

/// A node's identity, used as a malicious owner would use it.
pub struct Hostile {
    name: String,
    peers: Vec<PeerConfiguration>,
    key: ConsensusKey,
    genesis_hash: Digest,
    tls: Arc<ClientConfig>,
}

impl Hostile {
    /// Replaces the node with this configuration, which must not be running.
    pub fn load(configuration: &Configuration, genesis_hash: Digest) -> io::Result<Self> {
        let signer = SignerDirectory::open_unchecked(&configuration.data_dir).map_err(io::Error::other)?;
        let tls = signer.tls_key().map_err(io::Error::other)?;
        let files = configuration.tls.as_ref().ok_or_else(|| io::Error::other("the node has no certificates"))?;
        let authority = std::fs::read_to_string(&files.ca_file)?;
        let own = std::fs::read_to_string(&files.certificate_file)?;
        Ok(Self {
            name: configuration.node_name.clone(),
            peers: configuration.peers.clone(),
            key: signer.consensus_key().map_err(io::Error::other)?,
            genesis_hash,
            tls: raw::client_config(&authority, &own, tls.pem(), &[&rustls::version::TLS13])?,
        })
    }

    fn hello(&self, raw: &Raw, lane: u8, to: &str) -> Frame {
        let proof = self.key.prove(&Statement {
            genesis_hash: self.genesis_hash,
            role: Role::Dialer,
            exporter: &raw.exporter,
            signer: &self.name,
            other: to,
        });
        raw::hello(lane, self.genesis_hash, &proof, &self.name)
    }

    /// Floods a lane of every peer with these frames, in a loop.
    pub fn repeat(self: &Arc<Self>, lane: u8, frames: Vec<Frame>) -> JoinSet<()> {
        self.flood(lane, move |index| frames[index % frames.len()].clone())
    }

    /// Floods a lane of every peer, reconnecting after each disconnect, until the returned tasks are dropped.
    pub fn flood(self: &Arc<Self>, lane: u8, frame: impl Fn(usize) -> Frame + Send + Sync + 'static) -> JoinSet<()> {
        let frame = Arc::new(frame);
        self.stream(lane, move || {
            let frame = Arc::clone(&frame);
            tokio_stream::iter((0..).map(move |index| frame(index)))
        })
    }

    /// Like [`Self::flood`], with a new stream of frames for each connection.
    pub fn stream<S>(self: &Arc<Self>, lane: u8, frames: impl Fn() -> S + Send + Sync + 'static) -> JoinSet<()>
    where
        S: Stream<Item = Frame> + Send + 'static,
    {
        let frames = Arc::new(frames);
        let mut tasks = JoinSet::new();
        for peer in self.peers.clone() {
            let hostile = Arc::clone(self);
            let frames = Arc::clone(&frames);
            tasks.spawn(async move {
                loop {
                    if let Ok(mut raw) = raw::connect(&peer.address, &peer.name, Arc::clone(&hostile.tls)).await {
                        let hello = tokio_stream::once(hostile.hello(&raw, lane, &peer.name));
                        // Reconnect regardless of how the stream ended.
                        let _ = raw.client.send(hello.chain(frames())).await;
                    }
                    tokio::time::sleep(PAUSE).await;
                }
            });
        }
        tasks
    }
}
