//! Runs the nodes of a devnet as separate processes, so that a benchmark can give each its own settings.

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;

use bizra_test_support::{Metrics, Process, http, hundred_ports, wait};

use crate::BenchError;
use crate::usage::Watch;

/// Offsets among the ten ports of a node. `devnet` does not use the last one.
const GRPC: u16 = 1;
const MONITORING: u16 = 4;
pub(crate) const SPARE: u16 = 9;

/// The files of a devnet and its running nodes, which are stopped when it is dropped.
pub(crate) struct Nodes {
    processes: Vec<Process>,
    base_port: u16,
    _ports: TcpListener,
    folder: tempfile::TempDir,
}

impl Nodes {
    /// Runs `devnet` with these arguments to create the files.
    pub(crate) fn create(binary: &Path, arguments: &[&str]) -> Result<Self, BenchError> {
        let folder = tempfile::tempdir().map_err(|error| BenchError::Io("temporary directory".to_owned(), error))?;
        let (base_port, ports) = hundred_ports();
        let mut node = Command::new(binary);
        node.args(["devnet", "--duration", "1", "--base-port", &base_port.to_string()]).args(arguments);
        output_of(node.arg("--dir").arg(folder.path()))?;
        Ok(Self { processes: Vec::new(), base_port, _ports: ports, folder })
    }

    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }

    pub(crate) fn configuration_file(&self, name: &str) -> PathBuf {
        self.folder().join(name).join("node.toml")
    }

    /// Starts the next node. `run` is the command `bizra-node run`.
    pub(crate) fn start(&mut self, name: &str, run: &mut Command) {
        run.arg("--config").arg(self.configuration_file(name));
        self.processes.push(Process::start(run, &self.folder().join(name).join("bench.log")));
    }

    pub(crate) fn wait_ready(&self) {
        for index in 0..self.processes.len() {
            wait("a node to be ready", || http::is_ok(self.port(index, MONITORING), "/readyz").then_some(()));
        }
    }

    pub(crate) fn port(&self, node: usize, offset: u16) -> u16 {
        self.base_port + 10 * node as u16 + offset
    }

    pub(crate) fn url(&self, node: usize) -> String {
        format!("http://127.0.0.1:{}", self.port(node, GRPC))
    }

    pub(crate) fn count(&self, node: usize, metric: &str) -> Option<u64> {
        Some(Metrics::scrape(self.port(node, MONITORING))?.count(metric, &[]))
    }

    pub(crate) fn watch(&self) -> Result<Watch, BenchError> {
        Watch::start(self.processes.iter().map(Process::pid).collect(), None)
    }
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
