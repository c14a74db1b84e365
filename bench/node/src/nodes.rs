//! The network under test: a devnet that runs its own nodes, or one whose nodes a benchmark starts with its own
//! settings.

use std::path::Path;
use std::process::Command;

use bizra_test_support::devnet::{Devnet, Launcher, Service};
use bizra_test_support::{Metrics, Process};

use crate::usage::{Syncs, Watch};
use crate::{Arguments, BenchError, Mode};

/// Number of validators in a benchmark.
pub(crate) const VALIDATORS: usize = 4;

/// Offset between the first ports of two networks that run at the same time.
const PORTS_APART: u16 = 100;

/// Returns the settings of a devnet of the build `node`. Networks that run at the same time need different `slot`s.
pub(crate) fn launcher(bench: &Arguments, node: &Path, slot: u16) -> Launcher {
    let launcher = Launcher::new(node).validators(VALIDATORS).base_port(bench.base_port + slot * PORTS_APART);
    launcher.args([format!("--accounts={}", bench.accounts)])
}

/// A devnet and its running nodes, which are stopped when it is dropped.
pub(crate) struct Nodes {
    /// The nodes that [`Self::start_next`] has started.
    processes: Vec<Process>,
    pub(crate) devnet: Devnet,
}

impl Nodes {
    /// Starts all nodes, and returns once they can be measured.
    pub(crate) fn start(launcher: Launcher, mode: Mode) -> Self {
        let devnet = launcher.args((mode == Mode::Opaque).then_some("--opaque")).start();
        devnet.wait_for_keys();
        Self { processes: Vec::new(), devnet }
    }

    /// Creates the files of the nodes.
    pub(crate) fn create(launcher: Launcher) -> Self {
        Self { processes: Vec::new(), devnet: launcher.create() }
    }

    /// Starts the next of the created nodes. `run` is the command `bizra-node run`. After the last one, it returns once
    /// they can be measured.
    pub(crate) fn start_next(&mut self, run: &mut Command) {
        let node = self.processes.len();
        run.arg("--config").arg(self.devnet.configuration_file(node));
        self.processes.push(Process::start(run, &self.devnet.node_folder(node).join("bench.log")));
        if self.processes.len() == self.devnet.nodes().len() {
            self.devnet.wait_ready(self.devnet.nodes());
            self.devnet.wait_for_keys();
        }
    }

    pub(crate) fn count(&self, node: usize, metric: &str) -> Option<u64> {
        Some(self.devnet.metrics(node)?.count(metric, &[]))
    }

    /// Starts measuring all nodes.
    pub(crate) fn watch(&self) -> Result<Watch, BenchError> {
        self.watch_only(self.devnet.nodes())
    }

    /// Starts measuring some nodes.
    pub(crate) fn watch_only(&self, nodes: std::ops::Range<usize>) -> Result<Watch, BenchError> {
        let pids = if self.processes.is_empty() {
            self.devnet.pids()
        } else {
            self.processes.iter().map(Process::pid).collect()
        };
        let ports: Vec<u16> = nodes.clone().map(|node| self.devnet.port(node, Service::Monitoring)).collect();
        let syncs: Syncs = Box::new(move || ports.iter().map(|port| syncs(&Metrics::scrape(*port)?)).sum());
        Watch::start(pids[nodes].to_vec(), Some(syncs))
    }
}

fn syncs(metrics: &Metrics) -> Option<f64> {
    Some(metrics.value("bizra_consensus_syncs_total")? + metrics.value("bizra_consensus_record_syncs_total")?)
}

/// Runs a command, and returns its standard output.
pub(crate) fn output_of(command: &mut Command) -> Result<Vec<u8>, BenchError> {
    let output =
        command.output().map_err(|error| BenchError::Io(command.get_program().display().to_string(), error))?;
    if output.status.success() {
        Ok(output.stdout)
    } else {
        Err(BenchError::Network(String::from_utf8_lossy(&output.stderr).into_owned()))
    }
}
