//! Helpers shared by tests and benchmarks: ports, child processes, devnets, HTTP, payments, metrics and waiting.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "a failed helper fails the test")]

pub mod certificates;
pub mod devnet;
pub mod http;
pub mod limits;
pub mod manual;
mod metrics;
pub mod pairs;
mod paths;
pub mod payer;
mod ports;
pub mod proc;
mod process;
mod progress;
pub mod random;
pub mod s3;
pub mod structure;

pub use metrics::Metrics;
pub use paths::{named, program, repository};
pub use ports::{free_port, hundred_ports};
pub use process::{KillOnDrop, Process, print_log_on_failure, suspend, thread_states};
pub use progress::{HANG_TIMEOUT, Progress, wait, wait_for_count};

/// `Address([9; 32])`. The commands refuse a recipient without a key, and an unused one without a checksum.
pub const RECIPIENT: &str = "bizra1pyysjzgfpyysjzgfpyysjzgfpyysjzgfpyysjzgfpyysjzgfpyyswfrpqf";
