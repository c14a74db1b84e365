//! `tx`: transfers and their receipts. The subcommands for external signers are in [`external`], and those
//! for stored IDs are in [`status`], [`list`], [`cancel`] and [`accept`].

pub mod accept;
pub mod cancel;
pub mod external;
pub mod list;
mod signed_file;
pub mod status;
pub mod transfer;

use std::path::PathBuf;
use std::time::Duration;

use bizra_client::{SignerError, SigningContext, SigningRules};
use bizra_node::configuration::LoadedGenesis;
use bizra_proto::policy::DEFAULT_MINIMUM_FEE;
use bizra_simplex::{Protocol, Version};
use bizra_transaction::{ChainId, Terms, UnsignedTransaction};
use clap::{Args, Subcommand};

use crate::arguments::{WAIT_SECONDS, transaction_id};
use crate::connection::NodeArgs;
use crate::output::receipt::Receipt;
use crate::output::{OutputArgs, status_line};
use crate::signing::content::Content;
use crate::signing::keyring::SigningArgs;
use crate::signing::review::ReviewArgs;
use crate::signing::signed::Signed;
use crate::signing::submission::SubmissionArgs;
use crate::termination::CliError;
use accept::AcceptArgs;
use cancel::CancelArgs;
use external::{AttachArgs, PrepareArgs, ShowArgs, print_signature};
use list::ListArgs;
use signed_file::{print_signed, read_signed};
use status::StatusArgs;
use transfer::TransferArgs;

/// Send, sign or show a transaction.
#[derive(Args, Clone, Debug)]
pub struct TransactionCommand {
    /// The subcommand.
    #[command(subcommand)]
    pub action: TransactionAction,
}

/// Subcommands of `tx`.
#[derive(Subcommand, Clone, Debug)]
pub enum TransactionAction {
    /// Sign a payment or a file of actions, and submit it.
    Send(SendArgs),
    /// Sign a transaction offline and print it in the form that `POST /v1/transactions` accepts, or print a co-signer's
    /// signature of a prepared file.
    Sign(SignArgs),
    /// Write the bytes to sign for co-signers, or for a key in an HSM, a KMS or an offline machine.
    Prepare(PrepareArgs),
    /// Show what a prepared or signed transaction does.
    Show(ShowArgs),
    /// Check the signatures of a prepared transaction, and print the signed transaction as `tx sign` does.
    Attach(AttachArgs),
    /// Submit a signed transaction and wait for its receipt. Repeating this command never pays twice.
    Submit(SubmitArgs),
    /// Show the outcome of a finalized transaction, and describe it on standard error.
    Get(GetArgs),
    /// Show what the store knows about an ID, without a node.
    Status(StatusArgs),
    /// List the open payments in the store, without a node.
    List(ListArgs),
    /// Stop the transaction with an ID, or a set of open ones, unless they were applied. Their IDs can never be used
    /// afterward.
    Cancel(CancelArgs),
    /// Accept that the store does not know some of the account's used nonces, and make the store exclusive.
    AcceptNonces(AcceptArgs),
}

/// Arguments of `tx sign`.
#[derive(Args, Clone, Debug)]
pub struct SignArgs {
    /// A prepared transaction. Only its signature is printed, for `tx attach`.
    #[arg(group = "content")]
    #[arg(conflicts_with_all = ["amount", "asset", "memo", "chain_id", "nonce", "expiry_height", "fee", "from", "genesis"])]
    pub file: Option<PathBuf>,
    /// The transfer.
    #[command(flatten)]
    pub transfer: TransferArgs,
    /// Chain ID, in place of --genesis. Every chain with this ID accepts the transaction.
    #[arg(long, value_name = "NAME", hide = true)]
    pub chain_id: Option<String>,
    /// Genesis file of the chain. From protocol version 5, no other chain accepts the transaction.
    #[arg(long, value_name = "FILE", conflicts_with = "chain_id", required_unless_present_any = ["file", "chain_id"])]
    pub genesis: Option<PathBuf>,
    /// Nonce of the transaction. Use `nextNonce` of the sender's account.
    #[arg(long, required_unless_present = "file")]
    pub nonce: Option<u64>,
    /// Last height at which the transaction may be executed. If the genesis is older than protocol version 5, a plain
    /// payment allows at most 100,000 above the current height.
    #[arg(long, value_name = "HEIGHT", required_unless_present = "file")]
    pub expiry_height: Option<u64>,
    /// The highest fee to pay, in base units. Before protocol version 8, all of it is paid.
    #[arg(long, default_value_t = DEFAULT_MINIMUM_FEE)]
    pub fee: u64,
    /// The sender and its keys.
    #[command(flatten)]
    pub signing: SigningArgs,
    /// The review before signing.
    #[command(flatten)]
    pub review: ReviewArgs,
    /// Output options.
    #[command(flatten)]
    pub output: OutputArgs,
}

/// Arguments of `tx send`.
#[derive(Args, Clone, Debug)]
pub struct SendArgs {
    /// The transfer.
    #[command(flatten)]
    pub transfer: TransferArgs,
    /// Submission options.
    #[command(flatten)]
    pub submission: SubmissionArgs,
}

/// Arguments of `tx submit`.
#[derive(Args, Clone, Debug)]
pub struct SubmitArgs {
    /// The signed transaction, as printed by `tx sign` or `tx attach`.
    pub file: PathBuf,
    /// Wait up to this many seconds for the transaction to be finalized.
    #[arg(long, value_name = "SECONDS", num_args = 0..=1, default_value = WAIT_SECONDS, default_missing_value = WAIT_SECONDS)]
    pub wait: u64,
    /// The node to submit to.
    #[command(flatten)]
    pub node: NodeArgs,
    /// Output options.
    #[command(flatten)]
    pub output: OutputArgs,
}

/// Arguments of `tx get`.
#[derive(Args, Clone, Debug)]
pub struct GetArgs {
    /// Transaction ID, 64 hex digits.
    pub id: String,
    /// Wait up to this many seconds for the transaction to be finalized.
    #[arg(long, value_name = "SECONDS", num_args = 0..=1, default_missing_value = WAIT_SECONDS)]
    pub wait: Option<u64>,
    /// The node to query.
    #[command(flatten)]
    pub node: NodeArgs,
    /// Output options.
    #[command(flatten)]
    pub output: OutputArgs,
}

impl TransactionCommand {
    /// Runs the command.
    pub async fn run(self) -> Result<(), CliError> {
        match self.action {
            TransactionAction::Send(SendArgs { transfer, submission }) => transfer.submit(submission).await,
            TransactionAction::Sign(arguments) => arguments.run().await,
            TransactionAction::Prepare(arguments) => arguments.run().await,
            TransactionAction::Show(arguments) => arguments.run().await,
            TransactionAction::Attach(arguments) => arguments.run().await,
            TransactionAction::Submit(arguments) => arguments.run().await,
            TransactionAction::Status(arguments) => arguments.run().await,
            TransactionAction::List(arguments) => arguments.run().await,
            TransactionAction::Cancel(arguments) => arguments.run().await,
            TransactionAction::AcceptNonces(arguments) => arguments.run().await,
            TransactionAction::Get(arguments) => arguments.run().await,
        }
    }
}

impl SignArgs {
    async fn run(self) -> Result<(), CliError> {
        let Some((nonce, expiry_height)) = self.nonce.zip(self.expiry_height) else {
            return print_signature(&self.file.unwrap_or_default(), &self.signing.key, &self.review, self.output).await;
        };

        let genesis = self.genesis.as_deref().map(LoadedGenesis::load).transpose().map_err(CliError::failed)?;
        let name =
            genesis.as_ref().map_or(self.chain_id.as_deref().unwrap_or_default(), |loaded| &loaded.genesis.chain_id);
        let chain = ChainId::new(name).ok_or_else(|| CliError::Failed(format!("{name:?} is not a valid chain ID")))?;
        let terms = Terms { chain, nonce, fee: self.fee, expiry_height };

        let keys = self.signing.open(None)?;
        let units = self.transfer.units(self.review.node.node.as_deref()).await?;
        let Content { action, entered } = self.transfer.content(keys.sender, units)?;
        let prepare =
            |genesis_hash| SigningContext { terms, genesis_hash }.prepare(keys.sender, &keys.signers(), &action);
        let unsigned = match (&genesis, prepare(None)) {
            (Some(loaded), Ok(format_1)) if !self.has_format_2(loaded, &format_1).await? => Ok(format_1),
            (Some(loaded), _) => prepare(Some(loaded.hash)),
            (None, format_1) => format_1,
        };
        let unsigned = unsigned.map_err(|error| match error {
            SignerError::NoGenesisHash => CliError::Failed(format!("{error}; use --genesis instead of --chain-id")),
            _ => CliError::failed(error),
        })?;

        self.review.confirm(&unsigned, &entered).await?;
        print_signed(&keys.sign(&unsigned)?, self.output)
    }

    /// True if the chain is known to accept format 2. Only a node can tell whether an older chain has upgraded.
    async fn has_format_2(&self, loaded: &LoadedGenesis, unsigned: &UnsignedTransaction) -> Result<bool, CliError> {
        let first = Protocol::known(Version(loaded.genesis.parameters.protocol_version));
        if first.is_none_or(|protocol| protocol.rules().has_format_2()) {
            return Ok(true);
        }

        let transaction = unsigned.decode().map_err(CliError::failed)?;
        let Some(client) = self.review.node.connect_for(&transaction).await? else { return Ok(false) };
        Ok(SigningRules::of(&client.chain().await?).has_format_2())
    }
}

impl SubmitArgs {
    async fn run(self) -> Result<(), CliError> {
        let signed = Signed { bytes: read_signed(&self.file)?, resend: "submit the same file".to_owned() };
        let client = self.node.connect().await?;
        match signed.submit(&client, Some(Duration::from_secs(self.wait)), self.output).await? {
            Some(receipt) => Receipt::submitted(receipt, &client, self.output).await.print(self.output),
            None => Ok(()),
        }
    }
}

impl GetArgs {
    async fn run(self) -> Result<(), CliError> {
        let id = transaction_id(&self.id)?;
        let wait = Duration::from_secs(self.wait.unwrap_or(0));
        let client = self.node.connect().await?;
        let receipt = status_line::during("waiting for finality", client.receipt(id, wait)).await?;
        Receipt::described(receipt, &client, self.output).await.print(self.output)
    }
}
