//! Runs an operator process and reads its metrics and resource usage.

use std::{
    fs::File,
    path::Path,
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use bizra_test_support::{KillOnDrop, Metrics, free_port, proc};

/// A running operator. It is killed when dropped.
pub(crate) struct Operator {
    child: KillOnDrop,
    port: u16,
    started: Instant,
}

impl Operator {
    /// Starts the operator of this project.
    pub(crate) fn start(program: &Path, kubeconfig: &Path, log: &Path) -> Self {
        let port = free_port();
        let mut command = Command::new(program);
        command.arg("run").arg(format!("--http-addr=127.0.0.1:{port}"));
        Self::spawn(command, port, kubeconfig, log)
    }

    /// Starts the Go operator.
    pub(crate) fn start_peer(program: &Path, kubeconfig: &Path, log: &Path) -> Self {
        let port = free_port();
        let mut command = Command::new(program);
        command.arg(format!("--metrics=127.0.0.1:{port}"));
        Self::spawn(command, port, kubeconfig, log)
    }

    fn spawn(mut command: Command, port: u16, kubeconfig: &Path, log: &Path) -> Self {
        let log = File::options().create(true).append(true).open(log).unwrap();
        let child = command
            .env("KUBECONFIG", kubeconfig)
            // Use a unique pod name, as on a cluster, so that a replica does not take its predecessor's lease for its
            // own.
            .env("POD_NAME", format!("bench-{port}"))
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn()
            .unwrap_or_else(|error| panic!("{} cannot be started: {error}", command.get_program().display()));
        Self { child: KillOnDrop(child), port, started: Instant::now() }
    }

    /// Time since its start.
    pub(crate) fn age(&self) -> Duration {
        self.started.elapsed()
    }

    /// Panics if the process has exited.
    pub(crate) fn check(&mut self) {
        if let Some(status) = self.child.0.try_wait().unwrap() {
            panic!("the operator exited: {status}");
        }
    }

    /// CPU seconds since the start.
    pub(crate) fn cpu_seconds(&self) -> f64 {
        proc::cpu_seconds(self.child.0.id()).unwrap()
    }

    /// Current resident memory, in MiB.
    pub(crate) fn resident(&self) -> f64 {
        proc::resident_bytes(self.child.0.id()).unwrap() / f64::from(1 << 20)
    }

    /// Peak resident memory, in MiB.
    pub(crate) fn resident_peak(&self) -> f64 {
        proc::resident_peak_bytes(self.child.0.id()).unwrap() / f64::from(1 << 20)
    }

    /// Scrapes the operator's metrics. The result is empty if it does not respond.
    pub(crate) fn metrics(&self) -> Metrics {
        Metrics::scrape(self.port).unwrap_or_default()
    }
}
