//! Runs the validators under test with `bizra-node devnet` and reads their `/metrics`.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use bizra_test_support::{Metrics, http::is_ok};

use crate::usage::{Syncs, Watch, children};
use crate::{BenchError, Mode};

/// Number of validators in a benchmark.
pub(crate) const VALIDATORS: usize = 4;

/// Ports each validator takes, as documented by `bizra-node devnet`.
const PORTS_PER_NODE: u16 = 10;
const GRPC: u16 = 1;
const MONITORING: u16 = 4;

/// Timeout for the validators to become ready.
const START_TIMEOUT: Duration = Duration::from_mins(5);

/// The preload starts within a second of readiness, and its metric changes several times per second.
const PRELOAD_POLL_INTERVAL: Duration = Duration::from_millis(1_500);

/// A running devnet; stopped when dropped.
pub(crate) struct Devnet {
    child: Child,
    base_port: u16,
}

impl Devnet {
    pub(crate) fn start(
        node: &Path,
        accounts: u32,
        base_port: u16,
        mode: Mode,
        directory: &Path,
    ) -> Result<Self, BenchError> {
        Self::start_with(node, (accounts, 0), base_port, mode, directory)
    }

    /// Returns once the validators are ready and have preloaded their keys.
    pub(crate) fn start_with(
        node: &Path,
        (accounts, full_nodes): (u32, u16),
        base_port: u16,
        mode: Mode,
        directory: &Path,
    ) -> Result<Self, BenchError> {
        let mut command = Command::new(node);
        command.args(["devnet", "--validators", &VALIDATORS.to_string(), "--accounts", &accounts.to_string()]);
        command.args((full_nodes > 0).then(|| format!("--full-nodes={full_nodes}")));
        if mode == Mode::Opaque {
            command.arg("--opaque");
        }
        let child = command
            .args(["--stop-on-stdin-close", "--base-port", &base_port.to_string(), "--dir"])
            .arg(directory)
            // The pipe closes when this process exits for any reason, which stops the devnet.
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .map_err(|error| BenchError::Io(node.display().to_string(), error))?;
        let mut network = Self { child, base_port };
        let deadline = Instant::now() + START_TIMEOUT;
        while !network.is_ready() {
            if Instant::now() > deadline || network.child.try_wait().is_ok_and(|status| status.is_some()) {
                let log = std::fs::read_to_string(directory.join("v0").join("node.log")).unwrap_or_default();
                return Err(BenchError::Network(format!("the validators did not become ready\n{log}")));
            }
            std::thread::sleep(Duration::from_millis(200));
        }
        let mut keys = None;
        while std::mem::replace(&mut keys, sum(base_port, "bizra_transaction_cached_keys")) != keys {
            std::thread::sleep(PRELOAD_POLL_INTERVAL);
        }
        Ok(network)
    }

    /// The process IDs of the validators, followed by those of the full nodes.
    pub(crate) fn processes(&self) -> Result<Vec<u32>, BenchError> {
        let mut processes = children(self.child.id())?;
        processes.sort_by_key(|process| !is_validator(*process));
        Ok(processes)
    }

    fn is_ready(&self) -> bool {
        monitoring_ports(self.base_port).all(|port| is_ok(port, "/readyz"))
    }

    pub(crate) fn targets(&self) -> Vec<String> {
        node_ports(self.base_port, GRPC).map(|port| format!("http://127.0.0.1:{port}")).collect()
    }

    pub(crate) fn watch(&self) -> Result<Watch, BenchError> {
        let base_port = self.base_port;
        let syncs: Syncs = Box::new(move || {
            Some(sum(base_port, "bizra_consensus_syncs_total")? + sum(base_port, "bizra_consensus_record_syncs_total")?)
        });
        Watch::start(self.processes()?.into_iter().take(VALIDATORS).collect(), Some(syncs))
    }

    /// Stops the validators. `wait` closes the standard input of the devnet process, which then exits.
    pub(crate) fn stop(&mut self) -> Result<(), BenchError> {
        self.child.wait().map_err(|error| BenchError::Io("the validators".to_owned(), error))?;
        Ok(())
    }
}

impl Drop for Devnet {
    fn drop(&mut self) {
        if self.child.try_wait().is_ok_and(|status| status.is_none()) {
            // Nothing more can be done if even this fails.
            let _ = self.stop();
        }
    }
}

/// A metric's sum over the validators.
fn sum(base_port: u16, metric: &str) -> Option<f64> {
    monitoring_ports(base_port).map(|port| Metrics::scrape(port)?.value(metric)).sum()
}

/// The configuration of a validator is in a directory such as `v0`.
fn is_validator(process: u32) -> bool {
    let arguments = std::fs::read_to_string(format!("/proc/{process}/cmdline")).unwrap_or_default();
    arguments.rsplit('/').nth(1).is_some_and(|directory| directory.starts_with('v'))
}

fn node_ports(base_port: u16, offset: u16) -> impl Iterator<Item = u16> {
    (0..VALIDATORS as u16).map(move |node| base_port + node * PORTS_PER_NODE + offset)
}

fn monitoring_ports(base_port: u16) -> impl Iterator<Item = u16> {
    node_ports(base_port, MONITORING)
}
