//! Opens authenticated connections to peers: by certificate to local ones, and by consensus key to remote ones.

use std::io;
use std::sync::Arc;

use tonic::transport::Channel;

use super::PeerId;
use super::dialer::{DialError, channel, connect};
use super::peer::{Directory, Peer, find};
use super::remote::RemotePort;
use super::tls::TlsMaterial;
use crate::identity::connection::Exporter;

/// Connects to peers; cheap to clone.
#[derive(Clone)]
pub struct Connector {
    pub(super) directory: Arc<Directory>,
    pub(super) tls: Option<TlsMaterial>,
    pub(super) remote: Option<Arc<RemotePort>>,
}

impl Connector {
    /// Connects to a peer for a gRPC service other than frame delivery.
    pub async fn connect(&self, peer: PeerId) -> io::Result<Channel> {
        self.open(peer).await.map_err(io::Error::other)
    }

    /// Like [`Self::connect`], with the cause of a failure.
    pub(crate) async fn open(&self, peer: PeerId) -> Result<Channel, DialError> {
        let table = self.directory.table();
        let peer = find(&table, peer).ok_or(DialError::NoAddress)?;
        let addresses = peer.addresses.borrow().clone();
        if peer.is_remote {
            self.open_remote(peer, &addresses).await
        } else {
            Ok(self.open_local(peer, &addresses).await?.0)
        }
    }

    /// Connects to whichever node has this address, and returns its key. Returns `None` if that is this node.
    pub(crate) async fn open_seed(&self, address: &str) -> Result<Option<(Channel, [u8; 32])>, DialError> {
        self.remote.as_ref().ok_or(DialError::NoAddress)?.connect_to_seed(address).await
    }

    /// Connects to a peer that presents a certificate for its name from the network's CA.
    pub(super) async fn open_local(&self, peer: &Peer, addresses: &[String]) -> Result<(Channel, Exporter), DialError> {
        let (tls, address) = self.tls.as_ref().zip(addresses.first()).ok_or(DialError::NoAddress)?;
        let (connection, exporter) = connect(&peer.name, address, tls).await?;
        Ok((channel(connection, address).await?, exporter))
    }

    /// Connects to the first address at which a node proves the peer's key. Reports the first address's error.
    pub(super) async fn open_remote(&self, peer: &Peer, addresses: &[String]) -> Result<Channel, DialError> {
        let (remote, key) = self.remote.as_ref().zip(peer.key()).ok_or(DialError::NoAddress)?;
        let mut first_error = None;
        for address in addresses {
            match remote.connect(address, key).await {
                Ok(channel) => return Ok(channel),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        Err(first_error.unwrap_or(DialError::NoAddress))
    }
}
