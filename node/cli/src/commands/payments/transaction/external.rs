//! `tx prepare`, `tx show` and `tx attach`: transactions whose key is in an HSM, a KMS or an offline machine.
//!
//! A prepared file holds exactly the bytes to sign, so any Ed25519 signer can use it, and its author cannot add a
//! description that the signature does not cover.

use std::path::{Path, PathBuf};

use bizra_node::description::Description;
use bizra_node::util::folder;
use bizra_transaction::{Address, AnyTransaction, TransactionId, UnsignedTransaction, WrongSignature};
use clap::Args;
use serde_json::json;

use super::signed_file::{print_signed, read_signed};
use super::transfer::TransferArgs;
use crate::connection::{NodeArgs, OptionalNodeArgs};
use crate::files;
use crate::output::summary::Summary;
use crate::output::{OutputArgs, description};
use crate::signing::preparation::Preparation;
use crate::signing::review::{self, ReviewArgs};
use crate::signing::terms::TermsArgs;
use crate::signing::{account, owner_key, signature_file};
use crate::termination::CliError;

/// Arguments of `tx prepare`.
#[derive(Args, Clone, Debug)]
pub struct PrepareArgs {
    /// Address of the sender.
    #[arg(long, value_name = "ACCOUNT")]
    pub from: String,
    /// Public key that will sign the prepared file. Repeat it for every signer. Needed if an account has spare keys.
    #[arg(long, value_name = "PUBLIC_KEY", value_parser = account::address)]
    pub signer: Vec<Address>,
    /// The transfer.
    #[command(flatten)]
    pub transfer: TransferArgs,
    /// Output file for the bytes to sign. An existing file is not overwritten.
    #[arg(long, value_name = "FILE")]
    pub out: PathBuf,
    /// The fee, nonce, expiry and sponsor.
    #[command(flatten)]
    pub terms: TermsArgs,
    /// The node to query.
    #[command(flatten)]
    pub node: NodeArgs,
    /// Output options.
    #[command(flatten)]
    pub output: OutputArgs,
}

/// Arguments of `tx show`.
#[derive(Args, Clone, Debug)]
pub struct ShowArgs {
    /// A prepared or signed transaction.
    pub file: PathBuf,
    /// The node to query.
    #[command(flatten)]
    pub node: OptionalNodeArgs,
    /// Output options.
    #[command(flatten)]
    pub output: OutputArgs,
}

/// Arguments of `tx attach`.
#[derive(Args, Clone, Debug)]
pub struct AttachArgs {
    /// The prepared transaction.
    pub file: PathBuf,
    /// File with the Ed25519 signature of that file: 64 bytes, or the same in hex or Base64. May be repeated.
    #[arg(long, value_name = "FILE", required_unless_present = "key")]
    pub signature: Vec<PathBuf>,
    /// Sign with this key file. May be repeated, and combined with --signature.
    #[arg(long, value_name = "FILE")]
    pub key: Vec<PathBuf>,
    /// The review before signing.
    #[command(flatten)]
    pub review: ReviewArgs,
    /// Output options.
    #[command(flatten)]
    pub output: OutputArgs,
}

impl PrepareArgs {
    pub(super) async fn run(self) -> Result<(), CliError> {
        let account = account::address(&self.from)?;
        let content = self.transfer.content(account, self.transfer.units(Some(&self.node.node)).await?)?;
        Preparation { account, content, capacity: None, terms: &self.terms, signers: &self.signer }
            .write(&self.node.connect().await?, &self.out, self.output)
            .await
    }
}

fn read_prepared(path: &Path) -> Result<Option<UnsignedTransaction>, CliError> {
    let damaged = |error| {
        CliError::Failed(format!("{} is damaged ({error}); copy it as a binary file", folder::absolute(path).display()))
    };
    UnsignedTransaction::from_message(&files::read_bytes(path)?).map_err(damaged)
}

fn require_prepared(path: &Path) -> Result<UnsignedTransaction, CliError> {
    read_prepared(path)?.ok_or_else(|| {
        CliError::Failed(format!("{} is not a file of `tx prepare` or `--prepare`", folder::absolute(path).display()))
    })
}

fn sign_with(unsigned: &UnsignedTransaction, path: &Path) -> Result<[u8; 64], CliError> {
    let key = owner_key::read(path)?;
    if !unsigned.signers().contains(&owner_key::address(&key)) {
        let remedy = "use a key that `tx show` lists, or prepare it again with --signer";
        return Err(CliError::Failed(format!(
            "{} is not a signer of this transaction; {remedy}",
            folder::absolute(path).display()
        )));
    }
    Ok(key.sign(unsigned.message()).to_bytes())
}

/// Prints one co-signer's signature of a prepared file.
pub(super) async fn print_signature(
    file: &Path,
    keys: &[PathBuf],
    review: &ReviewArgs,
    output: OutputArgs,
) -> Result<(), CliError> {
    let [key] = keys else {
        return Err(CliError::failed("a signature has one key; run the command once for each --key"));
    };
    let unsigned = require_prepared(file)?;
    review.confirm(&unsigned, &[]).await?;
    let signature = hex::encode(sign_with(&unsigned, key)?);
    output.print(&json!({"signature": signature}), |_| signature)
}

impl ShowArgs {
    pub(super) async fn run(self) -> Result<(), CliError> {
        if let Some(prepared) = read_prepared(&self.file)? {
            let transaction = prepared.decode().map_err(CliError::failed)?;
            let client = self.node.connect_for(&transaction).await?;
            return review::show_prepared(&transaction, None, client.as_ref(), self.output).await;
        }

        let signed = read_signed(&self.file)?;
        let transaction = AnyTransaction::decode_any(&signed).map_err(CliError::failed)?;
        let client = self.node.connect_for(&transaction).await?;
        let assets = description::known_assets(client.as_ref(), &transaction.action).await;
        let summary = Summary::for_signer(&Description::of(&transaction, &assets));
        let id = ("id", json!(TransactionId::of(&signed).to_string()));
        description::print(&summary, &transaction, &assets, vec![id], self.output)
    }
}

impl AttachArgs {
    pub(super) async fn run(self) -> Result<(), CliError> {
        let unsigned = require_prepared(&self.file)?;
        if !self.key.is_empty() {
            self.review.confirm(&unsigned, &[]).await?;
        }

        let read = self.signature.iter().map(|file| signature_file::read(file));
        let signatures: Vec<_> =
            read.chain(self.key.iter().map(|key| sign_with(&unsigned, key))).collect::<Result<_, _>>()?;
        let signed = unsigned.attach_all(&signatures).map_err(|error @ WrongSignature(signer)| {
            if signatures.len() >= unsigned.signers().len() {
                return CliError::failed(error);
            }
            CliError::Failed(format!("the signature of {} is missing; add it with --signature", signer.to_bech32m()))
        })?;
        print_signed(&signed, self.output)
    }
}
