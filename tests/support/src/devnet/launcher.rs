//! Creates a devnet with `bizra-node devnet`, of this build or of a release.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use bizra_proto::ceremony::{GenesisAccount, GenesisFile};

use super::{CONFIGURATION_FILE, Devnet};
use crate::{Process, hundred_ports, wait};

/// The file in the scratch directory that has the output of `bizra-node devnet`.
const LOG_FILE: &str = "devnet.log";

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

    /// Sets the number of full nodes. Every node lists them as peers, so a test that does not start one can take its
    /// place and receive the validators' messages.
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

    /// Runs the devnet for a second and leaves it stopped, so that the caller can start each node.
    pub fn create(self) -> Devnet {
        let (mut command, devnet) = self.finish();
        let output = command.args(["--duration", "1"]).stdin(Stdio::null()).output();
        let output = output.unwrap_or_else(|error| panic!("cannot run {}: {error}", command.get_program().display()));
        assert!(output.status.success(), "cannot create a devnet: {}", String::from_utf8_lossy(&output.stderr));
        devnet
    }

    /// Like [`Self::create`], but the chain has no block and no vote yet, and its genesis funds only `accounts`.
    ///
    /// The caller may seed the nodes' databases, and may mount a volume on a node's directory before this call. Such a
    /// volume may fail, so the nodes' configurations, logs and termination messages are next to their directories.
    pub fn create_empty(self, accounts: Vec<GenesisAccount>) -> Devnet {
        let mut devnet = self.args(["--accounts=1"]).create();
        devnet.has_separate_data = true;

        for node in devnet.nodes() {
            let folder = devnet.node_folder(node);
            erase_chain(&folder);
            // A rename cannot leave a volume.
            fs::copy(folder.join(CONFIGURATION_FILE), devnet.configuration_file(node)).unwrap();
            fs::remove_file(folder.join(CONFIGURATION_FILE)).unwrap();
        }

        let mut file = GenesisFile::parse(&fs::read(devnet.genesis_file()).unwrap()).unwrap();
        file.genesis.accounts = accounts;
        fs::write(devnet.genesis_file(), file.to_json().unwrap()).unwrap();
        devnet
    }

    /// Starts the devnet and waits until every node is ready.
    pub fn start(self) -> Devnet {
        let devnet = self.spawn();
        let log = devnet.scratch().join(LOG_FILE);
        // A probe could reach another devnet that has taken the ports.
        wait("the devnet to be ready", || {
            devnet.assert_running();
            fs::read_to_string(&log).ok()?.contains("validators are ready").then_some(())
        });
        devnet
    }

    /// Starts the devnet without waiting for its nodes.
    pub fn spawn(self) -> Devnet {
        let (command, mut devnet) = self.finish();
        devnet.supervisor = Some(Process::start(&command, &devnet.scratch().join(LOG_FILE)));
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

        let devnet = Devnet {
            supervisor: None,
            processes: BTreeMap::new(),
            program: command.get_program().into(),
            validators,
            full_nodes,
            base_port,
            _ports: ports,
            folder,
            has_separate_data: false,
            scratch,
        };
        (command, devnet)
    }
}

/// Returns a node's directory to its state before the first start, in which it has only keys and a configuration.
fn erase_chain(folder: &Path) {
    let signer = folder.join("signer");
    remove_all_except(folder, &["signer", "owner.key", CONFIGURATION_FILE]);
    remove_all_except(&signer, &["consensus.key", "tls.key", "volume"]);
    // Without this marker, the node would report that it has lost its signing record.
    fs::write(signer.join("unsigned"), "").unwrap();
}

fn remove_all_except(folder: &Path, kept: &[&str]) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if kept.iter().any(|name| path.ends_with(name)) {
            continue;
        }
        let removed = if path.is_dir() { fs::remove_dir_all(&path) } else { fs::remove_file(&path) };
        removed.unwrap_or_else(|error| panic!("cannot remove {}: {error}", path.display()));
    }
}
