//! Runs `bizra-node devnet`, and knows the ports and files of its nodes. Full nodes are numbered after the validators.

use std::ffi::OsStr;
use std::net::TcpListener;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use tempfile::TempDir;

use crate::{Metrics, Process, http, hundred_ports, proc, wait};

const PORTS_PER_NODE: u16 = 10;

/// The preload of keys starts within a second of readiness, and its metric changes several times per second.
const PRELOAD_POLL_INTERVAL: Duration = Duration::from_millis(1_500);

/// One of a node's ports.
#[derive(Clone, Copy, Debug)]
pub enum Service {
    /// Connections from the other nodes.
    Peers = 0,
    /// The gRPC API.
    Grpc = 1,
    /// The REST API.
    Rest = 2,
    /// Metrics and probes.
    Monitoring = 4,
    /// Free for the node's peering, like the port after it.
    Peering = 5,
}

/// The settings of a devnet. By default, it has four validators, free ports and a temporary directory.
#[derive(Debug)]
pub struct Launcher {
    command: Command,
    validators: usize,
    full_nodes: usize,
    base_port: Option<u16>,
    folder: Option<PathBuf>,
}

impl Launcher {
    /// `program` runs a `bizra-node`, and has no arguments yet.
    pub fn of(mut program: Command) -> Self {
        program.arg("devnet");
        Self { command: program, validators: 4, full_nodes: 0, base_port: None, folder: None }
    }

    /// Like [`Self::of`], for the path of the program.
    pub fn new(program: impl AsRef<OsStr>) -> Self {
        Self::of(Command::new(program))
    }

    /// Sets the number of validators.
    #[must_use]
    pub fn validators(self, validators: usize) -> Self {
        Self { validators, ..self }
    }

    /// Sets the number of full nodes.
    #[must_use]
    pub fn full_nodes(self, full_nodes: usize) -> Self {
        Self { full_nodes, ..self }
    }

    /// Uses the ports from this one on, without reserving them.
    #[must_use]
    pub fn base_port(self, port: u16) -> Self {
        Self { base_port: Some(port), ..self }
    }

    /// Uses a directory that is not removed afterward. A devnet in it is continued.
    #[must_use]
    pub fn folder(self, folder: &Path) -> Self {
        Self { folder: Some(folder.to_owned()), ..self }
    }

    /// Adds arguments of `devnet`.
    #[must_use]
    pub fn args(mut self, arguments: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Self {
        self.command.args(arguments);
        self
    }

    /// Runs the devnet for a second and leaves it stopped, so that the caller can run each node.
    pub fn create(self) -> Devnet {
        let (mut command, devnet) = self.finish();
        let output = command.args(["--duration", "1"]).stdin(Stdio::null()).output();
        let output = output.unwrap_or_else(|error| panic!("cannot run {}: {error}", command.get_program().display()));
        assert!(output.status.success(), "cannot create a devnet: {}", String::from_utf8_lossy(&output.stderr));
        devnet
    }

    /// Starts the devnet and waits until every node is ready.
    pub fn start(self) -> Devnet {
        let (command, mut devnet) = self.finish();
        let log = devnet.scratch().join("devnet.log");
        let supervisor = devnet.supervisor.insert(Process::start(&command, &log));
        // A probe could reach another devnet that has taken the ports.
        wait("the devnet to be ready", || {
            assert!(!supervisor.has_ended(), "the devnet has exited");
            std::fs::read_to_string(&log).ok()?.contains("validators are ready").then_some(())
        });
        devnet
    }

    fn finish(self) -> (Command, Devnet) {
        let Self { mut command, validators, full_nodes, base_port, folder } = self;
        let mut ports = None;
        let base_port = base_port.unwrap_or_else(|| ports.insert(hundred_ports()).0);
        let scratch = tempfile::tempdir().unwrap();
        let folder = folder.unwrap_or_else(|| scratch.path().join("devnet"));
        command.arg(format!("--validators={validators}")).arg(format!("--base-port={base_port}"));
        // The first release does not have this option.
        command.args((full_nodes > 0).then(|| format!("--full-nodes={full_nodes}"))).arg("--dir").arg(&folder);
        (command, Devnet { supervisor: None, validators, full_nodes, base_port, _ports: ports, folder, scratch })
    }
}

/// A devnet. If [`Launcher::start`] started it, it stops when this value is dropped.
#[derive(Debug)]
pub struct Devnet {
    supervisor: Option<Process>,
    validators: usize,
    full_nodes: usize,
    base_port: u16,
    _ports: Option<(u16, TcpListener)>,
    folder: PathBuf,
    scratch: TempDir,
}

impl Devnet {
    /// The numbers of all nodes.
    pub fn nodes(&self) -> Range<usize> {
        0..self.validators + self.full_nodes
    }

    /// The numbers of the validators.
    pub fn validators(&self) -> Range<usize> {
        0..self.validators
    }

    /// The numbers of the full nodes.
    pub fn full_nodes(&self) -> Range<usize> {
        self.validators..self.nodes().end
    }

    /// Returns a node's name, such as `v0` or `f0`.
    pub fn name(&self, node: usize) -> String {
        node.checked_sub(self.validators).map_or_else(|| format!("v{node}"), |full_node| format!("f{full_node}"))
    }

    /// The directory with the genesis, the funded account's key and a directory for each node.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// A temporary directory for the caller's files.
    pub fn scratch(&self) -> &Path {
        self.scratch.path()
    }

    /// Returns a node's data directory.
    pub fn node_folder(&self, node: usize) -> PathBuf {
        self.folder.join(self.name(node))
    }

    /// Returns a node's configuration file.
    pub fn configuration_file(&self, node: usize) -> PathBuf {
        self.node_folder(node).join("node.toml")
    }

    /// Returns one of a node's ports.
    pub fn port(&self, node: usize, service: Service) -> u16 {
        self.base_port + PORTS_PER_NODE * u16::try_from(node).unwrap() + service as u16
    }

    /// Returns the URL of a node's gRPC API.
    pub fn url(&self, node: usize) -> String {
        format!("http://127.0.0.1:{}", self.port(node, Service::Grpc))
    }

    /// Returns the URLs of the validators' gRPC APIs.
    pub fn validator_urls(&self) -> Vec<String> {
        self.validators().map(|node| self.url(node)).collect()
    }

    /// Returns a node's metrics, or `None` if it does not respond.
    pub fn metrics(&self, node: usize) -> Option<Metrics> {
        Metrics::scrape(self.port(node, Service::Monitoring))
    }

    /// Waits until these nodes are ready.
    pub fn wait_ready(&self, nodes: impl IntoIterator<Item = usize>) {
        for node in nodes {
            wait(&format!("{} to be ready", self.name(node)), || {
                assert!(!self.supervisor.as_ref().is_some_and(Process::has_ended), "the devnet has exited");
                http::is_ok(self.port(node, Service::Monitoring), "/readyz").then_some(())
            });
        }
    }

    /// Waits until the validators have preloaded their accounts' keys, which would disturb a measurement.
    pub fn wait_for_keys(&self) {
        let cached = |node| self.metrics(node)?.value("bizra_transaction_cached_keys");
        let mut keys = None;
        while std::mem::replace(&mut keys, self.validators().map(cached).sum::<Option<f64>>()) != keys {
            std::thread::sleep(PRELOAD_POLL_INTERVAL);
        }
    }

    /// Returns the process ID of `bizra-node devnet`.
    pub fn supervisor_pid(&self) -> u32 {
        self.supervisor.as_ref().expect("the devnet was only created").pid()
    }

    /// Returns the process IDs of the nodes that the supervisor runs, in the order of their numbers.
    pub fn pids(&self) -> Vec<u32> {
        let children = proc::children(self.supervisor_pid());
        let pid = |node| {
            let file = Path::new(&self.name(node)).join("node.toml");
            let is_node = |child: &u32| proc::command_line(*child).iter().any(|word| Path::new(word).ends_with(&file));
            children.iter().copied().find(is_node).unwrap_or_else(|| panic!("{} has exited", self.name(node)))
        };
        self.nodes().map(pid).collect()
    }
}
