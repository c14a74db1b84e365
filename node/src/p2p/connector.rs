//! Connections to peers for gRPC services other than frame delivery.

use std::io;
use std::sync::Arc;

use tonic::transport::Channel;

use super::PeerId;
use super::dialer::{channel, connect};
use super::peer::{Directory, find};
use super::tls::TlsMaterial;

/// Connects to configured peers; cheap to clone.
#[derive(Clone)]
pub struct Connector {
    pub(super) directory: Arc<Directory>,
    pub(super) tls: TlsMaterial,
}

impl Connector {
    /// Connects to a peer, which must present a certificate for its name from the network's CA.
    pub async fn connect(&self, peer: PeerId) -> io::Result<Channel> {
        let table = self.directory.table();
        let peer = find(&table, peer).ok_or_else(|| io::Error::other("no longer a configured peer"))?;
        let address = peer.address.borrow().clone();
        let (connection, _) = connect(&peer.name, &address, &self.tls).await.map_err(io::Error::other)?;
        channel(connection, &address).await.map_err(io::Error::other)
    }
}
