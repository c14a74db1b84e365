//! The command line of `bizra-node` and `bizra`. Each module imports only modules that are listed below it.
//!
//! | Module | Responsibility |
//! | --- | --- |
//! | `command_line` | Parses the command line, and runs the chosen command |
//! | `help` | The program's two names, and the groups of commands in its help |
//! | [`commands`] | The commands, in five groups: `node`, `chain`, `payments`, `validators` and `wallet` |
//! | [`signing`] | Keys, the review before signing, and the submission of a transaction |
//! | `connection` | The `--node` option, and the client that it selects |
//! | [`output`] | Results as text, JSON or CSV, progress messages and questions |
//! | `arguments`, `files` | The values and files that users name |
//! | [`signals`], [`termination`] | Stop signals, the error type and exit codes |
//!
//! Codes such as S1 in the comments refer to the rules in `docs/protocol.md` in the repository.

mod arguments;
mod command_line;
pub mod commands;
mod connection;
mod files;
mod help;
pub mod output;
pub mod signals;
pub mod signing;
#[cfg(test)]
mod structure_tests;
pub mod termination;

use std::process::ExitCode;

use bizra_monitoring::logging;

pub use command_line::{Command, CommandLine};

/// The entry point of the binary.
pub fn main() -> ExitCode {
    // Return memory to the system on jemalloc's background thread. Not every build enables it by default.
    let _ = tikv_jemalloc_ctl::background_thread::write(true);
    let command_line = CommandLine::read(std::env::args_os()).unwrap_or_else(|error| error.exit());

    logging::start(command_line.log_format);
    if matches!(command_line.command, Command::Run(_) | Command::Wallet(_)) {
        logging::start_queue();
    }

    let code = termination::finish(command_line.run());
    logging::flush();
    code
}
