//! `account`: balance and nonce of an account.

use std::path::PathBuf;

use clap::Args;
use serde::Serialize;

use super::client::NodeArgs;
use super::output::OutputArgs;
use super::termination::CliError;
use super::{address, owner_key};

/// Show the balance and nonce of an account.
#[derive(Args, Clone, Debug)]
pub struct AccountCommand {
    /// Address of the account.
    #[arg(required_unless_present = "key", conflicts_with = "key")]
    pub address: Option<String>,
    /// Show the account that belongs to this key file instead.
    #[arg(long, value_name = "FILE")]
    pub key: Option<PathBuf>,
    /// Query the state at this height. Defaults to the last finalized height.
    #[arg(long, default_value_t = 0, hide_default_value = true)]
    pub height: u64,
    /// The node to query.
    #[command(flatten)]
    pub node: NodeArgs,
    /// Output options.
    #[command(flatten)]
    pub output: OutputArgs,
}

#[derive(Serialize)]
struct Shown {
    address: String,
    balance: String,
    nonce: u64,
    height: u64,
}

impl AccountCommand {
    /// Runs the command.
    pub async fn run(self) -> Result<(), CliError> {
        let address = match (&self.key, &self.address) {
            (Some(path), _) => owner_key::address(&owner_key::read(path)?),
            (None, text) => address::parse(text.as_deref().unwrap_or_default())?,
        };
        let account = self.node.connect().await?.account_at(address, self.height).await?;
        let shown = Shown {
            address: address.to_string(),
            balance: account.balance.to_string(),
            nonce: account.nonce,
            height: account.height,
        };
        self.output.print(&shown, |shown| {
            format!("balance {}  nonce {}  (height {})", shown.balance, shown.nonce, shown.height)
        })
    }
}
