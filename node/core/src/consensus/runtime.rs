//! Starts and stops the driver thread, and the threads that work for it.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::thread::JoinHandle;

use bizra_chain::Restarts;
use bizra_driver::signing_record::{Binding, SigningRecord};
use bizra_driver::{DiskError, Driver, Fence, Halt, Input, Output, Settings, Verification, Versions};
use bizra_proto::exit::{ExitReason, Termination};
use bizra_simplex::types::{Digest, Epoch};
use bizra_simplex::{Timing, Version};
use bizra_transaction::ChainId;
use sha2::{Digest as _, Sha256};
use tokio::sync::{mpsc, oneshot};

use super::disk::NodeDisk;
use super::event_loop::{Clock, EventLoop};
use super::executor::{ExecutedBlocks, Executor, ExecutorSetup};
use super::keys::NodeKeys;
use super::metrics::ConsensusMetrics;
use super::record_file::{RecordFile, RecordFileError};
use super::verifier::Verifier;
use crate::chain_store::ChainStore;
use crate::configuration::LoadedGenesis;
use crate::history::History;
use crate::identity::{ConsensusKey, IdentityError, SignerDirectory};
use crate::mempool::{KeyCache, PackedBatch, PayloadVerifier, TransactionPool};
use crate::monitoring::StatusHandle;
use crate::p2p::{NetworkEvent, NetworkHandle};
use crate::snapshot::{SnapshotCallback, SnapshotMaker, SnapshotService, SnapshotStore};
use crate::state::RecentOutcomes;
use crate::supervision;
use crate::util::clock::now_milliseconds;

/// The target of the driver thread's logs, which `BIZRA_LOG` filters select.
pub(super) const LOG_TARGET: &str = module_path!();

/// Why consensus failed to start or stopped.
#[derive(Debug, thiserror::Error)]
pub enum ConsensusError {
    /// The signer directory is unusable.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The signing record is unusable.
    #[error(transparent)]
    Record(#[from] RecordFileError),
    /// The chain id cannot be encoded in transactions.
    #[error("the genesis has no valid chain id")]
    ChainId,
    /// A restart is pinned, and the key could still sign in an epoch before it.
    #[error(
        "a restart with epoch {0} is pinned, but the floor of the signing record is in epoch {1}: the record is an older \
         copy, or the pin was copied here; this key must not sign"
    )]
    FloorNotRaised(Epoch, Epoch),
    /// A thread could not be started.
    #[error("cannot start a thread: {0}")]
    Thread(#[from] std::io::Error),
    /// The driver stopped.
    #[error(transparent)]
    Halt(#[from] Halt),
    /// The driver thread panicked.
    #[error("the consensus thread panicked, which is a bug; the node is stopping to avoid sending unsafe messages")]
    Panicked,
}

impl From<ConsensusError> for Termination {
    fn from(error: ConsensusError) -> Self {
        let reason = match &error {
            ConsensusError::Identity(error) => error.reason(),
            ConsensusError::Record(RecordFileError::Refused(_) | RecordFileError::Missing(_))
            | ConsensusError::FloorNotRaised(..)
            | ConsensusError::Halt(Halt::Record(_)) => ExitReason::SigningRecordRefused,
            ConsensusError::Halt(Halt::Disk(DiskError::Corrupt(_)) | Halt::Diverged(_)) => ExitReason::DatabaseCorrupt,
            ConsensusError::Halt(Halt::SignedElsewhere(..)) => ExitReason::SignedElsewhere,
            ConsensusError::Halt(Halt::UpgradeRequired { .. }) => ExitReason::UpgradeRequired,
            ConsensusError::ChainId | ConsensusError::Halt(Halt::Disk(DiskError::Restart(_))) => {
                ExitReason::WrongGenesis
            }
            ConsensusError::Record(RecordFileError::Io { .. })
            | ConsensusError::Halt(Halt::Disk(DiskError::Failed(_)))
            | ConsensusError::Thread(_)
            | ConsensusError::Panicked => ExitReason::StorageFailed,
        };
        Self { reason, message: error.to_string() }
    }
}

/// The channel on which the threads that work for the driver report to it.
pub struct DriverInbox {
    sender: mpsc::UnboundedSender<Input>,
    receiver: mpsc::UnboundedReceiver<Input>,
}

impl Default for DriverInbox {
    fn default() -> Self {
        let (sender, receiver) = mpsc::unbounded_channel();
        Self { sender, receiver }
    }
}

impl DriverInbox {
    /// Returns a callback that starts a turn of the driver.
    pub fn waker(&self) -> SnapshotCallback {
        let sender = self.sender.clone();
        Box::new(move || {
            // The receiver is gone if the node is stopping.
            let _ = sender.send(Input::Tick);
        })
    }
}

/// Dependencies and settings of consensus.
pub struct ConsensusSetup {
    /// The chain.
    pub genesis: Arc<LoadedGenesis>,
    /// The restarts of the chain that are pinned here.
    pub restarts: Restarts,
    /// Where the signing record lives.
    pub signer: SignerDirectory,
    /// The node's consensus key.
    pub key: Arc<ConsensusKey>,
    /// Identity of the volume; see S1.
    pub volume_id: String,
    /// The protocol versions that this node supports and signals (P1).
    pub versions: Versions,
    /// Whether this node may sign at all.
    pub fence: Fence,
    /// When it verifies the transactions in batches.
    pub verification: Verification,
    /// The decompressed keys of senders.
    pub sender_keys: Arc<KeyCache>,
    /// The blocks and the ledger.
    pub store: ChainStore,
    /// Receives executed blocks.
    pub executed: ExecutedBlocks,
    /// Receives the receipts of the latest blocks, and their attestations.
    pub outcomes: RecentOutcomes,
    /// The exchange of snapshots with peers, whose messages and results pass through the consensus thread.
    pub snapshot_service: SnapshotService,
    /// Learns of each scheduled cut-off that is executed.
    pub snapshot_maker: SnapshotMaker,
    /// The snapshots, whose roots the driver needs for its votes.
    pub snapshot_store: SnapshotStore,
    /// The channel through which the snapshot maker wakes the driver.
    pub inbox: DriverInbox,
    /// The blocks that this node and its peers keep.
    pub history: History,
    /// The sending side of the network.
    pub network: NetworkHandle,
    /// Events from the `p2p` network.
    pub events: mpsc::Receiver<NetworkEvent>,
    /// Payloads from the `mempool`.
    pub payloads: mpsc::Receiver<PackedBatch>,
    /// Learns what becomes of its payloads, and whether they should end at the ticks of the wall clock (T6).
    pub pool: TransactionPool,
    /// Receives the node's status.
    pub status: StatusHandle,
    /// Metrics.
    pub metrics: ConsensusMetrics,
}

/// Why the thread exited without an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ended {
    /// A stop was requested.
    Stopped,
    /// A snapshot from peers will become the database at the next start.
    SnapshotReady,
}

/// The running thread.
pub struct Consensus {
    thread: JoinHandle<Result<Ended, ConsensusError>>,
    stop: oneshot::Sender<()>,
}

/// Lifecycle signals to and from the thread.
struct Signals {
    recovered: oneshot::Sender<()>,
    stopped: oneshot::Receiver<()>,
}

impl Consensus {
    /// Starts the thread and returns once it has re-executed the blocks whose effects the previous process did not
    /// write. The node therefore never reports an older state than it did before. [`Self::stop`] reports failures,
    /// including those of the recovery.
    pub async fn start(setup: ConsensusSetup) -> Result<Self, ConsensusError> {
        let (stop, stopped) = oneshot::channel();
        let (recovered, recovery) = oneshot::channel();
        let thread = supervision::permanent_thread("consensus", move || run(setup, Signals { recovered, stopped }))?;
        // An error means that the thread has ended.
        let _ = recovery.await;
        Ok(Self { thread, stop })
    }

    /// Stops the thread after its current turn and returns why it exited.
    pub fn stop(self) -> Result<Ended, ConsensusError> {
        // The thread may have ended already.
        let _ = self.stop.send(());
        self.thread.join().unwrap_or(Err(ConsensusError::Panicked))
    }
}

fn run(setup: ConsensusSetup, signals: Signals) -> Result<Ended, ConsensusError> {
    // Fault injection to test what observers see: this node ignores peers' reports that its key signs elsewhere (S5).
    #[cfg(feature = "planted")]
    bizra_simplex::planted::plant_on_thread(
        std::env::var_os("BIZRA_PLANTED").map(|_| bizra_simplex::planted::Bug::ClaimUnchecked),
    );
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
    runtime.block_on(recover_and_run(setup, signals))
}

async fn recover_and_run(setup: ConsensusSetup, mut signals: Signals) -> Result<Ended, ConsensusError> {
    let (mut event_loop, first) = start_driver(setup)?;
    let output = event_loop.recover(first)?;

    // The receiver is gone if the node is stopping.
    let _ = signals.recovered.send(());

    Ok(event_loop.run(output, &mut signals.stopped).await?)
}

/// The chain, volume and key that a signing record is bound to (S1).
pub fn binding(genesis_hash: Digest, volume_id: &str, public_key: [u8; 32]) -> Binding {
    Binding { genesis_hash, volume: Digest(Sha256::digest(volume_id.as_bytes()).into()), public_key }
}

/// Opens a validator's signing record, creating it on the first start with its key.
pub fn open_record(signer: &SignerDirectory, binding: &Binding) -> Result<(RecordFile, SigningRecord), ConsensusError> {
    let path = signer.record_path();
    if signer.may_create_record()? {
        RecordFile::create(&path, binding)?;
        signer.mark_record_created()?;
    }
    Ok(RecordFile::open(Path::new(&path), binding)?)
}

/// True if this key's signing record is permanently unusable, so that its past votes are unknown.
pub fn is_record_refused(signer: &SignerDirectory, binding: &Binding) -> Result<bool, ConsensusError> {
    if signer.may_create_record()? {
        return Ok(false);
    }
    match RecordFile::read(&signer.record_path(), binding) {
        Ok(_) => Ok(false),
        Err(RecordFileError::Missing(_) | RecordFileError::Refused(_)) => Ok(true),
        Err(error) => Err(error.into()),
    }
}

/// Opens the signing record, and checks that the key cannot sign in an epoch before the last pinned restart.
fn open_checked_record(setup: &ConsensusSetup) -> Result<(RecordFile, SigningRecord), ConsensusError> {
    let binding = binding(setup.genesis.hash, &setup.volume_id, setup.key.public_key());
    let (file, record) = open_record(&setup.signer, &binding)?;

    let floor_epoch = record.floor().0;
    if let Some(restart) = setup.restarts.last().filter(|restart| floor_epoch < restart.epoch) {
        return Err(ConsensusError::FloorNotRaised(restart.epoch, floor_epoch));
    }
    Ok((file, record))
}

/// Starts the driver and its threads. Also returns the driver's first output.
fn start_driver(setup: ConsensusSetup) -> Result<(EventLoop, Output), ConsensusError> {
    // A node that is not a validator now may become one in a later epoch.
    let (record_file, record) = open_checked_record(&setup)?;
    let ConsensusSetup { genesis, restarts, versions, store, metrics, .. } = setup;
    let epoch_blocks = genesis.genesis.parameters.epoch_blocks;
    let restart_height = restarts.last().map_or_default(|restart| restart.block.height);

    let chain = ChainId::new(&genesis.genesis.chain_id).ok_or(ConsensusError::ChainId)?;
    let DriverInbox { sender: inputs, receiver: results } = setup.inbox;
    let (verifier, _thread) = Verifier::start(PayloadVerifier::with_keys(chain, setup.sender_keys), inputs.clone())?;
    let clock = Clock::start();

    let blocks = store.blocks.clone();
    let executor = Executor::start(ExecutorSetup {
        store,
        executed: setup.executed,
        outcomes: setup.outcomes.clone(),
        pool: setup.pool.clone(),
        key: setup.key.public_key(),
        maker: setup.snapshot_maker,
        newer_version: Version(versions.supported.version().0.saturating_add(1)),
        inputs,
        metrics: metrics.clone(),
    })?;

    let summary = executor.summary.clone();
    let disk = NodeDisk::new(blocks, Some(record_file), summary, metrics.clone(), setup.snapshot_store)?;
    let settings = Settings {
        genesis_hash: genesis.hash,
        timing: Timing::default(),
        epoch_blocks: Some(epoch_blocks),
        versions,
        // No peer has proven a key yet. Until it does, a peer does not count as a validator, regardless of its name.
        nodes: BTreeMap::new(),
        restarts,
        fence: setup.fence,
        verification: setup.verification,
        aligned_from_bytes: bizra_driver::ALIGNED_FROM_BYTES,
    };
    let keys = NodeKeys::new(setup.key);
    let (driver, first) = Driver::start(settings, disk, keys, Some(record), clock.now(), now_milliseconds())?;

    let event_loop = EventLoop {
        driver,
        executor,
        snapshots: setup.snapshot_service,
        verifier,
        results,
        metrics,
        status: setup.status,
        pool: setup.pool,
        outcomes: setup.outcomes,
        payloads: setup.payloads,
        events: setup.events,
        network: setup.network,
        history: setup.history,
        clock,
        genesis_hash: genesis.hash,
        restart_height,
        supported: versions.supported,
    };
    Ok((event_loop, first))
}
