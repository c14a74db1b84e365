//! `tx send`, `tx sign` and `tx get`: transfers and their receipts.

use std::path::PathBuf;
use std::time::Duration;

use bizra_transaction::{ChainId, DecodeError, Terms, TransactionId, Transfer};
use bytes::Bytes;
use clap::{Args, Subcommand};
use ed25519_zebra::SigningKey;
use serde::Serialize;

use super::account::parse_address;
use super::client::NodeArgs;
use super::output::OutputArgs;
use super::owner_key;
use super::receipt::fetch;
use super::submission::SubmissionArgs;
use super::termination::CliError;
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
    /// Show a finalized transaction.
    Get(GetArgs),
}

/// The transfer.
#[derive(Args, Clone, Debug)]
pub struct TransferArgs {
    /// Address of the recipient, 64 hex digits.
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
#[derive(Serialize)]
struct Signed {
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
            TransactionAction::Sign(arguments) => arguments.run(),
            TransactionAction::Get(arguments) => arguments.run().await,
        }
    }
}

impl TransferArgs {
    /// Returns a function that signs this transfer.
    fn signer(self) -> Result<impl Fn(Terms, &SigningKey) -> Result<Bytes, DecodeError>, CliError> {
        let recipient = parse_address(&self.to)?;
        let Self { amount, memo, .. } = self;
        Ok(move |Terms { chain, nonce, fee, expiry_height }: Terms, key: &SigningKey| {
            Transfer { chain, nonce, fee, expiry_height, recipient, amount, memo: memo.as_bytes() }.sign(key)
        })
    }
}

impl SendArgs {
    async fn run(self) -> Result<(), CliError> {
        self.submission.submit(self.transfer.signer()?).await
    }
}

impl SignArgs {
    fn run(self) -> Result<(), CliError> {
        let Self { nonce, fee, expiry_height, .. } = self;
        let chain = ChainId::new(&self.chain_id)
            .ok_or_else(|| CliError::Failed(format!("{:?} is not a valid chain ID", self.chain_id)))?;
        let key = owner_key::read(&self.key)?;
        let signed = self.transfer.signer()?(Terms { chain, nonce, fee, expiry_height }, &key);
        let transaction = hex::encode(signed.map_err(CliError::failed)?);
        self.output.print(&Signed { transaction }, |signed| signed.transaction.clone())
    }
}

impl GetArgs {
    async fn run(self) -> Result<(), CliError> {
        let id = transaction_id(&self.id)?;
        let mut client = self.node.connect().await?;
        fetch(&mut client, id, Duration::from_secs(self.wait.unwrap_or(0))).await?.print(self.output)
    }
}

/// Reads a transaction id.
pub(super) fn transaction_id(text: &str) -> Result<TransactionId, CliError> {
    let id = hexadecimal::parse(text).map(TransactionId);
    id.ok_or_else(|| CliError::Failed(format!("{text:?} is not a transaction id; expected 64 hex digits")))
}
