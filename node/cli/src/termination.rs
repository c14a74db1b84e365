//! Command termination: the exit code, and the termination message for the operator.

use std::fs::OpenOptions;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

use bizra_proto::exit::{DatabaseTooNew, Termination};

/// Environment variable that names the termination message file, for use outside Kubernetes.
pub const FILE_VARIABLE: &str = "BIZRA_TERMINATION_LOG";

/// The default `terminationMessagePath` of Kubernetes.
const KUBERNETES_FILE: &str = "/dev/termination-log";

/// The kubelet truncates longer messages.
const MESSAGE_MAX_BYTES: usize = 4096;

/// Exit code after SIGTERM, by shell convention. An interrupted init container must not appear to have succeeded.
const INTERRUPTED_CODE: u8 = 143;

/// The reason that a command failed.
#[derive(Debug, thiserror::Error)]
pub enum CliError {
    /// The node stops for a reason the operator knows; see [`bizra_proto::exit`].
    #[error("{}: {}", .0.reason, .0.message)]
    Stopped(Termination),
    /// The database belongs to a later version.
    #[error("{0}")]
    TooNew(DatabaseTooNew),
    /// Any other error, as a message for the user.
    #[error("{0}")]
    Failed(String),
    /// The command has done a part of its work.
    #[error("{message}")]
    Partial {
        /// The exit code, which tells a script what is left.
        code: u8,
        /// The same for the user.
        message: String,
    },
    /// SIGTERM or Ctrl-C came before the command was done.
    #[error("interrupted")]
    Interrupted,
}

impl CliError {
    /// Wraps an error that has an exit reason.
    pub fn stopped(error: impl Into<Termination>) -> Self {
        Self::Stopped(error.into())
    }

    /// Wraps any displayable error.
    pub fn failed(error: impl std::fmt::Display) -> Self {
        Self::Failed(error.to_string())
    }
}

/// Finishes a command: logs the error, writes a termination message if the operator needs one, and returns the exit
/// code.
pub fn finish(result: Result<(), CliError>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(CliError::Interrupted) => ExitCode::from(INTERRUPTED_CODE),
        Err(CliError::Failed(message)) => report(&message, ExitCode::FAILURE),
        Err(CliError::Partial { code, message }) => report(&message, code.into()),
        Err(CliError::Stopped(termination)) => stop(&termination),
        Err(CliError::TooNew(refusal)) => exit(DatabaseTooNew::REASON, &refusal.to_string(), DatabaseTooNew::CODE),
    }
}

fn report(message: &str, code: ExitCode) -> ExitCode {
    bizra_monitoring::logging::print(format_args!("error: {message}"));
    code
}

/// Writes a [`Termination`] where the operator finds it and returns its exit code.
pub fn stop(termination: &Termination) -> ExitCode {
    exit(&termination.reason.to_string(), &termination.message, termination.reason.code())
}

fn exit(reason: &str, message: &str, code: u8) -> ExitCode {
    #[derive(serde::Serialize)]
    struct Document<'a> {
        reason: &'a str,
        message: &'a str,
    }
    tracing::error!(%reason, "stopped: {message}");
    if let Err(error) = write(&Document { reason, message }) {
        tracing::warn!(%error, "cannot write the termination message");
    }
    ExitCode::from(code)
}

/// Writes a document as termination message: to the file in `BIZRA_TERMINATION_LOG`, else to `/dev/termination-log` if
/// that exists.
pub fn write(document: &impl serde::Serialize) -> std::io::Result<()> {
    let kubernetes = || Some(PathBuf::from(KUBERNETES_FILE)).filter(|path| path.exists());
    let Some(path) = chosen_file().or_else(kubernetes) else { return Ok(()) };
    let text = serde_json::to_string(document)?;
    if text.len() > MESSAGE_MAX_BYTES {
        tracing::warn!(bytes = text.len(), "the termination message exceeds the Kubernetes size limit");
    }
    OpenOptions::new().write(true).create(true).truncate(true).open(path)?.write_all(text.as_bytes())
}

/// Returns the termination message file set in the environment, or `None` to use the container's default.
pub(crate) fn chosen_file() -> Option<PathBuf> {
    std::env::var_os(FILE_VARIABLE).filter(|path| !path.is_empty()).map(PathBuf::from)
}
