//! Extends the shared devnet with what needs this crate: its `bizra-node`, and the types of a node's files.

use std::fs;
use std::ops::{Deref, DerefMut, Range};
use std::process::Command;

use bizra_node::configuration::{Configuration, LoadedGenesis};
use bizra_node::storage::Space;
use bizra_test_support::devnet::{self, Launcher};
use bizra_test_support::{HANG_TIMEOUT, wait_for_count};

use super::process::command;

pub(crate) struct Devnet {
    shared: devnet::Devnet,
    _folder: tempfile::TempDir,
}

impl Deref for Devnet {
    type Target = devnet::Devnet;

    fn deref(&self) -> &Self::Target {
        &self.shared
    }
}

impl DerefMut for Devnet {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.shared
    }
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
        let shared = Launcher::of(program).validators(validators.into()).folder(folder.path()).args(arguments).create();
        Self { shared, _folder: folder }
    }

    /// Returns the path of a file of the devnet, such as `genesis.json` or the first node's directory `v0`.
    pub(crate) fn path(&self, name: &str) -> String {
        self.folder().join(name).to_str().unwrap().to_owned()
    }

    /// Returns a node's configuration file as an argument for `--config`.
    pub(crate) fn config(&self, node: usize) -> String {
        self.configuration_file(node).to_str().unwrap().to_owned()
    }

    pub(crate) fn configuration(&self, node: usize) -> Configuration {
        bizra_node::configuration::load(&self.configuration_file(node)).unwrap()
    }

    pub(crate) fn set_signing(&self, node: usize, signing: &str) {
        let file = self.configuration_file(node);
        let text = fs::read_to_string(&file).unwrap();
        let rest: Vec<&str> = text.lines().filter(|line| !line.starts_with("signing = ")).collect();
        fs::write(&file, format!("signing = \"{signing}\"\n{}", rest.join("\n"))).unwrap();
    }

    pub(crate) fn genesis(&self) -> LoadedGenesis {
        LoadedGenesis::load(&self.genesis_file()).unwrap()
    }

    /// Returns the command that runs a node.
    pub(crate) fn node(&self, node: usize) -> Command {
        command(&["run", "--config", &self.config(node)])
    }

    /// Starts a node of this build, whose log also describes snapshots.
    pub(crate) fn run(&mut self, node: usize) {
        self.run_with(node, &mut command(&[]));
    }

    /// Like [`Self::run`], with another program or environment.
    pub(crate) fn run_with(&mut self, node: usize, program: &mut Command) {
        self.start_with(node, program.arg("run").env("BIZRA_LOG", "info,bizra_node::snapshot=debug"));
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
            assert!(output.status.success(), "{output:?}");
            self.height(0)
        })
    }

    /// Waits until the given nodes are ready, and returns a command that sends transfers to them. A chain that produces
    /// blocks may still have a validator that is starting.
    pub(crate) fn load_at(&self, nodes: Range<usize>, arguments: &[&str]) -> Command {
        nodes.clone().for_each(|node| self.wait_ready(node));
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
