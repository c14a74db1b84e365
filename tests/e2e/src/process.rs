//! Kills and pauses container processes from this machine, bypassing Kubernetes.

use std::path::PathBuf;

use rustix::process::{Pid, Signal, kill_process};

use crate::scenario::ScenarioError;

/// A process of a pod.
#[derive(Debug)]
pub struct Process {
    pid: Pid,
    paused: bool,
}

impl Process {
    /// Finds the only process of this binary in the pod with this UID. The pod is identified by its cgroup.
    pub fn of_pod(pod_uid: &str, program: &str) -> Result<Self, ScenarioError> {
        let failed = |why: String| ScenarioError::Unexpected(format!("{program} of pod {pod_uid}: {why}"));
        let found = bizra_test_support::proc::find(|process| {
            process.stat().is_ok_and(|stat| stat.comm == program)
                && process.cgroups().is_ok_and(|groups| groups.0.iter().any(|group| group.pathname.contains(pod_uid)))
        });
        let found: Vec<Pid> = found.into_iter().filter_map(|pid| Pid::from_raw(pid.cast_signed())).collect();
        match found[..] {
            [pid] => Ok(Self { pid, paused: false }),
            _ => Err(failed(format!(
                "{} processes; is the cluster on this machine, and does the test run as root?",
                found.len()
            ))),
        }
    }

    fn signal(&self, signal: Signal) -> Result<(), ScenarioError> {
        kill_process(self.pid, signal)
            .map_err(|error| ScenarioError::Unexpected(format!("signal {signal:?} to process {:?}: {error}", self.pid)))
    }

    /// The process's root file system, which root can access while the process exists.
    pub fn root(&self) -> PathBuf {
        PathBuf::from(format!("/proc/{}/root", self.pid.as_raw_nonzero()))
    }

    /// Sends SIGKILL.
    pub fn kill(self) -> Result<(), ScenarioError> {
        self.signal(Signal::KILL)
    }

    /// Sends SIGSTOP. The process stays paused until it is resumed or this value is dropped.
    pub fn pause(&mut self) -> Result<(), ScenarioError> {
        bizra_test_support::suspend(self.pid.as_raw_nonzero().get().cast_unsigned())
            .map_err(|error| ScenarioError::Unexpected(format!("cannot pause process {:?}: {error}", self.pid)))?;
        self.paused = true;
        Ok(())
    }

    /// Sends SIGCONT.
    pub fn resume(mut self) -> Result<(), ScenarioError> {
        self.paused = false;
        self.signal(Signal::CONT)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if self.paused {
            // The process may have been killed in the meantime.
            let _ = self.signal(Signal::CONT);
        }
    }
}
