//! A single node for tests: the real ledger, pool and servers, with a simple local sequencer instead of consensus.

#![allow(clippy::unwrap_used)]

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use bizra_chain::Batch;
use bizra_chain::light::Headers;
use bizra_proto::ceremony::{Genesis, GenesisAccount};
use bizra_proto::parameters::Parameters;
use bizra_proto::policy::Policy;
use bizra_simplex::block::Block;
use bizra_simplex::types::Height;
use bizra_simplex::types::{Digest, Epoch, Signature, ValidatorIndex};
use bizra_transaction::ChainId;
use bytes::Bytes;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};

use super::{Api, ApiMetrics, BlockReader, ledger_endpoint, serve_grpc, serve_http};
use crate::block_store::BlockView;
use crate::connections::{ClientListener, ConnectionMetrics};
use crate::event_store;
use crate::mempool::{PackedBatch, PoolSetup, Role, TransactionMetrics, TransactionPool};
use crate::state::{BlockOutcome, Ledger, LedgerMetrics, LedgerReader};
use crate::storage::Database;
use crate::storage::StorageError;

/// Name of the chain of the node.
pub const CHAIN: &str = "demo-1";

#[derive(Default)]
struct Blocks {
    blocks: Mutex<Vec<BlockView>>,
    batches: Mutex<HashMap<Digest, Batch>>,
}

impl BlockReader for Blocks {
    fn block(&self, Height(height): Height) -> Result<Option<BlockView>, StorageError> {
        Ok(self.blocks.lock().unwrap().get(height as usize).cloned())
    }

    fn height_of(&self, digest: Digest) -> Result<Option<Height>, StorageError> {
        Ok(self.blocks.lock().unwrap().iter().find(|block| block.hash == digest).map(|block| block.header.height))
    }

    fn finalized(&self) -> (Height, Digest) {
        self.blocks.lock().unwrap().last().map_or_default(|block| (block.header.height, block.hash))
    }

    fn batch(&self, digest: &Digest) -> Result<Option<Batch>, StorageError> {
        Ok(self.batches.lock().unwrap().get(digest).cloned())
    }

    // There are no votes, so there are no certificates.
    fn epoch_links(&self, _: Epoch, _: usize) -> Result<Vec<Bytes>, StorageError> {
        Ok(Vec::new())
    }

    fn link_gap(&self) -> Result<Option<std::ops::Range<Epoch>>, StorageError> {
        Ok(Some(Epoch(1_000)..Epoch(2_000)))
    }

    fn finalized_headers(&self, _: Height) -> Result<Option<Headers>, StorageError> {
        Ok(None)
    }

    fn header_naming(&self, _: Height, _: Height) -> Result<Option<Height>, StorageError> {
        Ok(None)
    }
}

/// Commands for the thread that orders blocks.
#[derive(Default)]
struct Control {
    is_paused: AtomicBool,
    is_stopping: AtomicBool,
}

/// A running node and its addresses.
pub struct OneNode {
    /// The URL of the gRPC services.
    pub grpc: String,
    /// The Ledger service alone, as released versions serve it.
    pub ledger_only: String,
    /// The address of the REST API.
    pub http: SocketAddr,
    /// The node's metrics.
    pub registry: bizra_monitoring::Registry,
    #[cfg(test)]
    pub(super) api: Api,
    pool: TransactionPool,
    stop: watch::Sender<bool>,
    control: Arc<Control>,
    ordering: Option<JoinHandle<()>>,
    _ready: watch::Sender<bool>,
    _folder: tempfile::TempDir,
}

impl OneNode {
    /// Starts a node with these accounts, at the default protocol version.
    pub async fn start(accounts: Vec<GenesisAccount>) -> Self {
        Self::start_at(Parameters::default().protocol_version, accounts).await
    }

    /// Starts a node at this protocol version.
    pub async fn start_at(protocol_version: u32, accounts: Vec<GenesisAccount>) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let database = Database::open(folder.path()).unwrap();
        let validators = Vec::new();
        let genesis = Genesis {
            version: 1,
            chain_id: CHAIN.to_owned(),
            time_milliseconds: 0,
            validators,
            accounts,
            parameters: Parameters { protocol_version, ..Parameters::default() },
        };
        let registry = bizra_monitoring::Registry::new();
        let ledger = Ledger::open(
            database.clone(),
            &genesis,
            Policy::default(),
            Digest([6; 32]),
            LedgerMetrics::new(&registry).unwrap(),
        )
        .unwrap();
        let (sender, batches) = mpsc::channel(16);
        let chain = ChainId::new(CHAIN).unwrap();
        let reader = LedgerReader::new(database.clone());
        let metrics = TransactionMetrics::new(&registry).unwrap();
        let pool = TransactionPool::start(PoolSetup {
            chain,
            domains: Arc::new(|_| Digest([6; 32])),
            ledger: reader.clone(),
            keys: Arc::default(),
            role: watch::channel(Role::Orders).1,
            protocol: watch::channel(bizra_simplex::Protocol::LATEST).1,
            metrics,
            consensus: sender,
            relay: mpsc::unbounded_channel().0,
        })
        .unwrap();
        let blocks = Arc::new(Blocks::default());
        let metrics = ApiMetrics::new(&registry).unwrap();
        let (writer, events) = event_store::open(database.clone(), blocks.clone()).unwrap();
        let api = Api::new(chain, Digest([6; 32]), pool.clone(), reader, blocks.clone(), events, metrics);
        let control = Arc::new(Control::default());
        let (control_too, finality) = (Arc::clone(&control), pool.clone());
        let executed = move |outcome: &BlockOutcome| {
            finality.on_finalized(outcome);
            writer.applied(outcome.height);
        };
        let ordering = std::thread::spawn(move || order(&database, ledger, &executed, &blocks, batches, &control_too));

        let (stop, stopped) = watch::channel(false);
        let shutdown = |mut stopped: watch::Receiver<bool>| async move {
            let _ = stopped.wait_for(|&stopped| stopped).await;
        };
        let http = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let grpc = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (http_address, grpc_address) = (http.local_addr().unwrap(), grpc.local_addr().unwrap());
        let connections = ConnectionMetrics::new(&registry).unwrap();
        let clients = |listener, port| ClientListener::new(listener, port, connections.clone());
        let (grpc, http) = (clients(grpc, "grpc"), clients(http, "http"));
        let origins = vec!["https://wallet.example".to_owned()];
        tokio::spawn(serve_http(api.clone(), http, origins, shutdown(stopped.clone())));
        let ledger_only = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let ledger_address = ledger_only.local_addr().unwrap();
        let server = tonic::transport::Server::builder().add_service(ledger_endpoint(api.clone()));
        let incoming = clients(ledger_only, "grpc").into_stream();
        tokio::spawn(server.serve_with_incoming_shutdown(incoming, shutdown(stopped.clone())));
        let (ready, readiness) = watch::channel(true);
        tokio::spawn(serve_grpc(api.clone(), grpc, readiness, shutdown(stopped)));
        Self {
            grpc: format!("http://{grpc_address}"),
            ledger_only: format!("http://{ledger_address}"),
            http: http_address,
            registry,
            #[cfg(test)]
            api,
            pool,
            stop,
            control,
            ordering: Some(ordering),
            _ready: ready,
            _folder: folder,
        }
    }

    /// While paused, the node admits transactions but finalizes none.
    pub fn set_paused(&self, is_paused: bool) {
        self.control.is_paused.store(is_paused, Ordering::Relaxed);
    }
}

impl Drop for OneNode {
    fn drop(&mut self) {
        self.pool.close();
        self.stop.send_replace(true);
        // A database that is still open on another thread at process exit crashes during cleanup.
        self.control.is_stopping.store(true, Ordering::Relaxed);
        self.ordering.take().unwrap().join().unwrap();
    }
}

fn order(
    database: &Database,
    mut ledger: Ledger,
    executed: &impl Fn(&BlockOutcome),
    blocks: &Blocks,
    mut batches: mpsc::Receiver<PackedBatch>,
    control: &Control,
) {
    let mut parent = Digest([6; 32]);
    let view = |block: &Block| BlockView { header: block.clone(), hash: block.digest(), view: block.height.0 + 1 };
    blocks.blocks.lock().unwrap().push(view(&Block::genesis(parent, 0)));
    let mut sequence = 0;
    while !control.is_stopping.load(Ordering::Relaxed) {
        let next = (!control.is_paused.load(Ordering::Relaxed)).then(|| batches.try_recv());
        let Some(Ok(PackedBatch { payload })) = next else {
            std::thread::sleep(Duration::from_millis(1));
            continue;
        };
        sequence += 1;
        let height = ledger.executed().next();
        let (epoch, origin) = (Epoch(0), ValidatorIndex(0));
        let batch = Batch { epoch, origin, sequence, payload, signature: Signature([0; 64]) };
        let digest = batch.digest(Digest([6; 32]));
        let genesis = Block::genesis(parent, sequence);
        let block = Block { height, batches: vec![digest], ..genesis };
        let mut writes = database.writes();
        let outcome = ledger.execute(&block, std::slice::from_ref(&batch), &mut writes).unwrap();
        event_store::append(&mut writes, &outcome).unwrap();
        parent = outcome.hash;
        blocks.batches.lock().unwrap().insert(digest, batch);
        // As in a real node, a block is visible as soon as its receipts are.
        let mut finalized = blocks.blocks.lock().unwrap();
        writes.commit_unsynced().unwrap();
        finalized.push(view(&block));
        drop(finalized);
        executed(&outcome);
    }
}
