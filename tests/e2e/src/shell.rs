//! A shell, typed into as people do, and the commands of pages.
#![allow(clippy::missing_panics_doc, clippy::unwrap_used, clippy::panic, reason = "a test that cannot go on ends")]

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::scene::from_root;

/// The commands of a page, block by block, without their comments. A line that ends with `\\` or `|` goes on.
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

/// A shell that somebody types into, in a process group of its own as in a terminal.
pub struct Shell {
    process: Child,
    log: PathBuf,
}

impl Shell {
    /// Opens one whose output goes into a file of this folder. It starts without what tests are started with.
    pub fn open(folder: &Path, name: &str) -> Self {
        let log = folder.join(name);
        let output = File::create(&log).unwrap();
        let mut command = Command::new("env");
        // What tests are started with is not what a newcomer's shell has, and some libraries are compiled anew when Cargo's variables
        // change.
        let of_tests =
            ["KUBECONFIG", "CLUSTER", "BIZRA_NODE", "SHELL_KUBECONFIG", "MAKEFLAGS", "MAKELEVEL", "LD_LIBRARY_PATH"];
        let of_cargo = std::env::vars().map(|(name, _)| name);
        let of_cargo =
            of_cargo.filter(|name| name.starts_with("CARGO") && name != "CARGO_TARGET_DIR" && name != "CARGO_HOME");
        for variable in of_tests.into_iter().map(str::to_owned).chain(of_cargo) {
            command.env_remove(variable);
        }
        // Whoever runs these tests in the background has them ignore Ctrl-C.
        command
            .args(["--default-signal=INT", "bash", "--norc"])
            // Not a new session: sudo remembers the password by terminal.
            .process_group(0)
            .current_dir(from_root("."))
            .stdin(Stdio::piped());
        let process = command.stdout(output.try_clone().unwrap()).stderr(output).spawn().unwrap();
        Self { process, log }
    }

    /// Everything that was said so far.
    pub fn said(&self) -> String {
        let mut text = String::new();
        File::open(&self.log).unwrap().read_to_string(&mut text).unwrap();
        text
    }

    /// Types a line.
    pub fn write(&mut self, line: &str) {
        println!("$ {line}");
        writeln!(self.process.stdin.as_mut().unwrap(), "{line}").unwrap();
    }

    /// Waits until the output holds a text.
    pub fn wait(&mut self, text: &str, patience: Duration) {
        let end = Instant::now() + patience;
        while !self.said().contains(text) {
            assert!(self.process.try_wait().unwrap().is_none(), "the shell ended without {text:?}:\n{}", self.said());
            assert!(Instant::now() < end, "no {text:?} after {patience:?}:\n{}", self.said());
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    /// Types a command, waits for its end and returns what it said; fails if it does.
    pub fn typed(&mut self, command: &str) -> String {
        let before = self.said().len();
        self.write(command);
        self.write(&format!("echo \"[{before}: $?]\""));
        self.wait(&format!("[{before}: "), Duration::from_mins(10));
        self.wait("]\n", Duration::from_mins(1));
        let said = self.said()[before..].to_owned();
        assert!(said.contains(&format!("[{before}: 0]")), "{command} failed:\n{said}");
        said
    }
}

impl Drop for Shell {
    /// Ctrl-C, and whatever still runs in the background goes with the shell.
    fn drop(&mut self) {
        for signal in ["-INT", "-HUP"] {
            let _ = Command::new("kill").args([signal, "--", &format!("-{}", self.process.id())]).status();
            std::thread::sleep(Duration::from_secs(2));
        }
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
