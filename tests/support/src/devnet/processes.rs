//! Starts, signals and measures the processes of single nodes.

use std::fs::{self, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use bizra_proto::exit::Termination;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, WaitIdStatus, kill_process, waitid};

use super::{CONFIGURATION_FILE, Devnet};
use crate::{HANG_TIMEOUT, KillOnDrop, Process, print_log_on_failure, proc, thread_states};

const TERMINATION_FILE: &str = "termination.json";

/// Maximum wait for a suspended process to leave the CPUs.
const FREEZE_TIMEOUT: Duration = Duration::from_millis(20);

const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The resources that a node's process has used.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    /// CPU time.
    pub cpu_seconds: f64,
    /// Bytes written to disk, or zero if the kernel does not count them.
    pub written_bytes: f64,
    /// Peak resident memory since the start or since [`proc::reset_resident_peak`].
    pub resident_peak_bytes: f64,
    /// The number of open sockets.
    pub sockets: usize,
}

/// A node's process. It is not reaped until this value is dropped, so no other process can get its ID.
#[derive(Debug)]
pub(super) struct NodeProcess {
    child: KillOnDrop,
    log_file: PathBuf,
}

impl NodeProcess {
    fn pid(&self) -> Pid {
        Pid::from_child(&self.child.0)
    }

    fn signal(&self, signal: Signal) {
        kill_process(self.pid(), signal).unwrap();
    }

    /// Returns `None` while the process runs.
    fn exit_status(&self) -> Option<WaitIdStatus> {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        waitid(WaitId::Pid(self.pid()), options).unwrap()
    }
}

impl Drop for NodeProcess {
    fn drop(&mut self) {
        print_log_on_failure(&self.log_file);
    }
}

impl Devnet {
    /// Starts a node with the program that created the devnet.
    pub fn start(&mut self, node: usize) {
        self.start_with(node, Command::new(&self.program).arg("run"));
    }

    /// Starts a node with another program, options or environment. `run` is `bizra-node run` without `--config`. An
    /// earlier process of the node is killed.
    pub fn start_with(&mut self, node: usize, run: &mut Command) {
        self.processes.remove(&node);

        // A termination message must belong to the latest start.
        let termination_file = self.node_file(node, TERMINATION_FILE);
        let _ = fs::remove_file(&termination_file);
        run.env("BIZRA_TERMINATION_LOG", termination_file);

        let log_file = self.log_file(node);
        let log = OpenOptions::new().append(true).create(true).open(&log_file).unwrap();
        run.stdout(log.try_clone().unwrap()).stderr(log);

        run.arg("--stop-on-stdin-close").stdin(Stdio::piped());
        run.arg("--config").arg(self.configuration_file(node));
        let child = run.spawn().unwrap_or_else(|error| panic!("cannot run {}: {error}", run.get_program().display()));
        self.processes.insert(node, NodeProcess { child: KillOnDrop(child), log_file });
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub fn kill(&mut self, node: usize) {
        drop(self.take_process(node));
    }

    /// Sends SIGTERM and asserts that the node exits cleanly.
    pub fn stop(&mut self, node: usize) {
        let has_stopped = self.stop_within(node, HANG_TIMEOUT);
        assert!(has_stopped, "{} did not stop cleanly: {:?}", self.name(node), self.termination(node));
    }

    /// Sends SIGTERM and waits. Returns `false` if the node failed or had to be killed.
    pub fn stop_within(&mut self, node: usize, timeout: Duration) -> bool {
        let process = self.take_process(node);
        process.signal(Signal::TERM);

        let deadline = Instant::now() + timeout;
        while process.exit_status().is_none() && Instant::now() < deadline {
            std::thread::sleep(POLL_INTERVAL);
        }
        process.exit_status().is_some_and(|status| status.exit_status() == Some(0))
    }

    /// Suspends all threads and waits briefly until none is running. Unlike [`crate::suspend`], it does not wait for
    /// threads that are blocked on a disk.
    pub fn freeze(&self, node: usize) {
        self.process(node).signal(Signal::STOP);

        let deadline = Instant::now() + FREEZE_TIMEOUT;
        while Instant::now() < deadline && thread_states(self.pid(node)).any(|state| state == 'R') {
            std::thread::yield_now();
        }
    }

    /// Returns true if the caller has started a node, and the node has not exited.
    pub fn is_running(&self, node: usize) -> bool {
        self.processes.get(&node).is_some_and(|process| process.exit_status().is_none())
    }

    /// Returns a node's exit code once it has exited by itself.
    pub fn exit_code(&self, node: usize) -> Option<i32> {
        self.process(node).exit_status()?.exit_status()
    }

    /// Returns the reason that a node gave for its exit.
    pub fn termination(&self, node: usize) -> Option<Termination> {
        serde_json::from_slice(&fs::read(self.node_file(node, TERMINATION_FILE)).ok()?).ok()
    }

    /// Returns the contents of [`Self::log_file`].
    pub fn log(&self, node: usize) -> String {
        fs::read_to_string(self.log_file(node)).unwrap_or_default()
    }

    /// Returns what a node has used since it started, or `None` if it has exited.
    pub fn usage(&self, node: usize) -> Option<Usage> {
        let pid = self.find_pid(node)?;
        Some(Usage {
            cpu_seconds: proc::cpu_seconds(pid)?,
            written_bytes: proc::written_bytes(pid).unwrap_or_default(),
            resident_peak_bytes: proc::resident_peak_bytes(pid)?,
            sockets: proc::sockets(pid),
        })
    }

    /// Returns a node's process ID.
    pub fn pid(&self, node: usize) -> u32 {
        self.find_pid(node).unwrap_or_else(|| panic!("{} is not running", self.name(node)))
    }

    /// Returns the process IDs of all nodes, in the order of their numbers.
    pub fn pids(&self) -> Vec<u32> {
        self.nodes().map(|node| self.pid(node)).collect()
    }

    /// Returns the process ID of `bizra-node devnet`.
    pub fn supervisor_pid(&self) -> u32 {
        self.supervisor.as_ref().expect("the devnet was only created").pid()
    }

    /// Panics if `bizra-node devnet` was started and has ended.
    pub(super) fn assert_running(&self) {
        assert!(!self.supervisor.as_ref().is_some_and(Process::has_ended), "the devnet has exited");
    }

    fn find_pid(&self, node: usize) -> Option<u32> {
        if let Some(process) = self.processes.get(&node) {
            return Some(process.child.0.id());
        }

        let file = Path::new(&self.name(node)).join(CONFIGURATION_FILE);
        let is_node = |child: &u32| proc::command_line(*child).iter().any(|word| Path::new(word).ends_with(&file));
        proc::children(self.supervisor.as_ref()?.pid()).into_iter().find(is_node)
    }

    fn process(&self, node: usize) -> &NodeProcess {
        self.processes.get(&node).unwrap_or_else(|| panic!("{} was not started", self.name(node)))
    }

    fn take_process(&mut self, node: usize) -> NodeProcess {
        self.processes.remove(&node).unwrap_or_else(|| panic!("{} was not started", self.name(node)))
    }
}
