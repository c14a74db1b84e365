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

/// Send a transaction, or look at one.
#[derive(Args, Clone, Debug)]
pub struct TransactionCommand {
    /// What to do.
    #[command(subcommand)]
    pub action: TransactionAction,
}

/// What to do with transactions.
#[derive(Subcommand, Clone, Debug)]
pub enum TransactionAction {
    /// Sign a transfer and submit it.
    Send(SendArgs),
    /// Sign a transfer and print it, without a node: what `POST /v1/transactions` takes.
    Sign(SignArgs),
    /// Show a finalised transaction.
    Get(GetArgs),
}

/// What is transferred.
#[derive(Args, Clone, Debug)]
pub struct TransferArgs {
    /// Recipient, 64 hex digits.
    #[arg(long, value_name = "ADDRESS")]
    pub to: String,
    /// How much, base units.
    #[arg(long)]
    pub amount: u64,
    /// Text that goes with it, at most 512 bytes.
    #[arg(long, default_value = "")]
    pub memo: String,
}

/// Arguments of `tx sign`.
#[derive(Args, Clone, Debug)]
pub struct SignArgs {
    /// What is transferred.
    #[command(flatten)]
    pub transfer: TransferArgs,
    /// Name of the chain, `chainId` of `/v1/chain`.
    #[arg(long, value_name = "NAME")]
    pub chain_id: String,
    /// `nextNonce` of the sender's account.
    #[arg(long)]
    pub nonce: u64,
    /// The last height at which it may be executed, at most 100,000 above the chain's.
    #[arg(long, value_name = "HEIGHT")]
    pub expiry_height: u64,
    /// Fee, base units.
    #[arg(long, default_value_t = 0)]
    pub fee: u64,
    /// Key file of the sender.
    #[arg(long, value_name = "FILE", default_value = "owner.key")]
    pub key: PathBuf,
    /// How to print.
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
    /// What is transferred.
    #[command(flatten)]
    pub transfer: TransferArgs,
    /// How to submit.
    #[command(flatten)]
    pub submission: SubmissionArgs,
}

/// Arguments of `tx get`.
#[derive(Args, Clone, Debug)]
pub struct GetArgs {
    /// The transaction, 64 hex digits.
    pub id: String,
    /// Wait until it is finalised, up to this many seconds.
    #[arg(long, value_name = "SECONDS", num_args = 0..=1, default_missing_value = super::WAIT_SECONDS)]
    pub wait: Option<u64>,
    /// Where to ask.
    #[command(flatten)]
    pub node: NodeArgs,
    /// How to print.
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
    /// What signs it.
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
            .ok_or_else(|| CliError::Failed(format!("{:?} is no name of a chain", self.chain_id)))?;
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
    id.ok_or_else(|| CliError::Failed(format!("{text:?} is not a transaction id; it has 64 hex digits")))
}
