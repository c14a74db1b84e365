//! Interfaces shared by nodes, the operator and clients: the gRPC services and the documents of the genesis ceremony.

pub mod capacity;
pub mod ceremony;
pub mod codec;
#[cfg(test)]
mod compatibility;
pub mod configuration;
pub mod exit;
pub mod metadata;
pub mod paging;
pub mod parameters;
pub mod peering_limits;
pub mod policy;
mod retention;
pub mod text;
pub mod transport;

/// Generated gRPC types, package `bizra.node.v1`.
#[allow(missing_docs, clippy::all, clippy::pedantic, unreachable_pub, unused_qualifications)]
pub mod v1 {
    tonic::include_proto!("bizra.node.v1");

    /// Encoded file descriptor set of the package, for gRPC reflection.
    pub const FILE_DESCRIPTOR_SET: &[u8] = tonic::include_file_descriptor_set!("bizra");
}

impl v1::Availability {
    /// Stable name for users.
    pub fn name(self) -> &'static str {
        match self {
            Self::Available => "Available",
            Self::Stopping => "Stopping",
            Self::NotReady => "NotReady",
            Self::NoInbound => "NoInbound",
            Self::Unreachable | Self::Unspecified => "Unreachable",
        }
    }
}

/// Maximum number of peers of a node. Each peer costs two connections and two queues.
pub const PEERS_MAX: usize = 256;

/// Ports a node listens on by default.
pub mod port {
    use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

    /// Returns the address to bind. `[::]` means all IPv4 and IPv6 addresses of the host. It becomes `0.0.0.0` if the
    /// host has no IPv6, or if its IPv6 sockets do not also accept IPv4.
    pub fn on_this_host(address: SocketAddr) -> SocketAddr {
        if address.ip() == IpAddr::V6(Ipv6Addr::UNSPECIFIED) && !is_dual_stack() {
            return SocketAddr::from((Ipv4Addr::UNSPECIFIED, address.port()));
        }
        address
    }

    /// True if the host's IPv6 sockets also accept IPv4.
    fn is_dual_stack() -> bool {
        std::fs::read_to_string("/proc/sys/net/ipv6/bindv6only").is_ok_and(|only| only.trim() == "0")
    }

    /// Peer gRPC over mutual TLS.
    pub const PEER: u16 = 7100;
    /// Peer gRPC for the nodes of other clusters, which are identified by their consensus keys.
    pub const PEERING: u16 = 7101;
    /// Ledger gRPC with health and reflection.
    pub const GRPC: u16 = 7200;
    /// REST.
    pub const HTTP: u16 = 7300;
    /// Admin gRPC over mutual TLS, for the operator's certificate only.
    pub const ADMIN: u16 = 7400;
    /// `/livez`, `/readyz` and `/metrics`.
    pub const MONITORING: u16 = 7500;

    #[cfg(test)]
    #[allow(clippy::unwrap_used)]
    mod tests {
        use std::net::{TcpListener, TcpStream};

        use super::*;

        #[test]
        fn the_wildcard_address_is_dual_stack_where_supported() {
            let listener = TcpListener::bind(on_this_host("[::]:0".parse().unwrap())).unwrap();
            let port = listener.local_addr().unwrap().port();
            TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
            if std::path::Path::new("/proc/net/if_inet6").exists() {
                TcpStream::connect((Ipv6Addr::LOCALHOST, port)).unwrap();
            }
            let named = "0.0.0.0:7".parse().unwrap();
            assert_eq!(on_this_host(named), named, "an explicit address is unchanged");
        }
    }
}
