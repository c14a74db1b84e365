//! `tx prepare`, `tx show` and `tx attach`: transactions whose key is in an HSM, a KMS or an offline machine.
//!
//! A prepared file holds exactly the bytes to sign, so any Ed25519 signer can use it, and `tx show` displays nothing
//! that the signature does not cover.

use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bizra_client::Client;
use bizra_proto::text;
use bizra_transaction::{Address, AnyAction, Terms, UnsignedTransaction};
use clap::Args;
use serde_json::json;

use super::client::NodeArgs;
use super::output::OutputArgs;
use super::termination::CliError;
use super::transaction::{TransferArgs, print_signed, read_signed};
use super::{address, description, files, owner_key};
use crate::hexadecimal;

/// Arguments of `tx prepare`.
#[derive(Args, Clone, Debug)]
pub struct PrepareArgs {
    /// Address of the sender.
    #[arg(long, value_name = "ADDRESS")]
    pub from: String,
    /// The transfer.
    #[command(flatten)]
    pub transfer: TransferArgs,
    /// Output file for the bytes to sign. An existing file is not overwritten.
    #[arg(long, value_name = "FILE")]
    pub out: PathBuf,
    /// Fee, in base units.
    #[arg(long, default_value_t = 0)]
    pub fee: u64,
    /// Nonce of the sender. By default, it is read from the chain.
    #[arg(long)]
    pub nonce: Option<u64>,
    /// Number of blocks until the transaction expires, at most 100,000. A busy chain produces 40 per second.
    #[arg(long, value_name = "COUNT", default_value_t = 90_000, value_parser = clap::value_parser!(u64).range(1..))]
    pub expiry_blocks: u64,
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
    /// Output options.
    #[command(flatten)]
    pub output: OutputArgs,
}

/// Arguments of `tx attach`.
#[derive(Args, Clone, Debug)]
pub struct AttachArgs {
    /// The prepared transaction.
    pub file: PathBuf,
    /// File with the Ed25519 signature of that file: 64 bytes, or the same in hex or Base64.
    #[arg(long, value_name = "FILE", required_unless_present = "key", conflicts_with = "key")]
    pub signature: Option<PathBuf>,
    /// Sign with this key file instead.
    #[arg(long, value_name = "FILE")]
    pub key: Option<PathBuf>,
    /// Output options.
    #[command(flatten)]
    pub output: OutputArgs,
}

impl PrepareArgs {
    pub(super) async fn run(self) -> Result<(), CliError> {
        let (sender, action) = (address::parse(&self.from)?, self.transfer.action()?);
        let client = self.node.connect().await?;
        address::warn_about_recipient(&self.transfer.to, Some(&client)).await;
        let terms = terms(&client, sender, (self.nonce, self.fee, self.expiry_blocks)).await?;
        prepare(sender, &terms, &action, &self.out, self.output)
    }
}

/// Completes the terms of a prepared transaction from the chain.
pub(super) async fn terms(
    client: &Client,
    sender: Address,
    (nonce, fee, expiry_blocks): (Option<u64>, u64, u64),
) -> Result<Terms, CliError> {
    let (chain, account) = (client.chain().await?, client.account(sender).await?);
    let nonce = nonce.unwrap_or(account.next_nonce.max(account.nonce));
    let expiry_height = chain.finalized_height.saturating_add(expiry_blocks);
    Ok(Terms { chain: Client::chain_id(&chain)?, nonce, fee, expiry_height })
}

/// Writes the bytes to sign, and describes them.
pub(super) fn prepare(
    sender: Address,
    terms: &Terms,
    action: &AnyAction<'_>,
    file: &Path,
    output: OutputArgs,
) -> Result<(), CliError> {
    let unsigned = UnsignedTransaction::new(sender, terms, action).map_err(CliError::failed)?;
    files::create(file, unsigned.message())?;
    description::print(&unsigned.decode().map_err(CliError::failed)?, Vec::new(), output)
}

fn read_prepared(path: &Path) -> Result<Option<UnsignedTransaction>, CliError> {
    let damaged =
        |error| CliError::Failed(format!("{} is damaged ({error}); copy it as a binary file", path.display()));
    UnsignedTransaction::from_message(&files::read_bytes(path)?).map_err(damaged)
}

impl ShowArgs {
    pub(super) fn run(self) -> Result<(), CliError> {
        if let Some(unsigned) = read_prepared(&self.file)? {
            return description::print(&unsigned.decode().map_err(CliError::failed)?, Vec::new(), self.output);
        }
        let bytes = read_signed(&self.file)?;
        let transaction = bizra_transaction::AnyTransaction::decode_any(&bytes).map_err(CliError::failed)?;
        let id = ("id", json!(bizra_transaction::TransactionId::of(&bytes).to_string()));
        description::print(&transaction, vec![id], self.output)
    }
}

impl AttachArgs {
    pub(super) fn run(self) -> Result<(), CliError> {
        let unsigned = read_prepared(&self.file)?.ok_or_else(|| {
            CliError::Failed(format!("{} is not a file of `tx prepare` or `--prepare`", self.file.display()))
        })?;
        let signed = match &self.signature {
            Some(file) => unsigned.attach(read_signature(file)?),
            None => unsigned.sign(&owner_key::read(&self.key.unwrap_or_default())?),
        };
        print_signed(&signed.map_err(CliError::failed)?, self.output)
    }
}

/// Reads a signature as OpenSSL, `pkcs11-tool`, a cloud KMS or Vault writes it.
pub(super) fn read_signature(path: &Path) -> Result<[u8; 64], CliError> {
    parse_signature(&files::read_bytes(path)?).ok_or_else(|| {
        CliError::Failed(format!(
            "{} is not an Ed25519 signature: 64 bytes, or the same in hex or Base64",
            path.display()
        ))
    })
}

fn parse_signature(bytes: &[u8]) -> Option<[u8; 64]> {
    bytes.try_into().ok().or_else(|| {
        let text: String = text::decode(bytes).ok()?.split_whitespace().collect();
        // Vault puts `vault:v1:` before the signature.
        let text = text.rsplit(':').next()?;
        hexadecimal::parse(text).or_else(|| BASE64_STANDARD.decode(text).ok()?.try_into().ok())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signature_is_read_in_every_form_that_signers_write() {
        let signature = [0xfb; 64];
        let (hex, base64) = (hex::encode(signature), BASE64_STANDARD.encode(signature));
        let wrapped = format!("{}\r\n{}\r\n", &base64[..76], &base64[76..]);
        for saved in [&signature[..], hex.as_bytes(), wrapped.as_bytes(), format!("vault:v1:{base64}\n").as_bytes()] {
            assert_eq!(parse_signature(saved), Some(signature));
        }
        assert_eq!((parse_signature(&signature[1..]), parse_signature(&hex.as_bytes()[2..])), (None, None));
    }
}
