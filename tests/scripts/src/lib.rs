//! A machine of somebody else's: a folder of programs that stands for its `PATH`, in which some are missing, old or only write down how
//! they were called; a home folder that shows whether anything was changed; and a checkout without sources, for what scripts write there.

use std::fs;
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// What every machine has.
const ORDINARY: [&str; 49] = [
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
    "wc",
    "xargs",
];

/// What scripts read of a checkout: files, and folders of which only the files in them count.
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

/// A machine with ordinary programs and nothing that builds.
#[derive(Debug)]
pub struct Machine {
    folder: tempfile::TempDir,
}

/// What a command did.
#[derive(Debug)]
pub struct Done {
    /// Whether it ended with 0.
    pub succeeded: bool,
    /// Standard output and standard error.
    pub said: String,
}

impl Machine {
    /// A new one.
    pub fn new() -> io::Result<Self> {
        if fs::metadata("/proc/self")?.uid() != 0 {
            return Err(io::Error::other("these tests need root: tests/cargo-test.sh --as-root --test scripts"));
        }
        let machine = Self { folder: tempfile::tempdir()? };
        fs::create_dir(machine.programs())?;
        fs::create_dir(machine.home())?;
        for path in SCRIPTS {
            // Tests run in this package's folder. Where it was when they were compiled does not count: build products move with caches.
            copy(&Path::new("../..").join(path), &machine.checkout().join(path))?;
        }
        for program in ORDINARY {
            let found = ["/usr/bin", "/bin", "/usr/sbin", "/sbin"].map(|folder| Path::new(folder).join(program));
            if let Some(path) = found.iter().find(|path| path.exists()) {
                symlink(path, machine.programs().join(program))?;
            }
        }
        // Everybody may look, so that commands can run as somebody else.
        fs::set_permissions(machine.folder.path(), fs::Permissions::from_mode(0o755))?;
        Ok(machine)
    }

    /// One that has all that builds and the embedded cluster need.
    pub fn complete() -> io::Result<Self> {
        let machine = Self::new()?;
        for program in
            ["rustup", "cargo", "clang", "g++", "buildah", "conntrack", "mkfs.ext4", "mkfs.xfs", "runc", "apt-get"]
        {
            machine.install(program, "")?;
        }
        for program in
            ["curl", "mvn", "pgrep", "pip3", "pkg-config", "prometheus", "promtool", "redis-check-rdb", "unzip"]
        {
            machine.install(program, "")?;
        }
        machine.install("java", "echo 'openjdk version \"21.0.1\" 2023-10-17' >&2")?;
        machine.install("protoc", "echo libprotoc 33.1")?;
        machine.install("go", "case $2 in GOVERSION) echo go1.26.8 ;; GOTOOLCHAIN) echo auto ;; esac")?;
        Ok(machine)
    }

    /// The folder of its programs.
    pub fn programs(&self) -> PathBuf {
        self.folder.path().join("bin")
    }

    /// The checkout in which commands run.
    pub fn checkout(&self) -> PathBuf {
        self.folder.path().join("bizra")
    }

    /// Its only user's home folder, empty at first.
    pub fn home(&self) -> PathBuf {
        self.folder.path().join("home")
    }

    /// Puts a program there that does what the script says, after it has written down how it was called.
    pub fn install(&self, program: &str, script: &str) -> io::Result<()> {
        // What is there may be a link to the real one.
        self.remove(program)?;
        let path = self.programs().join(program);
        let calls = self.calls_file();
        let text = format!("#!/bin/bash\necho \"{program} $*\" >>'{}'\n{script}\n", calls.display());
        fs::write(&path, text)?;
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755))
    }

    /// Takes a program away, if it is there.
    pub fn remove(&self, program: &str) -> io::Result<()> {
        match fs::remove_file(self.programs().join(program)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    fn calls_file(&self) -> PathBuf {
        self.folder.path().join("calls")
    }

    /// How installed programs were called, in order.
    pub fn calls(&self) -> Vec<String> {
        fs::read_to_string(self.calls_file()).unwrap_or_default().lines().map(str::to_owned).collect()
    }

    /// A command in the checkout, with nothing in its environment but this machine. It has its own network namespace, too: a cluster may
    /// run on the real one.
    pub fn command(&self, script: &str) -> Command {
        let mut command = Command::new("/usr/bin/unshare");
        command.args(["--net", "/bin/bash", "-c", script]).current_dir(self.checkout()).env_clear();
        command.env("PATH", self.programs()).env("HOME", self.home()).env("LC_ALL", "C.UTF-8");
        command
    }

    /// Runs a script in the checkout.
    pub fn run(&self, script: &str) -> io::Result<Done> {
        let Output { status, stdout, stderr } = self.command(script).output()?;
        let said = format!("{}{}", String::from_utf8_lossy(&stdout), String::from_utf8_lossy(&stderr));
        Ok(Done { succeeded: status.success(), said })
    }

    /// What lies in the home folder.
    pub fn left_at_home(&self) -> io::Result<Vec<PathBuf>> {
        fs::read_dir(self.home())?.map(|entry| Ok(entry?.path())).collect()
    }
}

/// Copies a file, or the files of a folder.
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
