//! The content of `tx send`, `tx sign` and `tx prepare`: one payment, or a file of actions.

use std::path::{Path, PathBuf};

use bizra_client::{action_from_json, payment_action};
use bizra_node::util::folder;
use bizra_transaction::{Address, Amount, AnyAction, AssetId, PartyAction};
use clap::{ArgGroup, Args};
use serde_json::Value;

use crate::arguments::{Entered, asset_number};
use crate::commands::payments::asset;
use crate::files;
use crate::signing::account;
use crate::signing::content::Content;
use crate::signing::submission::SubmissionArgs;
use crate::termination::CliError;

/// The payment or the actions.
#[derive(Args, Clone, Debug)]
#[command(group(ArgGroup::new("content").required(true).args(["to", "actions"])))]
pub struct TransferArgs {
    /// The recipient: `bizra1…`, 64 hex digits, or a `.key` file.
    #[arg(long, value_name = "ACCOUNT", requires = "amount")]
    pub to: Option<String>,
    /// Amount: base units, or a decimal number with the asset's code, as in '25.50 EUR'.
    #[arg(long)]
    pub amount: Option<Amount>,
    /// Number of the asset to pay in. 0 is the chain's coin.
    #[arg(long, value_name = "NUMBER", default_value = "0", value_parser = asset_number)]
    pub asset: AssetId,
    /// JSON file with a list of up to 16 actions, which are applied together or not at all.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["amount", "asset"])]
    pub actions: Option<PathBuf>,
    /// Text attached to the transaction, at most 512 bytes.
    #[arg(long, default_value = "")]
    pub memo: String,
}

impl TransferArgs {
    /// The amount in base units.
    pub(super) async fn units(&self, node: Option<&str>) -> Result<Option<u64>, CliError> {
        let Some(amount) = &self.amount else { return Ok(None) };
        asset::base_units(amount, self.asset, node).await.map(Some)
    }

    /// `units` is the result of [`Self::units`].
    pub(super) fn content(&self, sender: Address, units: Option<u64>) -> Result<Content<'_>, CliError> {
        let memo = self.memo.as_bytes();
        match (&self.actions, &self.to, units) {
            (Some(file), ..) => {
                let (actions, entered) = read_actions(file, sender)?;
                Ok(Content { action: AnyAction::Atomic { actions, memo }, entered })
            }
            (None, Some(to), Some(units)) => {
                let recipient = account::entered(to)?;
                let action = payment_action(sender, self.asset, recipient.address, units, memo);
                Ok(Content { action, entered: vec![recipient] })
            }
            (None, ..) => Err(CliError::failed("specify --to and --amount, or --actions")),
        }
    }

    pub(super) async fn submit(&self, submission: SubmissionArgs) -> Result<(), CliError> {
        let units = self.units(Some(&submission.node.node)).await?;
        submission.submit_with(&|sender| self.content(sender, units)).await
    }
}

fn read_actions(file: &Path, sender: Address) -> Result<(Vec<PartyAction>, Vec<Entered>), CliError> {
    let documents: Vec<Value> = files::read_json(file, "a JSON list of actions")?;
    let read = |(index, action)| {
        action_from_json(action, sender)
            .map_err(|error| CliError::Failed(format!("{}: action {index}: {error}", folder::absolute(file).display())))
    };
    let actions = documents.iter().enumerate().map(read).collect::<Result<_, _>>()?;
    Ok((actions, documents.iter().flat_map(Entered::all_in).collect()))
}
