//! Logs to standard error, as text or JSON lines.
//!
//! A command writes each line itself. A service, which must keep running while nobody reads its log, first calls
//! [`start_queue`], and [`flush`] before it exits.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::{self, IsTerminal as _, Write};
use std::panic::PanicHookInfo;
use std::sync::{Arc, LazyLock, OnceLock};

use prometheus::IntCounter;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

use crate::log_queue::LogQueue;

/// Environment variable with the filter, as in `info,bizra_node::p2p=debug`.
pub const FILTER_VARIABLE: &str = "BIZRA_LOG";

const DEFAULT_FILTER: &str = "info";

static QUEUE: OnceLock<Arc<LogQueue>> = OnceLock::new();

#[allow(clippy::expect_used, reason = "the name is a constant")]
pub(crate) static DROPPED_LINES: LazyLock<IntCounter> = LazyLock::new(|| {
    let help = "Log lines that were dropped, because standard error was not read in time.";
    IntCounter::new("bizra_log_lines_dropped_total", help).expect("the name is valid")
});

/// The format of log lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum LogFormat {
    /// Human-readable text.
    Text,
    /// One JSON object per line.
    #[default]
    Json,
}

/// Initializes logging. An invalid filter is reported and replaced by the default. A second call does nothing.
pub fn start(format: LogFormat) {
    let wanted = std::env::var(FILTER_VARIABLE).unwrap_or_else(|_| DEFAULT_FILTER.to_owned());
    let (filter, filter_error) = match EnvFilter::try_new(crate::renamed::with_current_names(&wanted)) {
        Ok(filter) => (filter, None),
        Err(error) => (EnvFilter::new(DEFAULT_FILTER), Some(error)),
    };

    let registry = tracing_subscriber::registry().with(filter);
    // Internal errors are not logged: reporting a failed write to standard error on standard error would panic.
    let started = match format {
        LogFormat::Text => {
            let colors = io::stderr().is_terminal();
            let lines = fmt::layer().log_internal_errors(false).with_ansi(colors);
            registry.with(lines.with_writer(|| Output)).try_init()
        }
        LogFormat::Json => {
            let lines = fmt::layer()
                .log_internal_errors(false)
                .json()
                .flatten_event(true)
                .with_current_span(true)
                .with_span_list(false);
            registry.with(lines.with_writer(|| Output)).try_init()
        }
    };
    if started.is_err() {
        return;
    }

    log_panics(format);
    if let Some(error) = filter_error {
        tracing::warn!(variable = FILTER_VARIABLE, value = wanted, %error, "invalid log filter; using `info`");
    }
}

/// Writes all later lines through a bounded queue, which drops lines instead of waiting for the reader.
pub fn start_queue() {
    if QUEUE.get().is_some() {
        return;
    }
    match LogQueue::start(io::stderr(), DROPPED_LINES.clone()) {
        Ok(queue) => drop(QUEUE.set(queue)),
        Err(error) => tracing::warn!(%error, "cannot start the log's thread; a stalled reader will block this process"),
    }
}

/// Waits until the queued lines are written, but only a few seconds for a stalled reader.
pub fn flush() {
    if let Some(queue) = QUEUE.get() {
        queue.flush();
    }
}

/// Writes a line of plain text to standard error, in order with the log.
pub fn print(line: impl std::fmt::Display) {
    // If standard error is closed, the failure cannot be reported anywhere.
    let _ = Output.write_all(format!("{line}\n").as_bytes());
}

/// Standard error, or its queue. Each write must be a whole line.
struct Output;

impl Write for Output {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        match QUEUE.get() {
            Some(queue) => queue.push(line),
            None => io::stderr().write_all(line)?,
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Logs panics. The default hook would bypass the queue, and prints several lines of plain text, which a store of JSON
/// logs would reject.
fn log_panics(format: LogFormat) {
    std::panic::set_hook(Box::new(move |panic| {
        log_panic(panic, format);
        // The process may abort next.
        flush();
    }));
}

fn log_panic(panic: &PanicHookInfo<'_>, format: LogFormat) {
    let thread = std::thread::current();
    let backtrace = Backtrace::capture();
    let backtrace = (backtrace.status() == BacktraceStatus::Captured).then(|| backtrace.to_string());

    // The filter must never hide a panic.
    if format == LogFormat::Text || !tracing::enabled!(tracing::Level::ERROR) {
        let name = thread.name().unwrap_or("<unnamed>");
        return print(format!("thread '{name}' {panic}\n{}", backtrace.unwrap_or_default()).trim_end());
    }

    tracing::error!(
        thread = thread.name(),
        location = panic.location().map(tracing::field::display),
        backtrace,
        "panicked, which is a bug: {}",
        panic.payload_as_str().unwrap_or("no panic message")
    );
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::panic)]

    use std::io::{BufRead as _, BufReader};
    use std::process::{Command, Stdio};

    use serde_json::Value;

    use super::*;

    /// Runs the test binary as a child process that panics under `filter`, and returns its standard error.
    fn panic_output(filter: &str) -> String {
        let mut program = Command::new(std::env::current_exe().unwrap());
        program.args(["a_panic_is_one_line_of_json", "--nocapture"]);
        let output = program.envs([("PANIC", ""), (FILTER_VARIABLE, filter), ("RUST_BACKTRACE", "1")]).output();
        String::from_utf8(output.unwrap().stderr).unwrap()
    }

    #[test]
    fn a_panic_is_one_line_of_json() {
        if std::env::var_os("PANIC").is_some() {
            start(LogFormat::Json);
            start_queue();
            panic!("two\nlines");
        }
        let stderr = panic_output("info");
        let line: Value = serde_json::from_str(&stderr).unwrap_or_else(|error| panic!("{error}: {stderr}"));
        assert_eq!(line["message"], "panicked, which is a bug: two\nlines");
        assert!(line["location"].as_str().unwrap().contains("logging.rs") && line["backtrace"].is_string(), "{stderr}");
        assert!(panic_output("off").contains("two\nlines"));
    }

    const PANIC_CODE: i32 = 7;

    /// Logs more than the pipe and the queue hold, and says so on standard output. When standard input ends, it panics
    /// behind a backlog, and exits as abruptly as after an abort.
    fn flood_and_panic(format: LogFormat) {
        let log_kilobytes = |count| (0..count).for_each(|_| tracing::info!("{:1000}", "x"));
        start(format);
        start_queue();
        log_kilobytes(2_000);
        println!("flooded");

        io::read_to_string(io::stdin()).unwrap();
        log_kilobytes(200);
        let _ = std::panic::catch_unwind(|| panic!("the last words"));
        std::process::exit(PANIC_CODE);
    }

    #[test]
    fn a_panic_after_a_stall_is_written_and_ends_the_process_even_if_the_stall_lasts() {
        if let Ok(format) = std::env::var("FLOOD") {
            return flood_and_panic(if format == "text" { LogFormat::Text } else { LogFormat::Json });
        }
        let flood = |format| {
            let mut program = Command::new(std::env::current_exe().unwrap());
            program.args(["a_panic_after_a_stall", "--nocapture"]).envs([("FLOOD", format), (FILTER_VARIABLE, "info")]);
            program.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
        };

        for format in ["text", "json"] {
            let mut stalled = flood(format);
            drop(stalled.stdin.take());

            let mut resumed = flood(format);
            let mut stdout = BufReader::new(resumed.stdout.take().unwrap()).lines();
            assert!(stdout.any(|line| line.unwrap().contains("flooded")));
            let mut log = BufReader::new(resumed.stderr.take().unwrap()).lines().map(Result::unwrap);
            assert!(log.any(|line| line.contains("dropped log lines")), "{format}");
            drop(resumed.stdin.take());
            assert!(log.any(|line| line.contains("the last words")), "{format}");

            for mut child in [resumed, stalled] {
                assert_eq!(child.wait().unwrap().code(), Some(PANIC_CODE), "{format}");
            }
        }
    }
}
