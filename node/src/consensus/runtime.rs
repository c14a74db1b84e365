//! The driver thread. Each iteration collects inputs, runs one driver turn and dispatches the output.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use bizra_chain::{PublicKey, Restarts};
use bizra_driver::signing_record::{Binding, SigningRecord};
use bizra_driver::wire::PeerMessage;
use bizra_driver::{DiskError, Driver, Fence, Halt, Input, Output, Settings, Verification, Versions};
use bizra_proto::exit::{ExitReason, Termination};
use bizra_simplex::types::{Digest, Epoch, Millis};
use bizra_simplex::{Timing, Version};
use bizra_transaction::ChainId;
use sha2::{Digest as _, Sha256};
use tokio::sync::{mpsc, oneshot};

use super::disk::{NodeDisk, disk_error};
use super::executor::{ExecutedBlocks, Executor, ExecutorSetup};
use super::keys::NodeKeys;
use super::metrics::ConsensusMetrics;
use super::record_file::{RecordFile, RecordFileError};
use super::status::{observe, publish};
use super::verifier::Verifier;
use crate::chain_store::ChainStore;
use crate::clock::now_milliseconds;
use crate::configuration::LoadedGenesis;
use crate::history::{History, HistoryRelay};
use crate::identity::{ConsensusKey, IdentityError, SignerFolder};
use crate::mempool::{KeyCache, PackedBatch, PayloadVerifier};
use crate::monitoring::StatusHandle;
use crate::monitoring::freshness::FreshnessTracker;
use crate::p2p::{NetworkEvent, NetworkHandle, PeerId};
use crate::snapshot::{Progress, SnapshotMaker, SnapshotService, SnapshotSetup};
use crate::supervision;

/// Maximum inputs per turn, which keeps turns short under a backlog.
const INPUTS_PER_TURN_MAX: usize = 512;

/// Maximum sleep between turns, and therefore the maximum interval between status updates.
const WAKE_MAX: Duration = Duration::from_secs(1);

/// Minimum interval between status updates. Each update wakes all watchers, and turns are frequent.
const STATUS_INTERVAL: Duration = Duration::from_millis(50);

/// The status is not updated after the executor or the sealer has been silent for this long. The node then counts as
/// stuck, as it would if the driver were.
const STAGE_SILENCE_MAX: Duration = Duration::from_secs(10);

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

/// Receives the payloads that consensus returns unordered.
pub type ReturnedPayloads = Box<dyn Fn(&[u8]) + Send>;

/// Dependencies and settings of consensus.
pub struct ConsensusSetup {
    /// The chain.
    pub genesis: Arc<LoadedGenesis>,
    /// The restarts of the chain that are pinned here.
    pub restarts: Restarts,
    /// Where the signing record lives.
    pub signer: SignerFolder,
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
    /// The exchange of snapshots with peers, whose messages and results pass through the consensus thread.
    pub snapshots: SnapshotSetup,
    /// The blocks that this node and its peers keep.
    pub history: History,
    /// The sending side of the network.
    pub network: NetworkHandle,
    /// Events from the `p2p` network.
    pub events: mpsc::Receiver<NetworkEvent>,
    /// Payloads from the `mempool`.
    pub payloads: mpsc::Receiver<PackedBatch>,
    /// Receives the payloads that this node may no longer submit to the chain.
    pub returned: ReturnedPayloads,
    /// Learns after each turn whether batches should end at the ticks of the wall clock (T6).
    pub aligned: Box<dyn Fn(bool) + Send>,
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
    bizra_simplex::planted::plant(
        std::env::var_os("BIZRA_PLANTED").map(|_| bizra_simplex::planted::Bug::ClaimUnchecked),
    );
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
    runtime.block_on(turns(setup, signals))
}

/// The chain, volume and key that a signing record is bound to (S1).
pub fn binding(genesis_hash: Digest, volume_id: &str, public_key: [u8; 32]) -> Binding {
    Binding { genesis_hash, volume: Digest(Sha256::digest(volume_id.as_bytes()).into()), public_key }
}

/// Opens a validator's signing record, creating it on the first start with its key.
pub fn open_record(signer: &SignerFolder, binding: &Binding) -> Result<(RecordFile, SigningRecord), ConsensusError> {
    let path = signer.record_path();
    if signer.may_make_record() {
        RecordFile::create(&path, binding)?;
        signer.record_made()?;
    }
    Ok(RecordFile::open(Path::new(&path), binding)?)
}

/// True if this key's signing record is permanently unusable, so that its past votes are unknown.
pub fn is_record_refused(signer: &SignerFolder, binding: &Binding) -> Result<bool, ConsensusError> {
    if signer.may_make_record() {
        return Ok(false);
    }
    match RecordFile::read(&signer.record_path(), binding) {
        Ok(_) => Ok(false),
        Err(RecordFileError::Missing(_) | RecordFileError::Refused(_)) => Ok(true),
        Err(error) => Err(error.into()),
    }
}

async fn turns(setup: ConsensusSetup, Signals { recovered, mut stopped }: Signals) -> Result<Ended, ConsensusError> {
    let ConsensusSetup {
        genesis,
        restarts,
        signer,
        key,
        volume_id,
        versions,
        fence,
        verification,
        sender_keys,
        store,
        executed,
        snapshots,
        history,
        network,
        mut events,
        mut payloads,
        returned,
        aligned,
        status,
        metrics,
    } = setup;
    let settings = Settings {
        genesis_hash: genesis.hash,
        timing: Timing::default(),
        epoch_blocks: Some(genesis.genesis.parameters.epoch_blocks),
        versions,
        // No peer has proven a key yet. Until it does, a peer does not count as a validator, regardless of its name.
        nodes: BTreeMap::new(),
        restarts,
        fence,
        verification,
        aligned_from_bytes: bizra_driver::ALIGNED_FROM_BYTES,
    };
    // A node that is not a validator now may become one in a later epoch.
    let binding = binding(genesis.hash, &volume_id, key.public_key());
    let (file, record) = open_record(&signer, &binding)?;
    if let Some(restart) = settings.restarts.last().filter(|restart| record.floor().0 < restart.epoch) {
        return Err(ConsensusError::FloorNotRaised(restart.epoch, record.floor().0));
    }
    let restart_height = settings.restarts.last().map(|restart| restart.block.height).unwrap_or_default();
    let keys = NodeKeys::new(key);
    let chain = ChainId::new(&genesis.genesis.chain_id).ok_or(ConsensusError::ChainId)?;
    let (answers, mut answered) = mpsc::unbounded_channel();
    let made = answers.clone();
    let (verifier, _thread) = Verifier::start(PayloadVerifier::with_keys(chain, sender_keys), answers.clone())?;
    let clock = Instant::now();
    let now = || Millis(clock.elapsed().as_millis() as u64);
    // A vote may be waiting for a snapshot. A tick makes the driver check again.
    let made = Box::new(move || {
        let _ = made.send(Input::Tick);
    });
    let kept = snapshots.store.clone();
    let maker =
        SnapshotMaker::start(store.database(), store.blocks.clone(), kept.clone(), made, metrics.snapshots.clone())?;
    let (ready, mut snapshot_ready) = oneshot::channel();
    let service = SnapshotService::start(snapshots, ready)?;
    let (blocks, newer_version) = (store.blocks.clone(), Version(versions.supported.version().0.saturating_add(1)));
    let executor = Executor::start(ExecutorSetup {
        store,
        executed,
        maker,
        newer_version,
        inputs: answers,
        metrics: metrics.clone(),
    })?;
    let kept = (kept, genesis.genesis.parameters.epoch_blocks);
    let disk = NodeDisk::new(blocks, Some(file), executor.summary.clone(), metrics.clone(), kept)?;
    let dispatch = |mut output: Output, driver: &Driver<NodeDisk, NodeKeys>| {
        let blocks = std::mem::take(&mut output.execute);
        executor.execute(blocks, driver.core().config().me.is_some()).map_err(Halt::Disk)?;
        for payload in &output.returned {
            returned(payload);
        }
        let peers = driver.aligned_peers();
        aligned(peers.is_some());
        verifier.expect(peers.unwrap_or(0));
        dispatch(output, driver, &network, &verifier, &metrics);
        Ok::<_, Halt>(())
    };

    let (mut driver, first) = Driver::start(settings, disk, keys, Some(record), now(), now_milliseconds())?;
    dispatch(first, &driver)?;
    executor.wait().map_err(Halt::Disk)?;
    let mut output = driver.turn(now(), now_milliseconds(), std::iter::from_fn(|| answered.try_recv().ok()))?;
    tracing::info!(
        height = driver.core().anchor().height().0,
        view = driver.core().view().0,
        epoch = driver.core().config().epoch.0,
        validator = driver.core().config().me.map(|index| index.0),
        "consensus started"
    );
    // The receiver is gone if the node is stopping.
    let _ = recovered.send(());
    let mut relay = HistoryRelay::new(history.clone(), network.clone(), genesis.hash);
    let (mut status_due, mut freshness) = (Instant::now(), FreshnessTracker::default());
    let mut progressed = (driver.executed(), Instant::now());
    loop {
        let mut sleep = output.wake.map_or(WAKE_MAX, |wake| Duration::from_millis(wake.0.saturating_sub(now().0)));
        dispatch(output, &driver)?;
        if !driver.is_executing() || driver.executed() > progressed.0 {
            progressed = (driver.executed(), Instant::now());
        }
        let until_status = status_due.saturating_duration_since(Instant::now());
        if until_status.is_zero() {
            let progress = service.progress();
            driver.pause_ranges(progress.is_some_and(Progress::is_downloading));
            let kept = history.summary();
            service.heights(driver.executed(), driver.network_height(), kept.is_next_block_lost);
            driver.set_sources(kept.sources.iter().map(|peer| peer.0).collect());
            driver.set_upstreams(network.upstreams().iter().map(|peer| peer.0).collect());
            let ledger = executor.summary.lock().clone();
            driver.set_pace(ledger.pace);
            let assessment = freshness.assess(observe(&driver, restart_height, &status, progress), Instant::now());
            if progressed.1.elapsed() < STAGE_SILENCE_MAX {
                publish(
                    &driver,
                    (versions.supported, &ledger),
                    &network,
                    &status,
                    &metrics,
                    (assessment, progress),
                    &kept,
                );
            }
            status_due = Instant::now() + STATUS_INTERVAL;
        } else {
            sleep = sleep.min(until_status);
        }
        let mut inputs = Vec::new();
        tokio::select! {
            biased;
            _ = &mut stopped => {
                executor.finish().and_then(|()| driver.into_disk().close()).map_err(Halt::Disk)?;
                return Ok(Ended::Stopped);
            }
            Ok(result) = &mut snapshot_ready => {
                result.map_err(|error| Halt::Disk(disk_error(error)))?;
                return Ok(Ended::SnapshotReady);
            }
            Some(input) = answered.recv() => inputs.push(input),
            Some(event) = events.recv() => inputs.extend(input(event, &network, &service, &history, &metrics)),
            Some(batch) = payloads.recv() => inputs.push(Input::Payload(batch.payload)),
            () = tokio::time::sleep(sleep.min(WAKE_MAX)) => {}
        }
        while inputs.len() < INPUTS_PER_TURN_MAX {
            if let Ok(input) = answered.try_recv() {
                inputs.push(input);
            } else if let Ok(event) = events.try_recv() {
                inputs.extend(input(event, &network, &service, &history, &metrics));
            } else if let Ok(batch) = payloads.try_recv() {
                inputs.push(Input::Payload(batch.payload));
            } else {
                break;
            }
        }
        inputs.push(Input::Tick);
        let inputs = relay.filter(inputs, driver.disk()).map_err(Halt::Disk)?;
        metrics.turns.inc();
        let timer = metrics.turn_seconds.start_timer();
        output = driver.turn(now(), now_milliseconds(), inputs)?;
        timer.observe_duration();
    }
}

fn dispatch(
    output: Output,
    driver: &Driver<NodeDisk, NodeKeys>,
    network: &NetworkHandle,
    verifier: &Verifier,
    metrics: &ConsensusMetrics,
) {
    let peers = network.senders();
    for (destination, message) in output.sends {
        if let (bizra_driver::Destination::All, PeerMessage::Batch(_)) = (destination, &message) {
            peers.only(|peer| driver.pushes_to(peer.0)).send_message(destination, &message);
        } else {
            peers.send_message(destination, &message);
        }
    }
    for batch in output.verify {
        if !verifier.check(batch) {
            tracing::error!("the verifier thread has exited");
        }
    }
    for node in output.blamed {
        network.malformed(PeerId(node), &"it signed an invalid batch, or sent an invalid signature");
    }
    for (first, second) in output.evidence {
        metrics.evidence.inc();
        tracing::error!(
            validator = first.signer.0,
            ?first,
            ?second,
            "equivocation: a validator signed conflicting votes"
        );
    }
}

/// Converts a network event to a driver input. The driver identifies peers by their `p2p` ids.
fn input(
    event: NetworkEvent,
    network: &NetworkHandle,
    service: &SnapshotService,
    history: &History,
    metrics: &ConsensusMetrics,
) -> Option<Input> {
    match event {
        NetworkEvent::Frame(inbound) => {
            let from = inbound.from;
            match PeerMessage::decode(inbound.frame) {
                Ok(request) if request.is_question() && !network.allows_request(from, request.lookups()) => None,
                Ok(message) => {
                    let message = service.take(from, history.take(from, message, network)?)?;
                    Some(Input::Message(from.0, message))
                }
                Err(error) => {
                    metrics.malformed_frames.inc();
                    network.malformed(from, &error);
                    None
                }
            }
        }
        // Ignore a late event from a peer that has been removed.
        NetworkEvent::Proven(peer, key) => {
            let name = network.name(peer)?;
            tracing::info!(peer = name, public_key = hex::encode(key), "a peer has proven its consensus key");
            Some(Input::Holder(peer.0, Some(PublicKey(key))))
        }
        NetworkEvent::Removed(peer) => Some(Input::Holder(peer.0, None)),
        NetworkEvent::Connected(peer) => Some(Input::Connected(peer.0)),
        NetworkEvent::Disconnected(_) => None,
    }
}
