//! Runs the `bizra-node` binary.

use std::process::{Command, Output, Stdio};

use bizra_test_support::KillOnDrop;

/// Returns a command that runs the binary with these arguments.
pub(crate) fn command(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_bizra-node"));
    command.args(arguments).stdin(Stdio::null());
    command
}

/// Runs a command. Returns its standard output on success and its standard error on failure.
pub(crate) fn run(arguments: &[&str]) -> Result<String, String> {
    let Output { status, stdout, stderr } = command(arguments).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if status.success() { Ok(text(stdout)) } else { Err(text(stderr)) }
}

/// Runs a command and returns its JSON output.
pub(crate) fn json(arguments: &[&str]) -> serde_json::Value {
    let output = run(&[arguments, &["--output", "json"]].concat()).unwrap_or_else(|error| panic!("{error}"));
    serde_json::from_str(&output).unwrap()
}

/// A child process that is killed on drop.
pub(crate) struct Process(KillOnDrop);

impl Process {
    /// Starts a process and discards its output.
    pub(crate) fn quiet(command: &mut Command) -> Self {
        Self(KillOnDrop(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap()))
    }

    /// Runs with standard error appended to a file.
    pub(crate) fn logged(command: &mut Command, file: &str) -> Self {
        let log = std::fs::OpenOptions::new().append(true).create(true).open(file).unwrap();
        Self(KillOnDrop(command.stdout(Stdio::null()).stderr(log).spawn().unwrap()))
    }

    pub(crate) fn id(&self) -> u32 {
        self.0.0.id()
    }

    /// Sends SIGTERM and asserts that the process exits cleanly.
    pub(crate) fn stop(mut self) {
        assert!(Command::new("kill").arg(self.0.0.id().to_string()).status().unwrap().success());
        let status = self.0.0.wait().unwrap();
        assert!(status.success(), "the process did not stop cleanly: {status}");
    }
}
