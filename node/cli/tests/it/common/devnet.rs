//! A devnet whose nodes run as separate processes, so that a test can kill and start each one.

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::process::Command;

use bizra_node::configuration::{Configuration, LoadedGenesis};
use bizra_node::storage::Space;
use bizra_test_support::devnet::{self, Launcher, Service};
use bizra_test_support::{HANG_TIMEOUT, Metrics, http, wait_for_count};

use super::process::{Process, command};

pub(crate) struct Devnet {
    layout: devnet::Devnet,
    nodes: BTreeMap<usize, Process>,
    folder: tempfile::TempDir,
}

impl Devnet {
    /// Creates a devnet, runs it for one second and leaves it stopped.
    pub(crate) fn make(validators: u16, arguments: &[&str]) -> Self {
        Self::in_folder(tempfile::tempdir().unwrap(), validators, arguments)
    }

    /// Like [`Self::make`], with full nodes, which are numbered after the validators.
    pub(crate) fn with_full_nodes(validators: u16, full_nodes: u16) -> Self {
        Self::with_full_nodes_and(validators, full_nodes, &[])
    }

    /// Like [`Self::with_full_nodes`], with more arguments for `devnet`.
    pub(crate) fn with_full_nodes_and(validators: u16, full_nodes: u16, arguments: &[&str]) -> Self {
        Self::make(validators, &[&["--full-nodes", &full_nodes.to_string()], arguments].concat())
    }

    /// Like [`Self::make`], in `folder`. If the directory already contains a devnet, that devnet is reused.
    pub(crate) fn in_folder(folder: tempfile::TempDir, validators: u16, arguments: &[&str]) -> Self {
        Self::made_by(command(&[]), folder, validators, arguments)
    }

    /// Like [`Self::in_folder`], with another `bizra-node` program.
    pub(crate) fn made_by(program: Command, folder: tempfile::TempDir, validators: u16, arguments: &[&str]) -> Self {
        let layout = Launcher::of(program).validators(validators.into()).folder(folder.path()).args(arguments).create();
        Self { layout, nodes: BTreeMap::new(), folder }
    }

    /// Returns the path of a file of the devnet, such as `genesis.json` or the first node's directory `v0`.
    pub(crate) fn path(&self, name: &str) -> String {
        self.folder.path().join(name).to_str().unwrap().to_owned()
    }

    pub(crate) fn configuration_file(&self, node: usize) -> String {
        self.path(&format!("{}/node.toml", self.layout.name(node)))
    }

    pub(crate) fn configuration(&self, node: usize) -> Configuration {
        bizra_node::configuration::load(self.configuration_file(node).as_ref()).unwrap()
    }

    pub(crate) fn set_signing(&self, node: usize, signing: &str) {
        let file = self.configuration_file(node);
        let text = fs::read_to_string(&file).unwrap();
        let rest: Vec<&str> = text.lines().filter(|line| !line.starts_with("signing = ")).collect();
        fs::write(&file, format!("signing = \"{signing}\"\n{}", rest.join("\n"))).unwrap();
    }

    pub(crate) fn genesis(&self) -> LoadedGenesis {
        LoadedGenesis::load(self.path("genesis.json").as_ref()).unwrap()
    }

    /// Returns the command that runs a node.
    pub(crate) fn node(&self, node: usize) -> Command {
        command(&["run", "--config", &self.configuration_file(node)])
    }

    pub(crate) fn run(&mut self, node: usize) {
        self.run_with(node, &mut command(&[]));
    }

    /// Runs a node with another program or environment.
    pub(crate) fn run_with(&mut self, node: usize, command: &mut Command) {
        command.args(self.node(node).get_args());
        command.env("BIZRA_LOG", "info,bizra_node::snapshot=debug");
        self.nodes.insert(node, Process::logged(command, &self.log_file(node)));
    }

    pub(crate) fn kill(&mut self, node: usize) {
        drop(self.nodes.remove(&node).unwrap());
    }

    pub(crate) fn stop(&mut self, node: usize) {
        self.nodes.remove(&node).unwrap().stop();
    }

    pub(crate) fn exit_code(&mut self, node: usize) -> Option<i32> {
        self.nodes.get_mut(&node).unwrap().exit_code()
    }

    pub(crate) fn pid(&self, node: usize) -> u32 {
        self.nodes[&node].id()
    }

    pub(crate) fn log_file(&self, node: usize) -> String {
        self.path(&format!("{}/test.log", self.layout.name(node)))
    }

    pub(crate) fn log(&self, node: usize) -> String {
        fs::read_to_string(self.log_file(node)).unwrap_or_default()
    }

    /// Returns the port on which a node accepts peer connections.
    pub(crate) fn peer_port(&self, node: usize) -> u16 {
        self.layout.port(node, Service::Peers)
    }

    /// Returns a free port for a node's peering. The next one is free too.
    pub(crate) fn peering_port(&self, node: usize) -> u16 {
        self.layout.port(node, Service::Peering)
    }

    /// Returns a node's view of the other clusters.
    pub(crate) fn peers(&self, node: usize) -> Option<serde_json::Value> {
        serde_json::from_str(&http::get(self.layout.port(node, Service::Monitoring), "/peers")?.1).ok()
    }

    /// Returns the URL of a node's gRPC API.
    pub(crate) fn url(&self, node: usize) -> String {
        self.layout.url(node)
    }

    /// Sends a GET request to a node's REST API and returns the status and body.
    pub(crate) fn get(&self, node: usize, path: &str) -> Option<(u16, String)> {
        http::get(self.layout.port(node, Service::Rest), path)
    }

    /// Sends a POST request to a node's REST API and returns the status and body.
    pub(crate) fn post(&self, node: usize, path: &str, body: &str) -> Option<(u16, String)> {
        http::post(
            self.layout.port(node, Service::Rest),
            path,
            &[("Content-Type", "application/json")],
            body.as_bytes(),
        )
    }

    /// Fetches a JSON document from a node's REST API.
    pub(crate) fn json(&self, node: usize, path: &str) -> Option<serde_json::Value> {
        serde_json::from_str(&self.get(node, path)?.1).ok()
    }

    pub(crate) fn metrics(&self, node: usize) -> Option<Metrics> {
        self.layout.metrics(node)
    }

    /// Returns the sum of all series of a counter or gauge, or `None` if the node does not respond.
    pub(crate) fn count(&self, node: usize, metric: &str) -> Option<u64> {
        Some(self.metrics(node)?.count(metric, &[]))
    }

    /// Returns a node's finalized height, or `None` if the node does not respond yet.
    pub(crate) fn height(&self, node: usize) -> Option<u64> {
        self.json(node, "/v1/chain")?["finalizedHeight"].as_u64()
    }

    pub(crate) fn wait_height(&self, node: usize, height: u64) -> u64 {
        wait_for_count(&format!("the height of {}", self.layout.name(node)), height, || self.height(node))
    }

    /// Waits until a node has executed `count` transactions since it started.
    pub(crate) fn wait_executed(&self, node: usize, count: u64) -> u64 {
        let what = format!("the receipts of {}", self.layout.name(node));
        wait_for_count(&what, count, || self.count(node, "bizra_ledger_receipts_total"))
    }

    /// Returns the body of a node's readiness probe.
    pub(crate) fn readiness(&self, node: usize) -> Option<String> {
        Some(http::get(self.layout.port(node, Service::Monitoring), "/readyz")?.1)
    }

    /// Waits until a node is ready. It accepts no transactions before that.
    pub(crate) fn wait_ready(&self, node: usize) {
        self.layout.wait_ready([node]);
    }

    /// Like [`Self::load_at`], for the first `nodes` nodes.
    pub(crate) fn load(&self, nodes: usize, arguments: &[&str]) -> Command {
        self.load_at(0..nodes, arguments)
    }

    /// Sends transfers to the first `nodes` nodes until the first one reaches a height. All must be applied. An idle
    /// chain grows by only one block per second.
    pub(crate) fn load_until_height(&self, nodes: usize, height: u64) -> u64 {
        wait_for_count("the height under load", height, || {
            let arguments = ["--count", "400", "--rate", "150", "--accounts", "50", "--require-all"];
            let output = self.load(nodes, &arguments).output().unwrap();
            assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
            self.height(0)
        })
    }

    /// Waits until the given nodes are ready, and returns a command that sends transfers to them. A chain that produces
    /// blocks may still have a validator that is starting.
    pub(crate) fn load_at(&self, nodes: Range<usize>, arguments: &[&str]) -> Command {
        self.layout.wait_ready(nodes.clone());
        let mut command = command(&["load"]);
        command.args(arguments);
        if arguments.contains(&"--require-all") && !arguments.contains(&"--drain") {
            // The load ends with the last receipt, so this limit only detects a hang.
            command.args(["--drain", &HANG_TIMEOUT.as_secs().to_string()]);
        }
        nodes.for_each(|node| {
            command.args(["--target", &self.url(node)]);
        });
        command
    }
}

/// Returns a temporary directory in which nodes keep blocks for a backup or a peer's snapshot download. They do so only
/// while a fifth of the volume is free.
pub(crate) fn folder_with_free_space() -> tempfile::TempDir {
    let is_empty_enough = |space: Space| space.free_bytes > (space.total_bytes / 4).max(2 << 30);
    let parent = [std::env::temp_dir(), "/dev/shm".into()]
        .into_iter()
        .find(|parent| Space::of(parent).is_ok_and(is_empty_enough))
        .expect("nodes keep no blocks for others on a nearly full volume; set TMPDIR to an emptier file system");
    tempfile::tempdir_in(parent).unwrap()
}
