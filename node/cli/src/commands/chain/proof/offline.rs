//! `proof export`, `validators`, `advance`, `links` and `check --offline`: receipts that are verified without a node.

use std::path::{Path, PathBuf};

use bizra_client::{OfflineReceipt, Validators, VerifiedReceipt};
use bizra_node::description::{Description, KnownAssets};
use bizra_node::util::folder;
use bizra_transaction::AnyTransaction;
use clap::Args;
use serde_json::json;

use crate::commands::chain::light::LightArgs;
use crate::connection::NodeArgs;
use crate::files;
use crate::output::summary::Summary;
use crate::output::{self, JsonArgs, OutputArgs, description};
use crate::termination::CliError;

/// Arguments of `proof validators`.
#[derive(Args, Clone, Debug)]
pub struct ValidatorsArgs {
    /// Genesis file of the chain. The validators are verified starting from it.
    #[arg(long, value_name = "FILE")]
    pub genesis: PathBuf,
    /// The nodes to query.
    #[command(flatten)]
    pub light: LightArgs,
    /// Output options.
    #[command(flatten)]
    pub output: JsonArgs,
}

/// Arguments of `proof advance`.
#[derive(Args, Clone, Debug)]
pub struct AdvanceArgs {
    /// Start from the validators of this genesis file.
    #[arg(long, value_name = "FILE", required_unless_present = "validators")]
    pub genesis: Option<PathBuf>,
    /// Start from this validator list.
    #[arg(long, value_name = "FILE", conflicts_with = "genesis")]
    pub validators: Option<PathBuf>,
    /// The node to query.
    #[command(flatten)]
    pub node: NodeArgs,
    /// Output options.
    #[command(flatten)]
    pub output: JsonArgs,
}

/// Arguments of `proof links`.
#[derive(Args, Clone, Debug)]
pub struct LinksArgs {
    /// The first epoch.
    #[arg(long, value_name = "EPOCH", default_value_t = 0)]
    pub from: u64,
    /// Print only the links at which the validators change.
    #[arg(long)]
    pub changes_only: bool,
    /// The node to query.
    #[command(flatten)]
    pub node: NodeArgs,
}

/// What `proof check --offline` trusts in addition to the genesis.
#[derive(Args, Clone, Debug)]
pub struct OfflineArgs {
    /// Check a receipt of `proof export` without a node. Fails unless its transaction was applied.
    #[arg(long, conflicts_with = "receipts")]
    pub offline: bool,
    /// Trust this validator list, as printed by `proof validators`, instead of the validators of --genesis.
    #[arg(long, value_name = "FILE", requires = "offline", conflicts_with = "genesis")]
    pub validators: Option<PathBuf>,
    /// Epoch links, as printed by `proof links`. They are needed if the trusted validators have changed since.
    #[arg(long, value_name = "FILE", requires = "offline")]
    pub links: Option<PathBuf>,
}

fn genesis_validators(path: &Path) -> Result<Validators, CliError> {
    Validators::from_genesis(&files::read_large_bytes(path)?).map_err(|error| in_file(path, &error))
}

fn trusted_validators(list: Option<&Path>, genesis: Option<PathBuf>) -> Result<Validators, CliError> {
    match list {
        Some(path) => Validators::parse(&files::read(path)?).map_err(|error| in_file(path, &error)),
        None => genesis_validators(&genesis.unwrap_or_default()),
    }
}

fn in_file(path: &Path, error: &dyn std::fmt::Display) -> CliError {
    CliError::Failed(format!("{}: {error}", folder::absolute(path).display()))
}

impl ValidatorsArgs {
    pub(super) async fn run(self) -> Result<(), CliError> {
        let (client, _) = self.light.sync(&self.genesis).await?;
        let epoch = client.trust().epoch();
        output::json(&genesis_validators(&self.genesis)?.with_epoch(epoch.epoch(), client.domain(), epoch.members()))
    }
}

impl AdvanceArgs {
    pub(super) async fn run(self) -> Result<(), CliError> {
        let trusted = trusted_validators(self.validators.as_deref(), self.genesis)?;
        let links = self.node.connect().await?.validator_changes(trusted.epoch()).await?;
        output::json(&trusted.advance(links.iter().map(String::as_str)).map_err(CliError::failed)?)
    }
}

impl LinksArgs {
    pub(super) async fn run(self) -> Result<(), CliError> {
        let client = self.node.connect().await?;
        let mut epoch = self.from;
        if self.changes_only {
            return client.validator_changes(epoch).await?.into_iter().try_for_each(output::line);
        }

        loop {
            let links = client.epoch_links(epoch).await?;
            if links.is_empty() {
                return Ok(());
            }
            epoch = epoch.saturating_add(links.len() as u64);
            output::line(links.join("\n"))?;
        }
    }
}

impl OfflineArgs {
    /// Verifies a receipt, and prints what it proves.
    pub(super) fn check(&self, file: &Path, genesis: Option<PathBuf>, output: OutputArgs) -> Result<(), CliError> {
        let trusted = trusted_validators(self.validators.as_deref(), genesis)?;
        let links = self.links.as_deref().map(files::read_large).transpose()?.unwrap_or_default();
        let verified = OfflineReceipt::parse(&files::read(file)?).and_then(|read| read.verify(&trusted, links.lines()));
        let VerifiedReceipt { receipt, epoch } =
            verified.map_err(|error| in_file(file, &format_args!("{}: {error}", error.reason())))?;

        let outcome = vec![
            ("id", json!(receipt.id.to_string())),
            ("height", json!(receipt.height)),
            ("index", json!(receipt.index)),
            ("epoch", json!(epoch)),
            ("status", json!(receipt.failure.as_ref().map_or("Applied", |_| "Failed"))),
            ("failure", json!(receipt.failure)),
        ];
        let transaction = AnyTransaction::decode_any(&receipt.transaction).map_err(CliError::failed)?;
        let assets = KnownAssets::default();
        let summary = Summary::of_outcome(&Description::of(&transaction, &assets), receipt.failure.as_deref());
        description::print(&summary, &transaction, &assets, outcome, output)?;

        let failed = |failure| CliError::Failed(format!("the receipt is valid, but its transaction failed: {failure}"));
        receipt.failure.map(failed).map_or(Ok(()), Err)
    }
}
