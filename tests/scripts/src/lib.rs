//! Simulates a user's machine for tests of the scripts. It has a `PATH` directory in which programs can be missing,
//! outdated or stubs that record their calls; a home directory that reveals any changes; and a checkout without sources
//! for the scripts to write to.

use std::fs;
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// Programs that every machine has.
const ORDINARY: [&str; 50] = [
    "awk",
    "basename",
    "bash",
    "cat",
    "chmod",
    "comm",
    "cp",
    "cut",
    "date",
    "df",
    "dirname",
    "env",
    "false",
    "find",
    "flock",
    "git",
    "grep",
    "head",
    "id",
    "ip",
    "iptables",
    "ln",
    "ls",
    "make",
    "mkdir",
    "mktemp",
    "modprobe",
    "mount",
    "mv",
    "nft",
    "nsenter",
    "printf",
    "ps",
    "rm",
    "sed",
    "setpriv",
    "sh",
    "sha256sum",
    "sleep",
    "sort",
    "stat",
    "tail",
    "touch",
    "tr",
    "true",
    "umount",
    "uname",
    "uniq",
    "wc",
    "xargs",
];

/// The parts of a checkout that scripts read. Directories are copied without their subdirectories.
const SCRIPTS: [&str; 12] = [
    "Makefile",
    "Cargo.lock",
    "rust-toolchain.toml",
    ".cargo/config.toml",
    "tests",
    "tests/e2e",
    "scripts",
    "examples",
    "tools/cluster",
    "charts/bizra-operator",
    "config/samples",
    "crds",
];

/// A simulated machine with standard programs and no build tools.
#[derive(Debug)]
pub struct Machine {
    directory: tempfile::TempDir,
}

/// The result of a command.
#[derive(Debug)]
pub struct CommandResult {
    /// True if the exit code was 0.
    pub succeeded: bool,
    /// Standard output and standard error.
    pub output: String,
}

impl Machine {
    /// Creates a machine. Requires root.
    pub fn new() -> io::Result<Self> {
        if fs::metadata("/proc/self")?.uid() != 0 {
            return Err(io::Error::other("these tests need root: tests/cargo-test.sh --as-root --test scripts"));
        }
        let machine = Self { directory: tempfile::tempdir()? };
        fs::create_dir(machine.programs())?;
        fs::create_dir(machine.home())?;
        for path in SCRIPTS {
            // Tests run in this package's directory. Its compile-time path is unreliable, because caches move build
            // artifacts.
            copy(&Path::new("../..").join(path), &machine.checkout().join(path))?;
        }
        for program in ORDINARY {
            let found = ["/usr/bin", "/bin", "/usr/sbin", "/sbin"].map(|directory| Path::new(directory).join(program));
            if let Some(path) = found.iter().find(|path| path.exists()) {
                symlink(path, machine.programs().join(program))?;
            }
        }
        // Make the directory world-readable, so that commands can run as another user.
        fs::set_permissions(machine.directory.path(), fs::Permissions::from_mode(0o755))?;
        Ok(machine)
    }

    /// Creates a machine with all prerequisites of the build and the embedded cluster.
    pub fn complete() -> io::Result<Self> {
        let machine = Self::new()?;
        for program in
            ["rustup", "cargo", "clang", "g++", "buildah", "conntrack", "mkfs.ext4", "mkfs.xfs", "runc", "apt-get"]
        {
            machine.install(program, "")?;
        }
        for program in ["curl", "mvn", "pgrep", "pkg-config", "prometheus", "promtool", "redis-check-rdb", "unzip"] {
            machine.install(program, "")?;
        }
        machine.install("java", "echo 'openjdk version \"25.0.3\" 2026-04-21' >&2")?;
        machine.install("node", "echo v26.0.0")?;
        machine.install("python3", "echo Python 3.14.0")?;
        machine.install("npm", "")?;
        machine.install("openssl", "")?;
        machine.install("go", "case $2 in GOVERSION) echo go1.27.5 ;; GOTOOLCHAIN) echo auto ;; esac")?;
        Ok(machine)
    }

    /// The directory that serves as `PATH`.
    pub fn programs(&self) -> PathBuf {
        self.directory.path().join("bin")
    }

    /// The checkout in which commands run.
    pub fn checkout(&self) -> PathBuf {
        self.directory.path().join("bizra")
    }

    /// The home directory of the only user, initially empty.
    pub fn home(&self) -> PathBuf {
        self.directory.path().join("home")
    }

    /// Installs a stub program that records its arguments and then runs `script`.
    pub fn install(&self, program: &str, script: &str) -> io::Result<()> {
        // The existing file may be a symbolic link to the real program.
        self.remove(program)?;
        let path = self.programs().join(program);
        let calls = self.calls_file();
        let text = format!("#!/bin/bash\necho \"{program} $*\" >>'{}'\n{script}\n", calls.display());
        fs::write(&path, text)?;
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755))
    }

    /// Removes a program if it exists.
    pub fn remove(&self, program: &str) -> io::Result<()> {
        match fs::remove_file(self.programs().join(program)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    fn calls_file(&self) -> PathBuf {
        self.directory.path().join("calls")
    }

    /// Returns the calls of the stub programs, in order.
    pub fn calls(&self) -> Vec<String> {
        fs::read_to_string(self.calls_file()).unwrap_or_default().lines().map(str::to_owned).collect()
    }

    /// Builds a command that runs in the checkout, with an environment that refers only to this machine. It gets its
    /// own network namespace, because a cluster may be running in the real one.
    pub fn command(&self, script: &str) -> Command {
        let mut command = Command::new("/usr/bin/unshare");
        command.args(["--net", "/bin/bash", "-c", script]).current_dir(self.checkout()).env_clear();
        command.env("PATH", self.programs()).env("HOME", self.home()).env("LC_ALL", "C.UTF-8");
        command
    }

    /// Runs a script in the checkout.
    pub fn run(&self, script: &str) -> io::Result<CommandResult> {
        let Output { status, stdout, stderr } = self.command(script).output()?;
        let output = format!("{}{}", String::from_utf8_lossy(&stdout), String::from_utf8_lossy(&stderr));
        Ok(CommandResult { succeeded: status.success(), output })
    }

    /// Lists the contents of the home directory.
    pub fn home_entries(&self) -> io::Result<Vec<PathBuf>> {
        fs::read_dir(self.home())?.map(|entry| Ok(entry?.path())).collect()
    }
}

/// Copies a file, or the files directly in a directory.
fn copy(from: &Path, to: &Path) -> io::Result<()> {
    if from.is_dir() {
        fs::create_dir_all(to)?;
        for entry in fs::read_dir(from)? {
            let path = entry?.path();
            if let Some(name) = path.file_name().filter(|_| path.is_file()) {
                fs::copy(&path, to.join(name))?;
            }
        }
        return Ok(());
    }
    fs::create_dir_all(to.parent().unwrap_or(to))?;
    fs::copy(from, to).map(drop)
}
