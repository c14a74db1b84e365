//! `validator` and `stake`: submit a validator owner's transactions and query their results.

use std::path::{Path, PathBuf};

use bizra_proto::ceremony::decode_hex;
use bizra_proto::parameters::Parameters;
use bizra_proto::v1;
use bizra_simplex::types::{Digest, Signature};
use bizra_transaction::{KeyProof, Operation};
use clap::{Args, Subcommand};
use serde::{Deserialize, Serialize};

use super::account::parse_address;
use super::client::{self, NodeArgs, refused};
use super::files;
use super::output::{self, JsonArgs, OutputArgs};
use super::submission::SubmissionArgs;
use super::termination::CliError;
use crate::api::MemberBody;
use crate::identity::SignerFolder;

/// Manage the stake of an account.
#[derive(Subcommand, Clone, Debug)]
pub enum StakeCommand {
    /// Move funds from the balance to the stake.
    Reserve(AmountArgs),
    /// Start unbonding stake, and collect stake that has finished unbonding. An amount of 0 only collects.
    Release(AmountArgs),
}

/// An amount of stake.
#[derive(Args, Clone, Debug)]
pub struct AmountArgs {
    /// Amount, in base units.
    pub amount: u64,
    /// Submission options.
    #[command(flatten)]
    pub submission: SubmissionArgs,
}

/// Manage an account's validator.
#[derive(Subcommand, Clone, Debug)]
pub enum ValidatorCommand {
    /// Register the account as owner of a validator.
    Register(RegisterArgs),
    /// Remove the validator from the registry.
    Deregister(SubmissionArgs),
    /// Sign a proof that a node's consensus key belongs to an owner. Requires access to the node's volume.
    ProveKey(ProveKeyArgs),
    /// Queue the validator for the next set.
    Activate(KeyArgs),
    /// Queue the validator for removal from the set.
    Deactivate(SubmissionArgs),
    /// Queue a new consensus key.
    RotateKey(KeyArgs),
    /// Approve new ledger parameters. They take effect at the next cut-off at which more than two thirds of the voting
    /// power has approved them.
    ApproveParameters(ParametersArgs),
    /// Show an owner's validator and stake.
    Show(ShowArgs),
    /// Show the validator set of an epoch.
    Set(SetArgs),
}

/// Arguments of `validator register`.
#[derive(Args, Clone, Debug)]
pub struct RegisterArgs {
    /// Name of the validator's node.
    pub name: String,
    /// Submission options.
    #[command(flatten)]
    pub submission: SubmissionArgs,
}

/// Arguments of `validator prove-key`.
#[derive(Args, Clone, Debug)]
pub struct ProveKeyArgs {
    /// Data directory of the node, which contains `signer/`.
    #[arg(long, value_name = "DIR")]
    pub data_dir: PathBuf,
    /// ID of the node's volume.
    #[arg(long, value_name = "ID")]
    pub volume_id: String,
    /// Address of the owner, 64 hex digits.
    #[arg(long, value_name = "ADDRESS")]
    pub owner: String,
    /// The node to query for a recent header. The proof is valid for 100 blocks.
    #[command(flatten)]
    pub node: NodeArgs,
    /// Output options.
    #[command(flatten)]
    pub output: JsonArgs,
}

/// A key proof and how to submit it.
#[derive(Args, Clone, Debug)]
pub struct KeyArgs {
    /// Key proof file, as printed by `validator prove-key`.
    #[arg(long, value_name = "FILE")]
    pub proof: PathBuf,
    /// Submission options.
    #[command(flatten)]
    pub submission: SubmissionArgs,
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

/// Arguments of `validator show`.
#[derive(Args, Clone, Debug)]
pub struct ShowArgs {
    /// Address of the owner, 64 hex digits.
    pub owner: String,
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

/// Arguments of `validator set`.
#[derive(Args, Clone, Debug)]
pub struct SetArgs {
    /// Epoch to show. Defaults to the most recently computed set.
    #[arg(long)]
    pub epoch: Option<u64>,
    /// The node to query.
    #[command(flatten)]
    pub node: NodeArgs,
    /// Output options.
    #[command(flatten)]
    pub output: OutputArgs,
}

/// What `prove-key` prints and `activate` and `rotate-key` read.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ProofFile {
    public_key: String,
    height: u64,
    block: String,
    signature: String,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ShownValidator {
    registered: bool,
    node_name: String,
    status: String,
    consensus_key: String,
    granted_power: String,
    queued_at: u64,
    reserved_stake: String,
    /// Epoch and amount.
    unbonding: Vec<(u64, String)>,
    /// Since the last cut-off.
    turns_led: u64,
    turns_missed: u64,
    height: u64,
}

#[derive(Serialize)]
struct ShownSet {
    epoch: u64,
    cutoff: u64,
    hash: String,
    members: Vec<MemberBody>,
}

impl StakeCommand {
    /// Runs the command.
    pub async fn run(self) -> Result<(), CliError> {
        match self {
            Self::Reserve(AmountArgs { amount, submission }) => {
                submit(submission, Operation::ReserveStake { amount }).await
            }
            Self::Release(AmountArgs { amount, submission }) => {
                submit(submission, Operation::ReleaseStake { amount }).await
            }
        }
    }
}

async fn submit(submission: SubmissionArgs, operation: Operation) -> Result<(), CliError> {
    submission.submit(|terms, key| terms.sign(&operation, key)).await
}

impl ValidatorCommand {
    /// Runs the command.
    pub async fn run(self) -> Result<(), CliError> {
        match self {
            Self::Register(RegisterArgs { name, submission }) => {
                submit(submission, Operation::RegisterValidator { name }).await
            }
            Self::Deregister(submission) => submit(submission, Operation::DeregisterValidator).await,
            Self::Deactivate(submission) => submit(submission, Operation::DeactivateValidator).await,
            Self::Activate(KeyArgs { proof, submission }) => {
                submit(submission, Operation::ActivateValidator(read_proof(&proof)?)).await
            }
            Self::RotateKey(KeyArgs { proof, submission }) => {
                submit(submission, Operation::RotateConsensusKey(read_proof(&proof)?)).await
            }
            Self::ApproveParameters(ParametersArgs { file, submission }) => {
                let present = client::chain(&mut submission.node.connect().await?).await?.parameters;
                let parameters = wanted_parameters(&file, present)?;
                submit(submission, Operation::UpdateParameters(parameters)).await
            }
            Self::ProveKey(arguments) => arguments.run().await,
            Self::Show(arguments) => arguments.run().await,
            Self::Set(arguments) => arguments.run().await,
        }
    }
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

fn read_proof(path: &Path) -> Result<KeyProof, CliError> {
    let ProofFile { public_key, height, block, signature } = files::read_json(path, "a key proof of `prove-key`")?;
    let read = || {
        Some(KeyProof {
            public_key: decode_hex(&public_key)?,
            height,
            block: Digest(decode_hex(&block)?),
            signature: Signature(decode_hex(&signature)?),
        })
    };
    read().ok_or_else(|| CliError::Failed(format!("{} is not a key proof of `prove-key`", path.display())))
}

impl ProveKeyArgs {
    async fn run(self) -> Result<(), CliError> {
        let owner = parse_address(&self.owner)?;
        let chain = client::chain(&mut self.node.connect().await?).await?;
        let block = chain.finalized_hash.try_into().map(Digest);
        let block = block.map_err(|_| CliError::Failed("the node returned an invalid block hash".to_owned()))?;
        let folder = SignerFolder::open(&self.data_dir, &self.volume_id).map_err(CliError::stopped)?;
        let key = folder.consensus_key().map_err(CliError::stopped)?;
        let proof = ProofFile {
            public_key: hex::encode(key.public_key()),
            height: chain.finalized_height,
            block: block.to_string(),
            signature: hex::encode(key.sign(&KeyProof::message(owner, chain.finalized_height, block)).to_bytes()),
        };
        output::json(&proof)
    }
}

impl ShowArgs {
    async fn run(self) -> Result<(), CliError> {
        let owner = parse_address(&self.owner)?.0.to_vec();
        let request = v1::GetValidatorRequest { owner, height: self.height };
        let found = self.node.connect().await?.get_validator(request).await.map_err(refused)?.into_inner();
        let shown = ShownValidator {
            registered: found.registered,
            node_name: found.node_name,
            status: found.status,
            consensus_key: hex::encode(found.consensus_key),
            granted_power: found.granted_power.to_string(),
            queued_at: found.queued_at,
            reserved_stake: found.reserved_stake.to_string(),
            unbonding: found.unbonding.into_iter().map(|part| (part.epoch, part.amount.to_string())).collect(),
            turns_led: found.turns_led,
            turns_missed: found.turns_missed,
            height: found.height,
        };
        self.output.print(&shown, |shown| {
            let validator = if shown.registered {
                format!("validator {} {}  key {}", shown.node_name, shown.status, shown.consensus_key)
            } else {
                "no validator".to_owned()
            };
            let unbonding: Vec<String> =
                shown.unbonding.iter().map(|(epoch, amount)| format!("{amount} until epoch {epoch}")).collect();
            format!(
                "{validator}\nstake {}  unbonding [{}]  granted power {}  turns led {} missed {}  (height {})",
                shown.reserved_stake,
                unbonding.join(", "),
                shown.granted_power,
                shown.turns_led,
                shown.turns_missed,
                shown.height
            )
        })
    }
}

impl SetArgs {
    async fn run(self) -> Result<(), CliError> {
        let request = v1::GetValidatorSetRequest { epoch: self.epoch };
        let set = self.node.connect().await?.get_validator_set(request).await.map_err(refused)?.into_inner();
        let shown = ShownSet {
            epoch: set.epoch,
            cutoff: set.cutoff,
            hash: hex::encode(set.hash),
            members: set.members.into_iter().map(MemberBody::from).collect(),
        };
        self.output.print(&shown, |set| {
            let rows = set.members.iter().zip(0..).map(|(member, index)| {
                let MemberBody { owner, node_name, power, reputation, turns_led, turns_missed, .. } = member;
                format!("\n{index:>5}  {power:>12}  {reputation:>5}/1024  {turns_led:>6}  {turns_missed:>6}  {node_name:<20}  {owner}")
            });
            let head = format!(
                "epoch {}  cut-off {}  hash {}\nINDEX         POWER  REPUTATION     LED  MISSED  NODE                  OWNER",
                set.epoch, set.cutoff, set.hash
            );
            std::iter::once(head).chain(rows).collect()
        })
    }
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
