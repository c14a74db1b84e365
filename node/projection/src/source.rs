//! Streams finalized blocks from full nodes, starting after a position.

use std::time::Duration;

use bizra_ledger::events::{Assembler, PartError, WholeBlock};
use bizra_proto::v1;
use bizra_proto::v1::events_client::EventsClient;
use bizra_proto::v1::ledger_client::LedgerClient;
use bizra_simplex::types::Digest;
use tokio::sync::mpsc;
use tonic::transport::{Channel, Endpoint};

use crate::sink::{Position, Sample};

/// Idle timeout of the block stream. A node sends a heartbeat every ten seconds.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout for a response, or for the beginning of a stream.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Delay before trying the next node.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Full nodes of one chain.
#[derive(Clone, Debug)]
pub struct Source {
    /// Their gRPC addresses, as `http://host:7200`.
    pub nodes: Vec<String>,
    /// Name of the chain.
    pub chain_id: String,
    /// The genesis hash that the nodes must have.
    pub genesis_hash: Digest,
}

/// Why the blocks after a position are permanently unavailable.
#[derive(Debug, thiserror::Error)]
pub enum SourceError {
    /// The node belongs to another chain.
    #[error(
        "{node} is on the chain with genesis hash {found}, but the genesis file has hash {wanted}; use nodes and a genesis file of the same chain"
    )]
    AnotherGenesis {
        /// Its address.
        node: String,
        /// The genesis hash that the node reports.
        found: String,
        /// The hash of the genesis file.
        wanted: Digest,
    },
    /// The chain has diverged from the blocks in the store.
    #[error("the validators' owners restarted the chain below the store's height; rebuild the store")]
    Restarted,
    /// No node keeps the blocks that are needed.
    #[error(
        "no node retains block {wanted} (the oldest available is {oldest}); while any node of the network still has it, add an archive: a NodePool with `archive: true`, or a new node with `sync.snapshot = false`"
    )]
    Pruned {
        /// The next block.
        wanted: u64,
        /// The lowest height that a node keeps.
        oldest: u64,
    },
}

/// How an attempt with one node ended.
enum Ended {
    /// The receiver was dropped.
    ReceiverDropped,
    /// The attempt failed, but the next node may succeed.
    Failed(String),
    /// The node has pruned the blocks below this height.
    Pruned(u64),
    Fatal(SourceError),
}

impl Source {
    /// Sends the blocks after a position until the receiver is dropped or a fatal error occurs. Fails over to the next
    /// node on any other error.
    pub async fn follow(&self, mut last: Position, blocks: &mpsc::Sender<WholeBlock>) -> Result<(), SourceError> {
        let mut pruned = Vec::new();
        for node in self.nodes.iter().cycle() {
            match self.read_from_any_address(node, &mut last, blocks).await {
                Ended::ReceiverDropped => return Ok(()),
                Ended::Fatal(error) => return Err(error),
                Ended::Failed(why) => {
                    tracing::warn!(node, height = last.height, "cannot read blocks: {why}");
                    pruned.clear();
                }
                Ended::Pruned(oldest) => pruned.push(oldest),
            }

            let all_have_pruned = pruned.len() >= self.nodes.len();
            if all_have_pruned && let Some(oldest) = pruned.iter().min() {
                return Err(SourceError::Pruned { wanted: last.height + 1, oldest: *oldest });
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
        Ok(())
    }

    /// A host name may stand for several nodes, as that of a headless Service does, and only some may be archives.
    async fn read_from_any_address(&self, node: &str, last: &mut Position, blocks: &mpsc::Sender<WholeBlock>) -> Ended {
        let mut oldest = match self.read(node, last, blocks).await {
            Ended::Pruned(oldest) => oldest,
            ended @ (Ended::ReceiverDropped | Ended::Failed(_) | Ended::Fatal(_)) => return ended,
        };

        let host = node.trim_start_matches("http://").trim_end_matches('/');
        let height = last.height;
        let addresses: Vec<_> = tokio::net::lookup_host(host).await.into_iter().flatten().collect();
        for address in addresses {
            match self.read(&format!("http://{address}"), last, blocks).await {
                Ended::Pruned(other) => oldest = oldest.min(other),
                Ended::Failed(_) if last.height == height => {}
                ended @ (Ended::ReceiverDropped | Ended::Failed(_) | Ended::Fatal(_)) => return ended,
            }
        }
        Ended::Pruned(oldest)
    }

    async fn read(&self, node: &str, last: &mut Position, blocks: &mpsc::Sender<WholeBlock>) -> Ended {
        let wanted = last.height + 1;
        let (channel, chain) = match connect_and_get_chain(node).await {
            Ok(opened) => opened,
            Err(why) => return Ended::Failed(why),
        };
        if chain.genesis_hash != self.genesis_hash.to_string() {
            return Ended::Fatal(SourceError::AnotherGenesis {
                node: node.to_owned(),
                found: chain.genesis_hash,
                wanted: self.genesis_hash,
            });
        }
        if wanted < chain.oldest_height {
            return Ended::Pruned(chain.oldest_height);
        }

        let parent_hash = last.hash.map_or_default(|hash| hash.0.to_vec());
        let request = v1::BlocksRequest { from_height: wanted, parent_hash, history_only: false };
        let mut parts = match EventsClient::new(channel).blocks(request).await {
            Ok(parts) => parts.into_inner(),
            Err(status) if status.code() == tonic::Code::Aborted => return Ended::Fatal(SourceError::Restarted),
            Err(status) => return Ended::Failed(status.to_string()),
        };

        let mut assembler = Assembler::new(self.genesis_hash, last.height, last.hash);
        loop {
            let part = match tokio::time::timeout(IDLE_TIMEOUT, parts.message()).await {
                Ok(Ok(Some(part))) => part,
                Ok(Ok(None)) => return Ended::Failed("the node ended the stream".to_owned()),
                Ok(Err(status)) => return Ended::Failed(status.to_string()),
                Err(_) => return Ended::Failed("timed out waiting for the node".to_owned()),
            };
            match assembler.take(part) {
                Ok(None) => {}
                Ok(Some(whole)) => {
                    let position = Position { height: whole.block.height.0, hash: Some(whole.hash) };
                    if blocks.send(whole).await.is_err() {
                        return Ended::ReceiverDropped;
                    }
                    *last = position;
                }
                Err(PartError::OtherChain { .. }) => return Ended::Fatal(SourceError::Restarted),
                Err(error) => return Ended::Failed(error.to_string()),
            }
        }
    }

    /// Returns the last finalized block of the first node that responds.
    pub async fn end(&self) -> Option<Position> {
        for node in &self.nodes {
            let Ok(channel) = connect(node).await else { continue };
            let Ok(response) = LedgerClient::new(channel).get_chain(v1::GetChainRequest {}).await else { continue };
            let v1::GetChainResponse { finalized_height: height, finalized_hash, .. } = response.into_inner();
            return Some(Position { height, hash: finalized_hash.try_into().ok().map(Digest) });
        }
        None
    }

    /// Compares accounts with the first node that can serve this height. Returns the number that differ, or `None` if
    /// no node can serve it.
    pub async fn compare(&self, height: u64, samples: &[Sample]) -> Option<usize> {
        for node in &self.nodes {
            let Ok(channel) = connect(node).await else { continue };
            let mut ledger = LedgerClient::new(channel);

            let mut compared = 0;
            let mut differing = 0;
            for sample in samples {
                let request = v1::GetAccountRequest { address: sample.address.to_vec(), height };
                let Ok(response) = ledger.get_account(request).await else { break };
                let account = response.into_inner();
                compared += 1;
                if (account.balance, account.nonce) != (sample.balance, sample.nonce) {
                    differing += 1;
                    let address = hex::encode(sample.address);
                    tracing::error!(
                        node,
                        height,
                        address,
                        stored = sample.balance,
                        balance = account.balance,
                        "a stored account differs from the node's state; rebuild the store and report this as a bug"
                    );
                }
            }
            if compared == samples.len() {
                return Some(differing);
            }
        }
        None
    }
}

async fn connect_and_get_chain(node: &str) -> Result<(Channel, v1::GetChainResponse), String> {
    let channel = connect(node).await?;
    let response = LedgerClient::new(channel.clone()).get_chain(v1::GetChainRequest {}).await;
    let chain = response.map_err(|status| status.to_string())?.into_inner();
    Ok((channel, chain))
}

async fn connect(node: &str) -> Result<Channel, String> {
    let endpoint = Endpoint::from_shared(node.to_owned()).map_err(|error| error.to_string())?;
    let endpoint = endpoint.connect_timeout(CONNECT_TIMEOUT).timeout(REQUEST_TIMEOUT);
    endpoint.connect().await.map_err(|error| format!("cannot connect: {error}"))
}
