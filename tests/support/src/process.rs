//! Child processes that do not outlive the test that started them.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use crate::proc::{children, threads};
use crate::wait;

/// The time that a process has to exit before it is killed. PostgreSQL waits for its last client.
const GRACE: Duration = Duration::from_secs(20);
/// The number of log lines that a failed test prints for each process.
const LINES: usize = 20;

/// Sends SIGSTOP and waits until every thread has stopped. The signal takes effect only when the thread that receives it
/// is scheduled, so on a busy machine the other threads can still answer a request.
pub fn suspend(process: u32) -> std::io::Result<()> {
    kill_process(Pid::from_raw(process.cast_signed()).ok_or(std::io::ErrorKind::InvalidInput)?, Signal::STOP)?;
    wait("every thread to stop", || thread_states(process).all(|state| matches!(state, 'T' | 'Z')).then_some(()));
    Ok(())
}

/// Returns the state of each thread as in `ps`, such as `R` for runnable and `T` for stopped.
pub fn thread_states(process: u32) -> impl Iterator<Item = char> {
    threads(process).map(|thread| thread.state)
}

/// Prints the end of a log if the test is failing. Call it when the process that writes the log is dropped.
pub fn print_log_on_failure(log: &Path) {
    if std::thread::panicking() {
        let text = std::fs::read(log).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let lines: Vec<&str> = text.lines().collect();
        let end = lines[lines.len().saturating_sub(LINES)..].join("\n");
        eprintln!("the end of {}:\n{end}", log.display());
    }
}

/// A direct child process that is killed when this value is dropped. Use it when the test needs the exit status or the
/// pipes of the child, and [`Process`] otherwise.
#[derive(Debug)]
pub struct KillOnDrop(pub Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A supervised process. It is stopped when this value is dropped or when the test process exits for any reason,
/// because its supervising shell sees its standard input close. A drop kills a process that takes too long to exit.
#[derive(Debug)]
pub struct Process {
    shell: Child,
    log: PathBuf,
}

impl Process {
    /// Starts a process and writes its output to `log`.
    pub fn start(command: &Command, log: &Path) -> Self {
        Self::supervise(command, log, "kill $!; wait $!", Path::new(""))
    }

    /// Starts a process whose data is not needed afterward. It is stopped with SIGKILL, and then `folder` is removed.
    pub fn start_disposable(command: &Command, log: &Path, folder: &Path) -> Self {
        Self::supervise(command, log, "kill -9 $!; wait $!; rm -rf \"$folder\"", folder)
    }

    /// Runs the program under a shell, which executes `cleanup` when its standard input closes.
    fn supervise(command: &Command, log: &Path, cleanup: &str, folder: &Path) -> Self {
        let output = std::fs::File::create(log).unwrap();
        let mut guard = Command::new("sh");
        // The shell must survive Ctrl-C to clean up. The subshell restores the signals for the program.
        let script = format!(
            "folder=$1; shift; trap '' INT TERM HUP; (trap - INT TERM HUP; exec \"$@\") </dev/null & cat >/dev/null; {cleanup}"
        );
        guard.args(["-c", &script, "sh"]).arg(folder);
        guard.arg(command.get_program()).args(command.get_args());
        guard.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
        guard.stdin(Stdio::piped()).stdout(output.try_clone().unwrap()).stderr(output);
        Self { shell: guard.spawn().unwrap(), log: log.to_owned() }
    }

    /// Returns the ID of the supervised process.
    pub fn pid(&self) -> u32 {
        // The process is the shell's first child, and `cat` is the second.
        wait("the shell to start the program", || children(self.shell.id()).first().copied())
    }

    /// Returns true once the process has exited: the shell has reaped it, and only `cat` is left.
    pub fn has_ended(&self) -> bool {
        let is_cat = |child: &u32| threads(*child).any(|thread| thread.name == "cat");
        children(self.shell.id()).first().is_some_and(is_cat)
    }

    /// Signals the process to exit, and kills it after `grace`.
    fn end(&mut self, grace: Duration) {
        drop(self.shell.stdin.take());
        let deadline = Instant::now() + grace;
        while matches!(self.shell.try_wait(), Ok(None)) {
            if Instant::now() > deadline {
                let left = children(self.shell.id());
                let _ = Command::new("kill").arg("-KILL").args(left.iter().map(u32::to_string)).status();
            }
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // This comes first, because the log of a disposable process is deleted when it ends.
        print_log_on_failure(&self.log);
        self.end(GRACE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_that_ignores_sigterm_is_killed() {
        let log = tempfile::NamedTempFile::new().unwrap();
        let script = "trap '' TERM; echo deaf; for _ in $(seq 60); do sleep 1; done; echo done";
        let mut process = Process::start(Command::new("sh").args(["-c", script]), log.path());
        let has_said = |word| std::fs::read_to_string(log.path()).unwrap().contains(word);
        wait("the program", || has_said("deaf").then_some(()));
        let folder = PathBuf::from(format!("/proc/{}", process.pid()));
        assert!(!process.has_ended());
        process.end(Duration::from_millis(100));
        assert!(!folder.exists() && !has_said("done"));
    }

    #[test]
    fn a_process_has_stopped_when_suspend_returns() {
        for _ in 0..50 {
            let child = KillOnDrop(Command::new("sleep").arg("600").spawn().unwrap());
            suspend(child.0.id()).unwrap();
            assert_eq!(thread_states(child.0.id()).collect::<String>(), "T");
        }
    }

    #[test]
    fn the_exit_of_a_process_is_detected() {
        let log = tempfile::NamedTempFile::new().unwrap();
        let process = Process::start(&Command::new("false"), log.path());
        wait("the process to exit", || process.has_ended().then_some(()));
    }
}
