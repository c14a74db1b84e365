//! Allocates loopback ports that stay free until a server listens on them.
//!
//! An ephemeral port that is bound and released can be taken by any client a moment later, because outgoing connections
//! use the same range. This module allocates ports below that range, in blocks of 100 that each belong to one process.

use std::net::{Ipv4Addr, TcpListener};
use std::sync::Mutex;

/// The blocks of 100 ports to use. They are below Linux's ephemeral range and exclude the default ports of `bizra-node
/// devnet`.
const PORT_BLOCKS: std::ops::Range<u16> = 130..270;

/// Reserves a block of 100 ports and returns the first. The reservation lasts while the listener on the last port is
/// open.
///
/// # Panics
///
/// Panics if no block is free.
pub fn hundred_ports() -> (u16, TcpListener) {
    let bind = |port: u16| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok();
    // The servers of a test that has ended may still be shutting down in a block that is no longer reserved.
    let take = |first: u16| {
        bind(first + 99).filter(|_| (first..first + 99).all(|port| bind(port).is_some())).map(|held| (first, held))
    };
    PORT_BLOCKS.into_iter().find_map(|hundred| take(hundred * 100)).expect("a hundred free ports")
}

/// Returns a port that is reserved for this process. No port is returned twice.
///
/// # Panics
///
/// Panics if no block is free.
pub fn free_port() -> u16 {
    static LEFT: Mutex<Vec<u16>> = Mutex::new(Vec::new());
    let mut left = LEFT.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
    loop {
        // An unrelated process may be using a port in the block.
        match left.pop() {
            Some(port) if TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok() => return port,
            Some(_) => {}
            None => {
                let (first, held) = hundred_ports();
                left.extend((first..first + 99).rev());
                // Keep the reservation until the process exits.
                std::mem::forget(held);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{free_port, hundred_ports};

    #[test]
    fn no_port_is_allocated_twice() {
        let mut ports: Vec<u16> = (0..250).map(|_| free_port()).collect();
        let (first, _held) = hundred_ports();
        assert!(ports.iter().all(|port| !(first..first + 100).contains(port)));
        ports.sort_unstable();
        ports.dedup();
        assert_eq!(ports.len(), 250);
        assert!(ports.iter().all(|port| *port < 32768), "ports must be below the ephemeral range");
    }

    #[test]
    fn a_released_block_is_not_reused_while_a_server_listens_in_it() {
        let (first, held) = hundred_ports();
        let _server = std::net::TcpListener::bind(("127.0.0.1", first + 4)).expect("the block is reserved");
        drop(held);
        let blocks: Vec<_> = (0..8).map(|_| hundred_ports()).collect();
        assert!(blocks.iter().all(|(other, _)| *other != first));
    }
}
