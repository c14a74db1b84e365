//! Ports on loopback that nobody else takes until a server listens there.
//!
//! A port that the system gives out, and that is let go of, may be any client's a moment later: its connections come from the same range.
//! These are from below it, in hundreds that belong to one process each.

use std::net::{Ipv4Addr, TcpListener};
use std::sync::Mutex;

/// Hundreds below the ports that Linux gives out by itself, without that of `bizra-node devnet`.
const HUNDREDS: std::ops::Range<u16> = 130..270;

/// The first of a hundred ports. They are the caller's own while the last of them is held.
///
/// # Panics
///
/// If no hundred is free.
pub fn hundred_ports() -> (u16, TcpListener) {
    let take = |first: u16| TcpListener::bind((Ipv4Addr::LOCALHOST, first + 99)).ok().map(|held| (first, held));
    HUNDREDS.into_iter().find_map(|hundred| take(hundred * 100)).expect("a hundred free ports")
}

/// A port of this process alone, which it gets once.
///
/// # Panics
///
/// If no hundred is free.
pub fn free_port() -> u16 {
    static LEFT: Mutex<Vec<u16>> = Mutex::new(Vec::new());
    let mut left = LEFT.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
    loop {
        // Somebody who does not know of hundreds may have one.
        match left.pop() {
            Some(port) if TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok() => return port,
            Some(_) => {}
            None => {
                let (first, held) = hundred_ports();
                left.extend((first..first + 99).rev());
                // Until the process ends.
                std::mem::forget(held);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{free_port, hundred_ports};

    #[test]
    fn no_port_is_given_out_twice() {
        let mut ports: Vec<u16> = (0..250).map(|_| free_port()).collect();
        let (first, _held) = hundred_ports();
        assert!(ports.iter().all(|port| !(first..first + 100).contains(port)));
        ports.sort_unstable();
        ports.dedup();
        assert_eq!(ports.len(), 250);
        assert!(ports.iter().all(|port| *port < 32768), "clients' connections come from there");
    }
}
