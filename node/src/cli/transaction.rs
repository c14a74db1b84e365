//! `tx`: transfers and their receipts. The subcommands for external signers are in [`super::external`].

use std::path::{Path, PathBuf};
use std::time::Duration;

use bizra_client::Outcome;
use bizra_transaction::{AnyAction, ChainId, Terms, TransactionId, UnsignedTransaction};
use bytes::Bytes;
use clap::{Args, Subcommand};
use serde::{Deserialize, Serialize};

use super::client::NodeArgs;
use super::external::{AttachArgs, PrepareArgs, ShowArgs};
use super::output::OutputArgs;
use super::receipt::Receipt;
use super::submission::{Signed, SubmissionArgs};
use super::termination::CliError;
use super::{address, files, owner_key};
use crate::hexadecimal;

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
    /// Sign a transfer and submit it.
    Send(SendArgs),
    /// Sign a transfer offline and print it in the form that `POST /v1/transactions` accepts.
    Sign(SignArgs),
    /// Write the bytes to sign for a transfer whose key is in an HSM, a KMS or an offline machine.
    Prepare(PrepareArgs),
    /// Show what a prepared or signed transaction does, without a node.
    Show(ShowArgs),
    /// Check a signature of a prepared transaction, and print the signed transaction as `tx sign` does.
    Attach(AttachArgs),
    /// Submit a signed transaction and wait for its receipt. Repeating this command never pays twice.
    Submit(SubmitArgs),
    /// Show a finalized transaction.
    Get(GetArgs),
}

/// The transfer.
#[derive(Args, Clone, Debug)]
pub struct TransferArgs {
    /// Address of the recipient: `bizra1…`, or 64 hex digits.
    #[arg(long, value_name = "ADDRESS")]
    pub to: String,
    /// Amount, in base units.
    #[arg(long)]
    pub amount: u64,
    /// Text attached to the transfer, at most 512 bytes.
    #[arg(long, default_value = "")]
    pub memo: String,
}

/// Arguments of `tx sign`.
#[derive(Args, Clone, Debug)]
pub struct SignArgs {
    /// The transfer.
    #[command(flatten)]
    pub transfer: TransferArgs,
    /// Chain ID, as returned in `chainId` by `/v1/chain`.
    #[arg(long, value_name = "NAME")]
    pub chain_id: String,
    /// Nonce of the transaction. Use `nextNonce` of the sender's account.
    #[arg(long)]
    pub nonce: u64,
    /// Last height at which the transaction may be executed, at most 100,000 above the current height.
    #[arg(long, value_name = "HEIGHT")]
    pub expiry_height: u64,
    /// Fee, in base units.
    #[arg(long, default_value_t = 0)]
    pub fee: u64,
    /// Key file of the sender.
    #[arg(long, value_name = "FILE", default_value = "owner.key")]
    pub key: PathBuf,
    /// Output options.
    #[command(flatten)]
    pub output: OutputArgs,
}

/// The body of `POST /v1/transactions`.
#[derive(Serialize, Deserialize)]
struct SignedBody {
    transaction: String,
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
    #[arg(long, value_name = "SECONDS", num_args = 0..=1, default_value = super::WAIT_SECONDS, default_missing_value = super::WAIT_SECONDS)]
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
    #[arg(long, value_name = "SECONDS", num_args = 0..=1, default_missing_value = super::WAIT_SECONDS)]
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
            TransactionAction::Send(arguments) => arguments.run().await,
            TransactionAction::Sign(arguments) => arguments.run().await,
            TransactionAction::Prepare(arguments) => arguments.run().await,
            TransactionAction::Show(arguments) => arguments.run(),
            TransactionAction::Attach(arguments) => arguments.run(),
            TransactionAction::Submit(arguments) => arguments.run().await,
            TransactionAction::Get(arguments) => arguments.run().await,
        }
    }
}

impl TransferArgs {
    pub(super) fn action(&self) -> Result<AnyAction<'_>, CliError> {
        Ok(AnyAction::Transfer {
            recipient: address::parse(&self.to)?,
            amount: self.amount,
            memo: self.memo.as_bytes(),
        })
    }
}

impl SendArgs {
    async fn run(self) -> Result<(), CliError> {
        let Self { transfer, submission } = self;
        let action = transfer.action()?;
        submission
            .submit_after(&action, async |client| address::warn_about_recipient(&transfer.to, Some(client)).await)
            .await
    }
}

impl SignArgs {
    async fn run(self) -> Result<(), CliError> {
        let Self { nonce, fee, expiry_height, .. } = self;
        let chain = ChainId::new(&self.chain_id)
            .ok_or_else(|| CliError::Failed(format!("{:?} is not a valid chain ID", self.chain_id)))?;
        let (key, terms) = (owner_key::read(&self.key)?, Terms { chain, nonce, fee, expiry_height });
        let unsigned = UnsignedTransaction::new(owner_key::address(&key), &terms, &self.transfer.action()?);
        address::warn_about_recipient(&self.transfer.to, None).await;
        print_signed(&unsigned.map_err(CliError::failed)?.sign(&key).map_err(CliError::failed)?, self.output)
    }
}

impl SubmitArgs {
    async fn run(self) -> Result<(), CliError> {
        let signed = Signed::new(read_signed(&self.file)?, "submit the same file".to_owned());
        let client = self.node.connect().await?;
        let outcome = match signed.submit(&client).await? {
            Some(rejection) => Outcome::Rejected(rejection),
            None => signed.outcome(&client, Duration::from_secs(self.wait), self.output).await?,
        };
        match outcome {
            Outcome::Finalized(receipt) => Receipt::from(receipt).print(self.output),
            Outcome::Rejected(rejection) => Err(signed.rejected(&rejection)),
        }
    }
}

impl GetArgs {
    async fn run(self) -> Result<(), CliError> {
        let (id, wait) = (transaction_id(&self.id)?, Duration::from_secs(self.wait.unwrap_or(0)));
        Receipt::from(self.node.connect().await?.receipt(id, wait).await?).print(self.output)
    }
}

/// Prints a signed transaction.
pub(super) fn print_signed(transaction: &[u8], output: OutputArgs) -> Result<(), CliError> {
    output.print(&SignedBody { transaction: hex::encode(transaction) }, |signed| signed.transaction.clone())
}

/// Reads either output format of [`print_signed`].
pub(super) fn read_signed(path: &Path) -> Result<Bytes, CliError> {
    let text = bizra_proto::text::decode(&files::read_bytes(path)?).unwrap_or_default();
    let text = serde_json::from_str(&text).map_or(text, |body: SignedBody| body.transaction);
    hex::decode(hexadecimal::digits(&text)).ok().filter(|bytes| !bytes.is_empty()).map(Bytes::from).ok_or_else(|| {
        CliError::Failed(format!("{} is not a signed transaction of `tx sign` or `tx attach`", path.display()))
    })
}

/// Reads a transaction id.
pub(super) fn transaction_id(text: &str) -> Result<TransactionId, CliError> {
    let id = hexadecimal::parse(text).map(TransactionId);
    id.ok_or_else(|| CliError::Failed(format!("{text:?} is not a transaction id; expected 64 hex digits")))
}
