//! Extracts commands from Markdown pages and enters them into a shell, as a user would.
#![allow(
    clippy::missing_panics_doc,
    clippy::unwrap_used,
    clippy::panic,
    reason = "test support code panics on failure"
)]

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::scenario::from_root;

/// Returns the commands of each `sh` block of a page, without comments. A line that ends with `\\` or `|` continues on
/// the next line.
pub fn commands(page: &str) -> Vec<Vec<String>> {
    let blocks = page.split("```sh\n").skip(1).map(|block| block.split("```").next().unwrap());
    let command = |line: &str| line.split(" #").next().unwrap().trim().to_owned();
    blocks
        .map(|block| {
            let whole = block.replace("\\\n", " ").replace("|\n", "| ");
            whole.lines().map(command).filter(|line| !line.is_empty()).collect()
        })
        .collect()
}

/// A shell that reads commands from its standard input. It has its own process group, as in a terminal.
pub struct Shell {
    process: Child,
    log: PathBuf,
}

impl Shell {
    /// Starts a shell that writes its output to a file in this directory. It does not inherit the test harness's
    /// variables.
    pub fn open(directory: &Path, name: &str) -> Self {
        // Panics unless the harness started this test, because the pages start and change clusters.
        crate::kubeconfig::path();
        let log = directory.join(name);
        let output = File::create(&log).unwrap();
        let mut command = Command::new("env");
        // Without this, a page's commands would use the user's current context.
        command.env("KUBECONFIG", "/dev/null");
        // A new user's shell does not have the harness's variables, and some libraries are recompiled when Cargo's
        // variables change.
        let of_tests = ["CLUSTER", "BIZRA_NODE", "SHELL_KUBECONFIG", "MAKEFLAGS", "MAKELEVEL", "LD_LIBRARY_PATH"];
        let of_cargo = std::env::vars().map(|(name, _)| name);
        let of_cargo =
            of_cargo.filter(|name| name.starts_with("CARGO") && name != "CARGO_TARGET_DIR" && name != "CARGO_HOME");
        for variable in of_tests.into_iter().map(str::to_owned).chain(of_cargo) {
            command.env_remove(variable);
        }
        // Restore SIGINT, which is ignored if the tests run in the background.
        command
            .args(["--default-signal=INT", "bash", "--norc"])
            // Not a new session: sudo remembers the password by terminal.
            .process_group(0)
            .current_dir(from_root("."))
            .stdin(Stdio::piped());
        let process = command.stdout(output.try_clone().unwrap()).stderr(output).spawn().unwrap();
        Self { process, log }
    }

    /// Returns all output so far.
    pub fn output(&self) -> String {
        let mut text = String::new();
        File::open(&self.log).unwrap().read_to_string(&mut text).unwrap();
        text
    }

    /// Enters a line without waiting for it to finish.
    pub fn write(&mut self, line: &str) {
        println!("$ {line}");
        writeln!(self.process.stdin.as_mut().unwrap(), "{line}").unwrap();
    }

    /// Waits until the output contains `text`.
    pub fn wait(&mut self, text: &str, timeout: Duration) {
        let end = Instant::now() + timeout;
        while !self.output().contains(text) {
            assert!(
                self.process.try_wait().unwrap().is_none(),
                "the shell exited without printing {text:?}:\n{}",
                self.output()
            );
            assert!(Instant::now() < end, "no {text:?} after {timeout:?}:\n{}", self.output());
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    /// Runs a command and returns its output. Panics if the command fails.
    pub fn run(&mut self, command: &str) -> String {
        let before = self.output().len();
        self.write(command);
        self.write(&format!("echo \"[{before}: $?]\""));
        self.wait(&format!("[{before}: "), Duration::from_mins(10));
        self.wait("]\n", Duration::from_mins(1));
        let output = self.output()[before..].to_owned();
        assert!(output.contains(&format!("[{before}: 0]")), "{command} failed:\n{output}");
        output
    }

    /// Runs each command, and returns the output of the last.
    pub fn run_all(&mut self, commands: &[String]) -> String {
        assert!(!commands.is_empty(), "the block has no commands");
        commands.iter().fold(String::new(), |_, command| self.run(command))
    }

    /// Puts the product's programs on the `PATH`, and selects a namespace in a copy of this kubeconfig.
    pub fn connect(&mut self, kubeconfig: &str, namespace: &str) {
        let (programs, copy) = (bizra_test_support::program(""), self.log.with_file_name("kubeconfig"));
        std::fs::copy(kubeconfig, &copy).unwrap();
        self.run(&format!("export PATH={}:$PATH KUBECONFIG={}", programs.display(), copy.display()));
        self.run(&format!("kubectl config set-context --current --namespace {namespace}"));
    }
}

impl Drop for Shell {
    /// Sends SIGINT as Ctrl-C does, then SIGHUP to terminate background jobs along with the shell.
    fn drop(&mut self) {
        for signal in ["-INT", "-HUP"] {
            let _ = Command::new("kill").args([signal, "--", &format!("-{}", self.process.id())]).status();
            std::thread::sleep(Duration::from_secs(2));
        }
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
