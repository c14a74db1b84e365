//! Benchmarks of the backup, with a real S3 server: what it costs a running chain, and how long a restore takes.

pub(crate) mod cost;
pub(crate) mod restore;

use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use bizra_test_support::s3::{BUCKET, S3};
use bizra_test_support::{Metrics, Process, http, hundred_ports, wait, wait_for_count};

use crate::BenchError;

/// The nodes of a devnet as separate processes, so that the last one can write a backup.
struct Network {
    nodes: Vec<Process>,
    base_port: u16,
    _ports: TcpListener,
    folder: tempfile::TempDir,
}

impl Network {
    /// Starts the nodes with these names. `arguments` must make `devnet` create them.
    fn start(node: &Path, arguments: &[&str], names: &[&str], bucket: Option<&S3>) -> Result<Self, BenchError> {
        let folder = tempfile::tempdir().map_err(|error| BenchError::Io("temporary directory".to_owned(), error))?;
        let (base_port, ports) = hundred_ports();
        let mut create = Command::new(node);
        create.args(["devnet", "--duration", "1", "--base-port", &base_port.to_string()]).args(arguments);
        output_of(create.arg("--dir").arg(folder.path()))?;
        let mut network = Self { nodes: Vec::new(), base_port, _ports: ports, folder };
        for name in names {
            let (mut run, directory) = (Command::new(node), network.folder.path().join(name));
            run.args(["run", "--config"]).arg(directory.join("node.toml"));
            if let Some(bucket) = bucket.filter(|_| names.last() == Some(name)) {
                run.args(["--backup", &network.backup_url()]).envs(bucket.settings("writer", "writer"));
            }
            network.nodes.push(Process::start(&run, &directory.join("bench.log")));
        }
        for index in 0..names.len() {
            wait("a node to be ready", || http::is_ok(network.port(index, 4), "/readyz").then_some(()));
        }
        Ok(network)
    }

    fn port(&self, node: usize, offset: u16) -> u16 {
        self.base_port + 10 * node as u16 + offset
    }

    fn url(&self, node: usize) -> String {
        format!("http://127.0.0.1:{}", self.port(node, 1))
    }

    fn backup_url(&self) -> String {
        format!("{BUCKET}/{}", self.folder.path().file_name().unwrap_or_default().display())
    }

    fn count(&self, node: usize, metric: &str) -> Option<u64> {
        Some(Metrics::scrape(self.port(node, 4))?.count(metric, &[]))
    }

    /// Waits until the last node's metric reaches the first node's current height.
    fn wait_for_head(&self, metric: &str) {
        let height = wait("the height", || self.count(0, "bizra_finalized_height"));
        wait_for_count(metric, height, || self.count(self.nodes.len() - 1, metric));
    }
}

/// Runs a command, and returns its standard output.
fn output_of(command: &mut Command) -> Result<Vec<u8>, BenchError> {
    let output =
        command.output().map_err(|error| BenchError::Io(command.get_program().display().to_string(), error))?;
    if output.status.success() {
        Ok(output.stdout)
    } else {
        Err(BenchError::Network(String::from_utf8_lossy(&output.stderr).into_owned()))
    }
}
