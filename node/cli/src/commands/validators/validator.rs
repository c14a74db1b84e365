//! `validator` and `stake`: submit a validator owner's transactions and query their results.

use std::path::{Path, PathBuf};

use bizra_ledger::ALLOWANCE_MAX;
use bizra_node::api::{CapacityBody, MemberBody, PolicyBody, PowerLimitBody};
use bizra_node::configuration::LoadedGenesis;
use bizra_node::identity::SignerDirectory;
use bizra_node::util::folder;
use bizra_proto::ceremony::decode_hex;
use bizra_proto::v1;
use bizra_simplex::types::{Digest, Signature};
use bizra_transaction::{AnyAction, KeyProof, Operation};
use clap::{Args, Subcommand};
use serde::{Deserialize, Serialize};

use super::authorize::AuthorizeArgs;
use super::voting::{ApproveArgs, ParametersArgs, PolicyArgs};
use crate::connection::NodeArgs;
use crate::files;
use crate::output::{self, JsonArgs, OutputArgs, terminal};
use crate::signing::account::{self, AccountArgs};
use crate::signing::submission::SubmissionArgs;
use crate::termination::CliError;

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
    /// Authorize a node to connect to the validators of other clusters while its key is in no validator set. Prints the
    /// value for `peering.authorization` in its `node.toml`.
    AuthorizeNode(AuthorizeArgs),
    /// Queue the validator for the next set.
    Activate(KeyArgs),
    /// Queue the validator for removal from the set.
    Deactivate(SubmissionArgs),
    /// Queue a new consensus key.
    RotateKey(KeyArgs),
    /// Vote for the most power that an owner's validator may have, on a chain that admits validators by approval. The
    /// limit takes effect at the next cut-off at which more than two thirds of the voting power has approved it.
    Approve(ApproveArgs),
    /// Vote for a policy or a capacity. Omitted settings keep their current values. Each takes effect at the next
    /// cut-off at which more than two thirds of the voting power has approved it.
    ApprovePolicy(PolicyArgs),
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
    #[arg(long, value_name = "DIR", value_parser = crate::files::absolute_path())]
    pub data_dir: PathBuf,
    /// ID of the node's volume.
    #[arg(long, value_name = "ID")]
    pub volume_id: String,
    /// Address of the owner.
    #[arg(long, value_name = "ACCOUNT")]
    pub owner: String,
    /// Sign the hash of this genesis file instead of a recent header. The proof then needs no node and does not expire.
    #[arg(long, value_name = "FILE")]
    pub genesis: Option<PathBuf>,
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

/// Arguments of `validator show`.
#[derive(Args, Clone, Debug)]
pub struct ShowArgs {
    #[command(flatten)]
    owner: AccountArgs,
    /// Query the state at this height. Defaults to the last finalized height.
    #[arg(long)]
    pub height: Option<u64>,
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
    /// Earliest epoch and amount.
    unbonding: Vec<(u64, String)>,
    /// Since the last scheduled cut-off.
    turns_led: u64,
    turns_missed: u64,
    power_limit: String,
    on_probation: bool,
    probation_failed: bool,
    /// True if it is in the latest validator set. It is unknown for an earlier height.
    is_member: Option<bool>,
    /// Older nodes report none.
    allowance: Option<i64>,
    approvals: Vec<PowerLimitBody>,
    policy_vote: Option<PolicyBody>,
    capacity_vote: Option<CapacityBody>,
    height: u64,
}

impl ShownValidator {
    fn text(&self) -> String {
        let validator = if self.registered {
            format!("validator {} {}  key {}", self.node_name, self.status, self.consensus_key)
        } else {
            "no validator".to_owned()
        };
        let unbonding: Vec<String> = self
            .unbonding
            .iter()
            .map(|(epoch, amount)| format!("{amount} until epoch {epoch} at the earliest"))
            .collect();
        format!(
            "{validator}\nstake {}  unbonding [{}]  granted power {}  turns led {} missed {}  (height {}){}",
            self.reserved_stake,
            unbonding.join(", "),
            self.granted_power,
            self.turns_led,
            self.turns_missed,
            self.height,
            self.admission_lines()
        )
    }

    /// Describes the owner's approval, probation and pending votes. Each line starts with a line break.
    fn admission_lines(&self) -> String {
        let approval = |vote: &PowerLimitBody| {
            format!("\nvotes for power limit {} of {}", vote.power_max, terminal::address(&vote.owner))
        };
        let policy =
            |vote: &PolicyBody| format!("\nvotes for admission {}, minimum fee {}", vote.admission, vote.minimum_fee);
        let capacity = |CapacityBody { entry_price, entries_max, asset_creators }: &CapacityBody| {
            format!("\nvotes for entry price {entry_price}, {entries_max} entries, asset creators {asset_creators}")
        };
        let used_allowance = self.allowance.filter(|allowance| *allowance < ALLOWANCE_MAX);
        let standing = [
            (self.registered && self.is_member == Some(false))
                .then(|| format!("\nnot in the validator set; its power limit is {}", self.power_limit)),
            (self.power_limit != "0").then(|| format!("\napproved for power {}", self.power_limit)),
            self.on_probation.then(|| "\non probation until it leads a finalized block".to_owned()),
            self.probation_failed.then(|| "\nfailed its probation; start its node, then activate it again".to_owned()),
            used_allowance.map(|allowance| format!("\nallowance {allowance} of {ALLOWANCE_MAX} is left")),
            self.policy_vote.as_ref().map(policy),
            self.capacity_vote.as_ref().map(capacity),
        ];
        standing.into_iter().flatten().chain(self.approvals.iter().map(approval)).collect()
    }
}

#[derive(Serialize)]
struct ShownSet {
    epoch: u64,
    cutoff: u64,
    hash: String,
    members: Vec<MemberBody>,
}

impl ShownSet {
    fn text(&self) -> String {
        let rows = self.members.iter().zip(0..).map(|(member, index)| {
            let MemberBody { owner, node_name, power, reputation, turns_led, turns_missed, .. } = member;
            let owner = terminal::address(owner);
            format!(
                "\n{index:>5}  {power:>12}  {reputation:>5}/1024  {turns_led:>6}  {turns_missed:>6}  {node_name:<20}  {owner}"
            )
        });
        let head = format!(
            "epoch {}  cut-off {}  hash {}\nINDEX         POWER  REPUTATION     LED  MISSED  NODE                  OWNER",
            self.epoch, self.cutoff, self.hash
        );
        std::iter::once(head).chain(rows).collect()
    }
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
    submission.submit(&AnyAction::Operation(Box::new(operation))).await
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
            Self::Approve(arguments) => arguments.run().await,
            Self::ApprovePolicy(arguments) => arguments.run().await,
            Self::ApproveParameters(arguments) => arguments.run().await,
            Self::ProveKey(arguments) => arguments.run().await,
            Self::AuthorizeNode(arguments) => arguments.run(),
            Self::Show(arguments) => arguments.run().await,
            Self::Set(arguments) => arguments.run().await,
        }
    }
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
    read().ok_or_else(|| {
        CliError::Failed(format!("{} is not a key proof of `prove-key`", folder::absolute(path).display()))
    })
}

impl ProveKeyArgs {
    async fn run(self) -> Result<(), CliError> {
        let owner = account::address(&self.owner)?;
        let (height, block) = if let Some(file) = &self.genesis {
            (0, LoadedGenesis::load(file).map_err(CliError::failed)?.hash)
        } else {
            let chain = self.node.connect().await?.chain().await?;
            let block = chain.finalized_hash.try_into().map(Digest);
            let invalid = |_| CliError::Failed("the node returned an invalid block hash".to_owned());
            (chain.finalized_height, block.map_err(invalid)?)
        };

        let folder = SignerDirectory::open(&self.data_dir, &self.volume_id).map_err(CliError::stopped)?;
        let key = folder.consensus_key().map_err(CliError::stopped)?;
        let proof = ProofFile {
            public_key: hex::encode(key.public_key()),
            height,
            block: block.to_string(),
            signature: hex::encode(key.sign(&KeyProof::message(owner, height, block)).to_bytes()),
        };
        output::json(&proof)
    }
}

impl ShowArgs {
    async fn run(self) -> Result<(), CliError> {
        let owner = self.owner.address()?;
        let client = self.node.connect().await?;
        let found = client.validator(owner, self.height).await?;

        let mut is_member = None;
        if self.height.is_none() {
            let set = client.ledger().get_validator_set(v1::GetValidatorSetRequest::default()).await?.into_inner();
            is_member = Some(set.members.iter().any(|member| member.owner == owner.0));
        }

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
            power_limit: found.power_limit.to_string(),
            on_probation: found.on_probation,
            probation_failed: found.probation_failed,
            is_member,
            allowance: found.allowance,
            approvals: found.approvals.into_iter().map(PowerLimitBody::from).collect(),
            policy_vote: found.policy_vote.map(PolicyBody::from),
            capacity_vote: found.capacity_vote.map(CapacityBody::from),
            height: found.height,
        };
        self.output.print(&shown, ShownValidator::text)
    }
}

impl SetArgs {
    async fn run(self) -> Result<(), CliError> {
        let request = v1::GetValidatorSetRequest { epoch: self.epoch };
        let set = self.node.connect().await?.ledger().get_validator_set(request).await?.into_inner();
        let shown = ShownSet {
            epoch: set.epoch,
            cutoff: set.cutoff,
            hash: hex::encode(set.hash),
            members: set.members.into_iter().map(MemberBody::from).collect(),
        };
        self.output.print(&shown, ShownSet::text)
    }
}
