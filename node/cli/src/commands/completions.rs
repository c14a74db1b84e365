//! `completions`: completion scripts for shells.

use std::io::Write as _;

use clap::{Args, Command};
use clap_complete::Shell;

use crate::output::is_read;
use crate::termination::CliError;

/// Print a completion script for a shell.
#[derive(Args, Clone, Debug)]
pub struct CompletionsCommand {
    /// The shell.
    pub shell: Shell,
}

impl CompletionsCommand {
    /// Prints the script for `command`, the definition of the binary's whole command line.
    pub fn run(self, mut command: Command) -> Result<(), CliError> {
        let name = command.get_name().to_owned();
        // Generate into memory first, because `generate` panics on a write error.
        let mut script = Vec::new();
        clap_complete::generate(self.shell, &mut command, name, &mut script);
        is_read(std::io::stdout().write_all(&script)).map(drop)
    }
}
