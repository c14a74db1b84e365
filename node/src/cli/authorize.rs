//! `validator authorize-node`: lets a node that is in no validator set connect to the validators of other clusters.

use std::path::PathBuf;

use bizra_proto::ceremony::{KeyReport, verify_possession};
use bizra_simplex::types::Signature;
use bizra_transaction::NodeAuthorization;
use clap::{ArgGroup, Args};
use jiff::Timestamp;
use serde_json::json;

use super::external::read_signature;
use super::output::OutputArgs;
use super::termination::CliError;
use super::{address, files, owner_key};
use crate::clock::now_milliseconds;
use crate::configuration::LoadedGenesis;

/// Arguments of `validator authorize-node`.
#[derive(Args, Clone, Debug)]
#[command(group(ArgGroup::new("signer").required(true).args(["key", "prepare", "signature"])))]
pub struct AuthorizeArgs {
    /// The node's key report, as printed by `init-key`.
    #[arg(value_name = "REPORT.json")]
    pub report: PathBuf,
    /// Genesis file of the chain.
    #[arg(long, value_name = "FILE")]
    pub genesis: PathBuf,
    /// When the authorization expires, such as 2027-06-30T00:00:00Z. Defaults to 30 days from now.
    #[arg(long, value_name = "TIME")]
    pub until: Option<Timestamp>,
    /// Key file of the owner.
    #[arg(long, value_name = "FILE")]
    pub key: Option<PathBuf>,
    /// Instead of signing, write the bytes that an external signer must sign to this file.
    #[arg(long, value_name = "FILE", requires = "until")]
    pub prepare: Option<PathBuf>,
    /// File with the Ed25519 signature of the prepared bytes: 64 bytes, or the same in hex or Base64.
    #[arg(long, value_name = "FILE", requires_all = ["until", "owner"])]
    pub signature: Option<PathBuf>,
    /// Address of the owner who made that signature.
    #[arg(long, value_name = "ADDRESS", requires = "signature")]
    pub owner: Option<String>,
    /// Output options.
    #[command(flatten)]
    pub output: OutputArgs,
}

impl AuthorizeArgs {
    pub(super) fn run(self) -> Result<(), CliError> {
        let LoadedGenesis { hash: chain, genesis, .. } =
            LoadedGenesis::load(&self.genesis).map_err(CliError::failed)?;
        let report: KeyReport = files::read_json(&self.report, "a key report of `init-key`")?;
        let key =
            verify_possession(&report.public_key, &report.proof_of_possession, &genesis.chain_id).map_err(|_| {
                let (file, id) = (self.report.display(), &genesis.chain_id);
                CliError::Failed(format!("{file} proves no key for chain {id}; run `init-key` with --chain-id {id}"))
            })?;
        let now = now_milliseconds() / 1_000;
        let until = self.until.map(|until| u64::try_from(until.as_second()).unwrap_or(0));
        let expiry_seconds = until.unwrap_or(now + NodeAuthorization::LIFETIME_SECONDS);
        if expiry_seconds <= now {
            return Err(CliError::Failed("--until is in the past; give a later time".to_owned()));
        }
        if let Some(file) = &self.prepare {
            return files::create(file, &NodeAuthorization::message(chain, &key, expiry_seconds));
        }
        let authorization = match self.signature.zip(self.owner) {
            Some((file, owner)) => {
                let (owner, signature) = (address::parse(&owner)?, Signature(read_signature(&file)?));
                NodeAuthorization { owner, expiry_seconds, signature }
            }
            None => {
                NodeAuthorization::sign(&owner_key::read(&self.key.unwrap_or_default())?, chain, &key, expiry_seconds)
            }
        };
        if !authorization.covers(chain, &key) {
            let remedy = "use the same report, --genesis and --until as with --prepare";
            return Err(CliError::Failed(format!("the signature is not this owner's for these bytes; {remedy}")));
        }
        let document = json!({ "authorization": authorization.to_string(), "expirySeconds": expiry_seconds });
        self.output.print(&document, |_| authorization.to_string())
    }
}
