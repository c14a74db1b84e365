//! `proof`: fetches and checks the proof that a transaction was executed. The verifier trusts only a header.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use bizra_proto::v1;
use bizra_proto::v1::get_headers_request::Wanted;
use bizra_proto::v1::ledger_client::LedgerClient;
use bizra_simplex::types::Digest;
use bizra_transaction::TransactionId;
use clap::{Args, Subcommand};
use serde::Serialize;

use super::client::{self, NodeArgs, refused};
use super::files;
use super::light::{LightArgs, ShownTransaction};
use super::output::{self, JsonArgs, OutputArgs};
use super::termination::CliError;
use super::transaction::transaction_id;
use crate::hexadecimal;
use crate::light::{Remote, inclusion_proof};
use crate::state::{Failure, InclusionProof};

const CHECKPOINT_TIMEOUT: Duration = Duration::from_mins(1);
const CHECKPOINT_POLL: Duration = Duration::from_millis(250);

/// Fetch or check the proof that a transaction was executed.
#[derive(Args, Clone, Debug)]
pub struct ProofCommand {
    /// The subcommand.
    #[command(subcommand)]
    pub action: ProofAction,
}

/// Subcommands of `proof`.
#[derive(Subcommand, Clone, Debug)]
pub enum ProofAction {
    /// Print the proof of a finalized transaction, as JSON.
    Get(GetArgs),
    /// Check a proof against a header verified from the genesis, or offline against a receipts root.
    Check(CheckArgs),
}

/// Arguments of `proof get`.
#[derive(Args, Clone, Debug)]
pub struct GetArgs {
    /// Transaction ID, 64 hex digits.
    pub id: String,
    /// The node to query.
    #[command(flatten)]
    pub node: NodeArgs,
    /// Output options.
    #[command(flatten)]
    pub output: JsonArgs,
}

/// Arguments of `proof check`.
#[derive(Args, Clone, Debug)]
pub struct CheckArgs {
    /// Proof file, as printed by `proof get`.
    pub file: PathBuf,
    /// Receipts root of the proof's checkpoint, 64 hex digits, from a header you trust.
    #[arg(long, value_name = "DIGEST", conflicts_with = "genesis", required_unless_present = "genesis")]
    pub receipts: Option<String>,
    /// Genesis file of the chain. The header is fetched and verified starting from it.
    #[arg(long, value_name = "FILE")]
    pub genesis: Option<PathBuf>,
    /// The nodes to query for the header.
    #[command(flatten)]
    pub light: LightArgs,
    /// Output options.
    #[command(flatten)]
    pub output: OutputArgs,
}

/// The statement of a verified proof.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Checked {
    id: String,
    height: u64,
    index: u32,
    status: &'static str,
    failure: Option<&'static str>,
    checkpoint: u64,
}

impl Checked {
    /// Builds it from a verified proof and the transaction failure that the verification returned.
    pub(super) fn new(proof: InclusionProof, failure: Option<Failure>) -> Self {
        Self {
            id: proof.transaction_id,
            height: proof.height,
            index: proof.index,
            status: failure.map_or("Applied", |_| "Failed"),
            failure: failure.map(Failure::reason),
            checkpoint: proof.checkpoint,
        }
    }
}

impl std::fmt::Display for Checked {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { id, height, index, status, failure, checkpoint } = self;
        let why = failure.map(|failure| format!(" with {failure}")).unwrap_or_default();
        write!(formatter, "{id} {status}{why} at height {height}, position {index}, proven by checkpoint {checkpoint}")
    }
}

impl ProofCommand {
    /// Runs the command.
    pub async fn run(self) -> Result<(), CliError> {
        match self.action {
            ProofAction::Get(arguments) => arguments.run().await,
            ProofAction::Check(arguments) => arguments.run().await,
        }
    }
}

impl GetArgs {
    async fn run(self) -> Result<(), CliError> {
        let id = transaction_id(&self.id)?;
        let proof = when_provable(&mut self.node.connect().await?, id).await?;
        let proof = inclusion_proof(proof).map_err(CliError::failed)?;
        output::json(&proof)
    }
}

/// Returns the proof of a finalized transaction once it can be checked, which requires a final header that names the
/// proof's checkpoint. That takes up to 16 blocks, or 16 seconds on an idle chain.
pub(super) async fn when_provable(
    client: &mut LedgerClient<Remote>,
    id: TransactionId,
) -> Result<v1::GetProofResponse, CliError> {
    let start = Instant::now();
    let height = receipt_height(client, id).await?;
    loop {
        let proof = client.get_proof(v1::GetProofRequest { transaction_id: id.0.to_vec() }).await;
        let is_named = match &proof {
            Ok(proof) => {
                let wanted = Some(Wanted::Checkpoint(proof.get_ref().checkpoint));
                client.get_headers(v1::GetHeadersRequest { wanted }).await.is_ok()
            }
            Err(_) => false,
        };
        let is_pruned = client::chain(client).await?.oldest_height > height;
        if is_named || is_pruned || start.elapsed() > CHECKPOINT_TIMEOUT {
            return proof.map(tonic::Response::into_inner).map_err(refused);
        }
        tokio::time::sleep(CHECKPOINT_POLL).await;
    }
}

async fn receipt_height(client: &mut LedgerClient<Remote>, id: TransactionId) -> Result<u64, CliError> {
    let request = v1::GetTransactionRequest { transaction_id: id.0.to_vec(), wait_milliseconds: 0 };
    let found = client.get_transaction(request).await.map_err(refused)?.into_inner();
    Ok(found.receipt.unwrap_or_default().height)
}

impl CheckArgs {
    async fn run(self) -> Result<(), CliError> {
        let proof: InclusionProof = files::read_json(&self.file, "a proof of `proof get`")?;
        let Some(receipts) = self.receipts else {
            let genesis = self
                .genesis
                .ok_or_else(|| CliError::Failed("either --genesis or --receipts is required".to_owned()))?;
            let (mut client, _) = self.light.sync(&genesis).await?;
            let proven = ShownTransaction::from(client.check(proof).await.map_err(CliError::failed)?);
            return self.output.print(&proven, ToString::to_string);
        };
        let receipts = hexadecimal::parse(&receipts)
            .map(Digest)
            .ok_or_else(|| CliError::Failed("--receipts must be 64 hex digits".to_owned()))?;
        let failure = proof.verify(receipts).map_err(CliError::failed)?;
        self.output.print(&Checked::new(proof, failure), ToString::to_string)
    }
}
