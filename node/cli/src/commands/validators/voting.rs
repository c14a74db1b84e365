//! `validator approve`, `approve-policy` and `approve-parameters`: the votes of a member's owner.

use std::num::NonZeroU64;
use std::path::{Path, PathBuf};

use bizra_proto::capacity::{AssetCreators, CAPACITY_PROTOCOL_VERSION, Capacity};
use bizra_proto::parameters::Parameters;
use bizra_proto::policy::{Admission, POLICY_PROTOCOL_VERSION, Policy};
use bizra_proto::v1;
use bizra_transaction::{AnyAction, Ballot, Operation};
use clap::Args;

use crate::files;
use crate::signing::account;
use crate::signing::content::Content;
use crate::signing::submission::SubmissionArgs;
use crate::termination::CliError;

/// Arguments of `validator approve`.
#[derive(Args, Clone, Debug)]
pub struct ApproveArgs {
    /// Address of the validator's owner.
    pub owner: String,
    /// The most voting power that the validator may have. 0 removes it from the set.
    #[arg(long, value_name = "POWER")]
    pub power: u64,
    /// Submission options.
    #[command(flatten)]
    pub submission: SubmissionArgs,
}

/// Arguments of `validator approve-policy`.
#[derive(Args, Clone, Debug)]
pub struct PolicyArgs {
    /// How validators get voting power: `approval` or `stake`.
    #[arg(long, value_name = "MODE", required_unless_present_any = ["minimum_fee", "entry_price", "entries_max", "asset_creators"])]
    pub admission: Option<Admission>,
    /// The lowest fee with which a transaction is included, in base units.
    #[arg(long, value_name = "AMOUNT")]
    pub minimum_fee: Option<u64>,
    /// The price of a new state entry, in base units.
    #[arg(long, value_name = "AMOUNT", value_parser = positive)]
    pub entry_price: Option<NonZeroU64>,
    /// The number of entries at which the ledger is full.
    #[arg(long, value_name = "COUNT", value_parser = positive)]
    pub entries_max: Option<NonZeroU64>,
    /// Who may create assets: `anyone` or `owners`.
    #[arg(long, value_name = "WHO")]
    pub asset_creators: Option<AssetCreators>,
    /// Submission options.
    #[command(flatten)]
    pub submission: SubmissionArgs,
}

fn positive(text: &str) -> Result<NonZeroU64, String> {
    text.parse().map_err(|_| format!("it must be a whole number from 1 to {}", u64::MAX))
}

/// Arguments of `validator approve-parameters`.
#[derive(Args, Clone, Debug)]
pub struct ParametersArgs {
    /// JSON file with parameters in the genesis format. Omitted parameters keep their current values.
    #[arg(long, value_name = "FILE")]
    pub file: PathBuf,
    /// Submission options.
    #[command(flatten)]
    pub submission: SubmissionArgs,
}

impl ApproveArgs {
    pub(super) async fn run(self) -> Result<(), CliError> {
        let ballot = Ballot::ApproveValidator { owner: account::address(&self.owner)?, power_max: self.power };
        let chain = self.submission.node.connect().await?.chain().await?;
        if current_policy(&chain)?.admission == Admission::Stake {
            return Err(CliError::Failed(
                "this chain admits validators by stake, so an approval has no effect; to require approval, vote with \
                 `validator approve-policy --admission approval`"
                    .to_owned(),
            ));
        }

        let content =
            |_| Ok(Content { action: AnyAction::Ballot(ballot), entered: self.owner.parse().into_iter().collect() });
        self.submission.submit_with(&content).await
    }
}

impl PolicyArgs {
    pub(super) async fn run(mut self) -> Result<(), CliError> {
        let chain = self.submission.node.connect().await?.chain().await?;
        self.submission.capacity = self.wanted_capacity(&chain)?;
        let current = current_policy(&chain)?;
        let ballot = Ballot::UpdatePolicy(Policy {
            admission: self.admission.unwrap_or(current.admission),
            minimum_fee: self.minimum_fee.unwrap_or(current.minimum_fee),
        });
        self.submission.submit(&AnyAction::Ballot(ballot)).await
    }

    /// Without any of its options, the vote has no capacity. It then leaves the owner's pending capacity vote alone.
    fn wanted_capacity(&self, chain: &v1::GetChainResponse) -> Result<Option<Capacity>, CliError> {
        if (self.entry_price, self.entries_max, self.asset_creators) == (None, None, None) {
            return Ok(None);
        }
        let current = votable(chain.capacity.as_ref(), chain, CAPACITY_PROTOCOL_VERSION)?;
        let current = Capacity::try_from(current).map_err(CliError::failed)?;
        Ok(Some(Capacity {
            entry_price: self.entry_price.unwrap_or(current.entry_price),
            entries_max: self.entries_max.unwrap_or(current.entries_max),
            asset_creators: self.asset_creators.unwrap_or(current.asset_creators),
        }))
    }
}

impl ParametersArgs {
    pub(super) async fn run(self) -> Result<(), CliError> {
        let present = self.submission.node.connect().await?.chain().await?.parameters;
        let operation = Operation::UpdateParameters(wanted_parameters(&self.file, present)?);
        self.submission.submit(&AnyAction::Operation(Box::new(operation))).await
    }
}

/// Returns the policy in force, or an error if the chain cannot take ballots yet.
fn current_policy(chain: &v1::GetChainResponse) -> Result<Policy, CliError> {
    Policy::try_from(votable(chain.policy.as_ref(), chain, POLICY_PROTOCOL_VERSION)?).map_err(CliError::failed)
}

/// Returns a reported setting if the chain has the protocol version that a vote on it needs.
fn votable<T>(setting: Option<T>, chain: &v1::GetChainResponse, needed: u32) -> Result<T, CliError> {
    let version = chain.parameters.map_or(0, |parameters| parameters.protocol_version);
    setting.filter(|_| version >= needed).ok_or_else(|| {
        CliError::Failed(format!(
            "this vote needs protocol version {needed}, which the chain has not activated; upgrade the validators and \
             wait for the next epoch"
        ))
    })
}

/// Reads parameters from a file and fills in omitted ones with the current values.
fn wanted_parameters(file: &Path, present: Option<v1::EventParameters>) -> Result<Parameters, CliError> {
    let what = "a set of parameters";
    // Parse the file alone first, to report unknown names and wrong types.
    files::read_json::<Parameters>(file, what)?;
    let named: serde_json::Map<String, serde_json::Value> = files::read_json(file, what)?;

    let present = present.map_or_else(Parameters::default, |present| Parameters {
        epoch_blocks: present.epoch_blocks,
        unbonding_epochs: present.unbonding_epochs,
        stake_per_power: present.stake_per_power,
        slash_per_mille: present.slash_per_mille.try_into().unwrap_or(u16::MAX),
        protocol_version: present.protocol_version,
    });
    let mut wanted = serde_json::to_value(present).map_err(CliError::failed)?;
    for (name, value) in named {
        wanted[name] = value;
    }

    let mut wanted: Parameters = serde_json::from_value(wanted).map_err(CliError::failed)?;
    // The version never decreases. A lower value means that the file was written before an upgrade.
    wanted.protocol_version = wanted.protocol_version.max(present.protocol_version);
    wanted.check().map_err(CliError::failed)?;
    Ok(wanted)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_file_changes_the_parameters_that_it_names_and_no_other() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("parameters.json");
        let present = v1::EventParameters {
            epoch_blocks: 64,
            unbonding_epochs: 3,
            stake_per_power: 500,
            slash_per_mille: 70,
            protocol_version: 3,
        };
        let wanted = |text: &str| {
            std::fs::write(&file, text).unwrap();
            wanted_parameters(&file, Some(present)).map_err(|error| error.to_string())
        };
        let expected = Parameters {
            epoch_blocks: 64,
            unbonding_epochs: 9,
            stake_per_power: 500,
            slash_per_mille: 70,
            protocol_version: 3,
        };
        assert_eq!(wanted(r#"{"unbondingEpochs": 9}"#), Ok(expected));
        // Written while version 2 was in force.
        assert_eq!(wanted(r#"{"unbondingEpochs": 9, "protocolVersion": 2}"#), Ok(expected));
        assert!(wanted(r#"{"unbonding": 9}"#).unwrap_err().contains("unbonding"));
        assert!(wanted(r#"{"slashPerMille": 1001}"#).unwrap_err().contains("slashPerMille"));
    }
}
