//! How commands print: for people, or as one JSON document. Standard output gets results, and nothing else.

use std::io::{self, Write as _};

use clap::{Args, ValueEnum};
use serde::Serialize;

use super::termination::CliError;

/// Output format of a command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum OutputFormat {
    /// Human-readable text.
    #[default]
    Text,
    /// One JSON document.
    Json,
}

/// The `--output` option.
#[derive(Args, Clone, Copy, Debug)]
pub struct OutputArgs {
    /// Output format.
    #[arg(long, short, value_enum, default_value_t, value_name = "FORMAT")]
    pub output: OutputFormat,
}

impl OutputArgs {
    /// Prints `document` as JSON, or the text made from it, with a newline.
    pub fn print<T: Serialize>(self, document: &T, text: impl FnOnce(&T) -> String) -> Result<(), CliError> {
        match self.output {
            OutputFormat::Text => line(text(document)),
            OutputFormat::Json => json(document),
        }
    }
}

/// The `--output` option of a command that prints only JSON. It exists so that scripts can pass it to every command.
#[derive(Args, Clone, Debug)]
pub struct JsonArgs {
    /// Output format.
    #[arg(long, short, value_parser = ["json"], default_value = "json", value_name = "FORMAT")]
    pub output: String,
}

/// Prints a JSON document.
pub(super) fn json(document: &impl Serialize) -> Result<(), CliError> {
    line(serde_json::to_string_pretty(document).map_err(CliError::failed)?)
}

/// Prints a line. That nobody reads it any more, as after `| head -1`, is no failure: the command has done its work.
pub(super) fn line(text: impl std::fmt::Display) -> Result<(), CliError> {
    is_read(writeln!(io::stdout(), "{text}")).map(drop)
}

/// What came of writing to standard output: false if its reader has gone.
pub(super) fn is_read(written: io::Result<()>) -> Result<bool, CliError> {
    match written {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(false),
        Err(error) => Err(CliError::Failed(format!("cannot write to standard output: {error}"))),
    }
}

/// Tells what is going on, on standard error, where it is in nobody's way.
pub(super) fn progress(message: impl std::fmt::Display) {
    // Standard error may be closed; the command's result does not depend on it.
    let _ = writeln!(io::stderr(), "{message}");
}
