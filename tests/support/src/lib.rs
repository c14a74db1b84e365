//! Helpers shared by the test and benchmark crates: ports, child processes, HTTP, metrics and waiting.
//!
//! The feature `kubernetes` adds a real API server (`cluster`), a simulated kubelet (`kubelet`) and an in-process
//! operator (`scenario`). These modules link the operator library, so only the operator's integration tests may use
//! them. Its unit tests are compiled into a second copy of that library, whose types are different.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "a failed helper fails the test")]

pub mod certificates;
#[cfg(feature = "kubernetes")]
pub mod cluster;
pub mod cpu;
pub mod http;
#[cfg(feature = "kubernetes")]
pub mod kubelet;
mod metrics;
mod ports;
mod process;
mod progress;
pub mod random;
pub mod s3;
#[cfg(feature = "kubernetes")]
pub mod scenario;

pub use metrics::Metrics;
pub use ports::{free_port, hundred_ports};
pub use process::{KillOnDrop, Process, named, suspend, thread_states};
pub use progress::{HANG_TIMEOUT, Progress, wait, wait_for_count};
