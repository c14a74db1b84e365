//! Controls one validator process: starts, kills, suspends and queries it.

use std::fs::OpenOptions;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use bizra_proto::exit::Termination;
use bizra_test_support::{Metrics, http, proc, thread_states};
use rustix::process::{Pid, Signal, kill_process};

use crate::FaultError;
use crate::layout::NodeFiles;
use crate::leftovers::Leftovers;

/// How long a clean stop may take.
const STOP: Duration = Duration::from_mins(1);

/// Maximum wait for a suspended process to leave the CPUs.
const FREEZE: Duration = Duration::from_millis(20);

/// A validator, running or not.
pub(crate) struct Node {
    binary: PathBuf,
    pub(crate) files: NodeFiles,
    /// The highest protocol version that the node votes to activate. Released binaries ignore it.
    pub(crate) version_limit: Option<u64>,
    child: Option<Child>,
}

impl Node {
    pub(crate) fn new(binary: PathBuf, files: NodeFiles) -> Self {
        Self { binary, files, version_limit: None, child: None }
    }

    pub(crate) fn start(&mut self, leftovers: &mut Leftovers) -> Result<(), FaultError> {
        let failed = |error| FaultError::Io(self.binary.display().to_string(), error);
        let log = OpenOptions::new().append(true).create(true).open(&self.files.log_file).map_err(failed)?;
        // Remove the file of an earlier start, if any, so that a termination message always belongs to this start.
        let _ = std::fs::remove_file(&self.files.termination_file);
        let child = Command::new(&self.binary)
            // The node stops when this process exits for any reason.
            .args(["run", "--stop-on-stdin-close", "--config"])
            .arg(&self.files.configuration_file)
            .env("BIZRA_TERMINATION_LOG", &self.files.termination_file)
            .envs(self.version_limit.map(|limit| ("BIZRA_PROTOCOL_VERSION_LIMIT", limit.to_string())))
            .stdin(Stdio::piped())
            .stdout(log.try_clone().map_err(failed)?)
            .stderr(log)
            .spawn()
            .map_err(failed)?;
        leftovers.process(child.id())?;
        self.child = Some(child);
        Ok(())
    }

    pub(crate) fn is_running(&mut self) -> bool {
        self.child.as_mut().is_some_and(|child| child.try_wait().is_ok_and(|status| status.is_none()))
    }

    fn signal(&self, signal: Signal) {
        let process = self.child.as_ref().and_then(|child| Pid::from_raw(child.id().cast_signed()));
        if let Some(process) = process {
            // The child has not been reaped, so its PID is still valid. An error means that it has exited.
            let _ = kill_process(process, signal);
        }
    }

    /// Sends `kill -9` and waits for the process to exit.
    pub(crate) fn kill(&mut self) {
        self.signal(Signal::KILL);
        if let Some(mut child) = self.child.take() {
            // This fails only if the process was already reaped.
            let _ = child.wait();
        }
    }

    /// Suspends all threads and waits until none is running. A thread that is in a system call completes it.
    pub(crate) fn freeze(&self) {
        self.signal(Signal::STOP);
        let Some(child) = &self.child else { return };
        let deadline = Instant::now() + FREEZE;
        while Instant::now() < deadline && thread_states(child.id()).any(|state| state == 'R') {
            std::thread::yield_now();
        }
    }

    /// Sends SIGTERM and waits. Returns `false` if the node failed or had to be killed.
    pub(crate) fn stop(&mut self) -> bool {
        self.signal(Signal::TERM);
        let deadline = Instant::now() + STOP;
        while self.is_running() {
            if Instant::now() > deadline {
                self.kill();
                return false;
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        self.child.take().is_none_or(|mut child| child.wait().is_ok_and(|status| status.success()))
    }

    /// Returns the exit code if the process has exited.
    pub(crate) fn exit_code(&mut self) -> Option<i32> {
        self.child.as_mut()?.try_wait().ok()??.code()
    }

    /// Returns the node's termination message.
    pub(crate) fn termination(&self) -> Option<Termination> {
        serde_json::from_slice(&std::fs::read(&self.files.termination_file).ok()?).ok()
    }

    pub(crate) fn get(&self, path: &str) -> Option<serde_json::Value> {
        let (status, body) = http::get(self.files.configuration.listen.http.port(), path)?;
        (status == 200).then(|| serde_json::from_str(&body).ok())?
    }

    pub(crate) fn metric(&self, name: &str) -> Option<f64> {
        Metrics::scrape(self.files.configuration.listen.monitoring.port())?.value(name)
    }

    fn pid(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// Returns the number of open sockets.
    pub(crate) fn sockets(&self) -> usize {
        self.pid().map_or(0, proc::sockets)
    }

    /// Returns the bytes that the process has written to disk.
    pub(crate) fn written_bytes(&self) -> f64 {
        self.pid().and_then(proc::written_bytes).unwrap_or(0.0)
    }

    /// Returns the CPU time of the process.
    pub(crate) fn cpu_seconds(&self) -> Option<f64> {
        proc::cpu_seconds(self.pid()?)
    }

    /// Resets the peak of resident memory.
    pub(crate) fn reset_resident_peak(&self) {
        self.pid().into_iter().for_each(proc::reset_resident_peak);
    }

    /// Returns the peak resident memory since the last reset, or infinity if the node is not running.
    pub(crate) fn resident_peak_bytes(&self) -> f64 {
        self.pid().and_then(proc::resident_peak_bytes).unwrap_or(f64::INFINITY)
    }

    pub(crate) fn name(&self) -> &str {
        &self.files.configuration.node_name
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
    }
}
