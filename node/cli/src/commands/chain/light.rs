//! `light`: verifies the chain with data from untrusted nodes.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use bizra_chain::Restarts;
use bizra_client::{Client, node_url};
use bizra_monitoring::block_age;
use bizra_node::configuration::LoadedGenesis;
use bizra_node::light::{Head, LightClient, LightClientError, Source, Trust, shortest_unbonding};
use bizra_node::recovery::{PinnedRestarts, RecoveryError, RestartDocument};
use bizra_node::util::clock::now_milliseconds;
use bizra_node::util::{folder, hexadecimal};
use bizra_simplex::types::{Digest, Epoch};
use clap::Args;
use serde::Serialize;

use super::proven::ShownTransaction;
use crate::arguments::transaction_id;
use crate::files;
use crate::output::{OutputArgs, progress, status_line};
use crate::termination::CliError;

/// Maximum number of nodes to query.
const NODES_MAX: usize = 16;

const FIRST_BLOCK_TIMEOUT: Duration = Duration::from_secs(10);
const FIRST_BLOCK_POLL: Duration = Duration::from_millis(100);

/// Verify the head of the chain, and optionally a transaction, trusting only the genesis file.
#[derive(Args, Clone, Debug)]
pub struct LightCommand {
    /// The genesis file of the chain.
    #[arg(long, value_name = "FILE")]
    pub genesis: PathBuf,
    /// The nodes to query and the starting point.
    #[command(flatten)]
    pub light: LightArgs,
    /// Also prove that the transaction with this ID (64 hex digits) was executed.
    #[arg(long, value_name = "ID")]
    pub transaction: Option<String>,
    /// Output options.
    #[command(flatten)]
    pub output: OutputArgs,
}

/// The nodes that a light client queries, and what it trusts in addition to the genesis.
#[derive(Args, Clone, Debug)]
pub struct LightArgs {
    /// gRPC address of a node. If several are given, nodes that are behind or return invalid data are skipped.
    #[arg(
        long = "node",
        env = "BIZRA_NODE",
        value_name = "URL",
        value_delimiter = ',',
        default_value = "http://127.0.0.1:7200"
    )]
    pub nodes: Vec<String>,
    /// File that stores the verified state. The next run resumes from it.
    #[arg(long, value_name = "FILE", value_parser = crate::files::absolute_path())]
    pub trust: Option<PathBuf>,
    /// Start from the last block of this epoch, which must have this digest. Get a recent one from a source you trust.
    #[arg(long, value_name = "EPOCH:DIGEST", value_parser = parse_anchor)]
    pub anchor: Option<(u64, [u8; 32])>,
    /// A restart document from the network's owners, trusted like the genesis. May be repeated, oldest first.
    #[arg(long = "restart", value_name = "FILE")]
    pub restarts: Vec<PathBuf>,
    /// Minimum duration of this chain's unbonding period, in seconds. The default assumes the fastest possible block
    /// rate.
    #[arg(long, value_name = "SECONDS")]
    pub trust_period: Option<u64>,
}

fn parse_anchor(text: &str) -> Result<(u64, [u8; 32]), String> {
    let read = || {
        let (epoch, digest) = text.split_once(':')?;
        Some((epoch.trim().parse().ok()?, hexadecimal::parse(digest)?))
    };
    read().ok_or_else(|| "expected an epoch, a colon, and 64 hex digits".to_owned())
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Shown {
    genesis_hash: String,
    epoch: u64,
    height: u64,
    hash: String,
    time_milliseconds: u64,
    /// Age of the header according to the local clock. Null if the header is dated ahead of that clock.
    age_seconds: Option<u64>,
    /// The executed state that the header commits to.
    checkpoint: ShownCheckpoint,
    validators: usize,
    /// The value that others can pass as `--anchor`. Absent in epoch 0 and in the first epoch after a restart.
    anchor: Option<String>,
    node: String,
    nodes: Vec<ShownNode>,
    transaction: Option<ShownTransaction>,
}

#[derive(Serialize)]
struct ShownCheckpoint {
    height: u64,
    state: String,
    receipts: String,
}

#[derive(Serialize)]
struct ShownNode {
    url: String,
    fault: Option<String>,
}

impl LightArgs {
    fn restarts(&self, genesis: &LoadedGenesis) -> Result<Restarts, CliError> {
        let mut restarts = PinnedRestarts::new(genesis.hash);
        for path in &self.restarts {
            let wrong =
                |error: RecoveryError| CliError::Failed(format!("{}: {error}", folder::absolute(path).display()));
            let checked =
                RestartDocument::parse(files::read(path)?.as_bytes()).and_then(|document| document.check(genesis));
            checked.map_err(RecoveryError::from).and_then(|checked| restarts.push(checked)).map_err(wrong)?;
        }
        Ok(restarts.consensus())
    }

    /// Waits for the first block of a chain that has just started. Returns false if the chain already has blocks or no
    /// node responds.
    async fn wait_for_first_block(&self) -> bool {
        let Ok(client) = Client::connect(&self.nodes.join(",")).await else { return false };
        let start = Instant::now();
        let mut has_waited = false;
        while client.chain().await.is_ok_and(|chain| chain.finalized_height == 0)
            && start.elapsed() < FIRST_BLOCK_TIMEOUT
        {
            has_waited = true;
            tokio::time::sleep(FIRST_BLOCK_POLL).await;
        }
        has_waited
    }

    /// Creates the client, syncs to the head of the chain, and stores the verified state.
    pub(super) async fn sync(&self, genesis: &Path) -> Result<(LightClient, Head), CliError> {
        let genesis = LoadedGenesis::load(genesis).map_err(CliError::failed)?;
        if self.nodes.len() > NODES_MAX {
            return Err(CliError::Failed(format!("at most {NODES_MAX} nodes can be queried")));
        }
        let sources = self.nodes.iter().map(|address| Source::new(&node_url(address)?).map_err(CliError::Failed));
        let sources = sources.collect::<Result<Vec<_>, _>>()?;
        let restarts = self.restarts(&genesis)?;

        let now = now_milliseconds();
        let client = if let Some((epoch, digest)) = self.anchor {
            LightClient::from_anchor(genesis.clone(), Epoch(epoch), Digest(digest), sources, now)
                .await
                .map_err(CliError::failed)?
        } else {
            let stored = self.trust.as_ref().map_or(Ok(None), |path| Trust::load(path, &genesis));
            let trust = match stored.map_err(CliError::failed)? {
                Some(trust) => trust,
                None => Trust::genesis(&genesis).map_err(CliError::failed)?,
            };
            let shortest = shortest_unbonding(&genesis.genesis.parameters);
            let period = self.trust_period.map_or(shortest, Duration::from_secs);
            LightClient::new(genesis.clone(), trust, sources, period, now).map_err(CliError::failed)?
        };

        let mut client = client.with_restarts(restarts);
        let mut synced = status_line::during("verifying the chain", client.sync(now)).await;
        if matches!(synced, Err(LightClientError::NoHelp(_))) && self.wait_for_first_block().await {
            synced = client.sync(now).await;
        }

        // The `NoHelp` error already lists the faults.
        if !matches!(synced, Err(LightClientError::NoHelp(_))) {
            for (url, fault) in client.sources().iter().filter_map(|source| Some((source.url(), source.fault()?))) {
                progress(format_args!("{url} {fault}"));
            }
        }

        let head = synced.map_err(CliError::failed)?;
        if let Some(path) = &self.trust {
            client.trust().store(path, &genesis).map_err(CliError::failed)?;
        }
        Ok((client, head))
    }
}

impl LightCommand {
    /// Runs the command.
    pub async fn run(self) -> Result<(), CliError> {
        let id = self.transaction.as_deref().map(transaction_id).transpose()?;
        if let Some(id) = id
            && let Ok(client) = Client::connect(&self.light.nodes.join(",")).await
        {
            // This call only waits. Its result is not trusted, and another node may have the transaction.
            let _ = client.proof(id).await;
        }

        let (mut client, head) = self.light.sync(&self.genesis).await?;
        let transaction = match id {
            Some(id) => Some(client.prove(id).await.map_err(CliError::failed)?.into()),
            None => None,
        };
        let shown = shown(&client, &head, transaction);
        self.output.print(&shown, text)
    }
}

fn shown(client: &LightClient, Head { header, source }: &Head, transaction: Option<ShownTransaction>) -> Shown {
    let block = header.block();
    let trusted = client.trust().epoch();
    let nodes = client.sources().iter();
    let nodes =
        nodes.map(|source| ShownNode { url: source.url().to_owned(), fault: source.fault().map(ToString::to_string) });
    Shown {
        genesis_hash: client.genesis().hash.to_string(),
        epoch: trusted.epoch().0,
        height: block.height.0,
        hash: block.digest().to_string(),
        time_milliseconds: block.time_milliseconds,
        age_seconds: block_age(block.time_milliseconds, now_milliseconds()).ok().map(|age| age.as_secs()),
        checkpoint: ShownCheckpoint {
            height: block.checkpoint.height.0,
            state: block.checkpoint.state.to_string(),
            receipts: block.checkpoint.receipts.to_string(),
        },
        validators: trusted.members().len(),
        anchor: trusted
            .below()
            .boundary
            .and_then(|_| trusted.epoch().previous())
            .map(|before| format!("{before}:{}", trusted.below_digest())),
        node: source.clone(),
        nodes: nodes.collect(),
        transaction,
    }
}

fn text(shown: &Shown) -> String {
    let Shown { epoch, height, hash, age_seconds, checkpoint, validators, anchor, node, transaction, .. } = shown;
    let ShownCheckpoint { height: executed, state, .. } = checkpoint;
    let age = age_seconds.map_or_else(|| "dated ahead of this clock".to_owned(), |seconds| format!("{seconds} s old"));
    let mut lines = vec![
        format!("verified header {height} {hash}"),
        format!("  epoch {epoch} with {validators} validators, {age}, from {node}"),
        format!("  state {state} at height {executed}"),
    ];
    lines.extend(anchor.as_ref().map(|anchor| format!("  anchor {anchor}")));
    lines.extend(transaction.as_ref().map(|transaction| format!("  {transaction}")));
    lines.join("\n")
}
