//! Command output, as text or as one JSON document. Standard output carries only results.

pub(crate) mod description;
pub(crate) mod prompt;
pub(crate) mod receipt;
pub(crate) mod status_line;
pub(crate) mod summary;
pub(crate) mod terminal;

use std::io::{self, Write as _};

pub(crate) use bizra_node::util::csv;
use clap::{Args, ValueEnum};
use serde::Serialize;

use crate::termination::CliError;

/// If this environment variable is `true`, a text result becomes a log record. A container's log merges both output
/// streams, and collectors parse each line as JSON.
const LOG_RESULT_VARIABLE: &str = "BIZRA_LOG_RESULT";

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
    /// True if the result is text on a terminal. It may then differ from the text that scripts read.
    pub(crate) fn is_for_person(self) -> bool {
        self.output == OutputFormat::Text && terminal::is_terminal()
    }

    /// Prints `document` as JSON, or the text made from it, with a newline.
    pub fn print<T: Serialize>(self, document: &T, text: impl FnOnce(&T) -> String) -> Result<(), CliError> {
        match self.output {
            OutputFormat::Text if std::env::var_os(LOG_RESULT_VARIABLE).is_some_and(|value| value == "true") => {
                tracing::info!("{}", text(document));
                Ok(())
            }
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
pub(crate) fn json(document: &impl Serialize) -> Result<(), CliError> {
    line(serde_json::to_string_pretty(document).map_err(CliError::failed)?)
}

/// Prints a line. A closed pipe, as after `| head -1`, is not a failure, because the command has done its work.
pub(crate) fn line(text: impl std::fmt::Display) -> Result<(), CliError> {
    status_line::erase();
    is_read(writeln!(io::stdout(), "{text}")).map(drop)
}

/// Interprets the result of a write to standard output. Returns false if the reader closed the pipe.
pub(crate) fn is_read(written: io::Result<()>) -> Result<bool, CliError> {
    match written {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(false),
        Err(error) => Err(CliError::Failed(format!("cannot write to standard output: {error}"))),
    }
}

/// Prints a progress message on standard error, which keeps it out of the results.
pub(crate) fn progress(message: impl std::fmt::Display) {
    status_line::erase();
    bizra_monitoring::logging::print(message);
}
