//! `keygen`: generates the key of an account.

use std::path::PathBuf;

use clap::Args;
use serde::Serialize;

use crate::output::OutputArgs;
use crate::signing::owner_key;
use crate::termination::CliError;

/// Generate an account key and print the account's address.
#[derive(Args, Clone, Debug)]
pub struct KeygenCommand {
    /// Output file for the key. An existing file is not overwritten.
    #[arg(long, value_name = "FILE", default_value = "owner.key")]
    pub out: PathBuf,
    /// Output options.
    #[command(flatten)]
    pub output: OutputArgs,
}

#[derive(Serialize)]
struct Created {
    address: String,
    bech32m: String,
    file: PathBuf,
}

impl KeygenCommand {
    /// Runs the command.
    pub fn run(self) -> Result<(), CliError> {
        let address = owner_key::address(&owner_key::create(&self.out)?);
        let made = Created { address: address.to_string(), bech32m: address.to_bech32m(), file: self.out };
        self.output.print(&made, |made| made.bech32m.clone())
    }
}
