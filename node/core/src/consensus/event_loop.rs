//! The loop of the driver thread. Each iteration dispatches the last output, collects inputs and runs one driver turn.

use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use bizra_chain::PublicKey;
use bizra_driver::wire::PeerMessage;
use bizra_driver::{Destination, Driver, Halt, Input, Output};
use bizra_simplex::Protocol;
use bizra_simplex::types::{Digest, Height, Millis};
use tokio::sync::{mpsc, oneshot};

use super::clock_watch::ClockWatch;
use super::disk::{NodeDisk, disk_error};
use super::executor::Executor;
use super::keys::NodeKeys;
use super::metrics::ConsensusMetrics;
use super::runtime::{Ended, LOG_TARGET};
use super::status::{StatusUpdate, observe, publish};
use super::verifier::Verifier;
use crate::history::{History, HistoryRelay};
use crate::mempool::{PackedBatch, TransactionPool};
use crate::monitoring::StatusHandle;
use crate::monitoring::freshness::FreshnessTracker;
use crate::p2p::{Inbound, NetworkEvent, NetworkHandle, PeerId};
use crate::snapshot::{Progress, SnapshotService};
use crate::state::RecentOutcomes;
use crate::util::clock::now_milliseconds;

/// Maximum inputs per turn, which keeps turns short under a backlog.
const INPUTS_PER_TURN_MAX: usize = 512;

/// Maximum sleep between turns, and therefore the maximum interval between status updates.
const WAKE_MAX: Duration = Duration::from_secs(1);

/// Minimum interval between status updates. Each update wakes all watchers, and turns are frequent.
const STATUS_INTERVAL: Duration = Duration::from_millis(50);

/// The status is not updated after the executor or the sealer has been silent for this long. The node then counts as
/// stuck, as it would if the driver were.
const STAGE_SILENCE_MAX: Duration = Duration::from_secs(10);

/// The driver's monotonic clock.
#[derive(Clone, Copy)]
pub(super) struct Clock(Instant);

impl Clock {
    pub(super) fn start() -> Self {
        Self(Instant::now())
    }

    pub(super) fn now(self) -> Millis {
        Millis(self.0.elapsed().as_millis() as u64)
    }
}

/// The last moment at which the executor had no work or had finished a block.
struct ExecutorProgress {
    height: Height,
    at: Instant,
}

impl ExecutorProgress {
    fn now(height: Height) -> Self {
        Self { height, at: Instant::now() }
    }

    fn is_stuck(&self) -> bool {
        self.at.elapsed() >= STAGE_SILENCE_MAX
    }
}

/// The driver with its threads and channels. They stop in the order of the fields.
pub(super) struct EventLoop {
    pub(super) driver: Driver<NodeDisk, NodeKeys>,
    pub(super) executor: Executor,
    pub(super) snapshots: SnapshotService,
    pub(super) verifier: Verifier,
    /// The results of the verifier, the executor, the sealer and the snapshot maker.
    pub(super) results: mpsc::UnboundedReceiver<Input>,
    pub(super) metrics: ConsensusMetrics,
    pub(super) status: StatusHandle,
    pub(super) pool: TransactionPool,
    pub(super) outcomes: RecentOutcomes,
    pub(super) payloads: mpsc::Receiver<PackedBatch>,
    pub(super) events: mpsc::Receiver<NetworkEvent>,
    pub(super) network: NetworkHandle,
    pub(super) history: History,
    pub(super) clock: Clock,
    pub(super) genesis_hash: Digest,
    /// The height of the last pinned restart.
    pub(super) restart_height: Height,
    /// The highest protocol version that this node supports.
    pub(super) supported: Protocol,
}

impl EventLoop {
    /// Executes the blocks that the driver's `first` output names, and returns the output of the turn that follows.
    pub(super) fn recover(&mut self, first: Output) -> Result<Output, Halt> {
        for payload in self.driver.own_payloads() {
            self.pool.on_resumed(payload);
        }
        self.dispatch(first)?;
        self.executor.wait().map_err(Halt::Disk)?;

        let results = std::iter::from_fn(|| self.results.try_recv().ok());
        let output = self.driver.turn(self.clock.now(), now_milliseconds(), results)?;

        let core = self.driver.core();
        tracing::info!(
            target: LOG_TARGET,
            height = core.anchor().height().0,
            view = core.view().0,
            epoch = core.config().epoch.0,
            validator = core.config().me.map(|index| index.0),
            "consensus started"
        );
        Ok(output)
    }

    /// Runs turns until `stopped` resolves, a snapshot is ready or the driver halts.
    pub(super) async fn run(mut self, mut output: Output, stopped: &mut oneshot::Receiver<()>) -> Result<Ended, Halt> {
        let mut relay = HistoryRelay::new(self.history.clone(), self.network.clone(), self.genesis_hash);
        let mut status_due = Instant::now();
        let mut freshness = FreshnessTracker::default();
        let mut clock_watch = ClockWatch::default();
        let mut progress = ExecutorProgress::now(self.driver.executed());

        loop {
            let mut sleep = output.wake.map_or(WAKE_MAX, |wake| self.time_until(wake));
            self.dispatch(output)?;

            if !self.driver.is_executing() || self.driver.executed() > progress.height {
                progress = ExecutorProgress::now(self.driver.executed());
            }

            let until_status = status_due.saturating_duration_since(Instant::now());
            if until_status.is_zero() {
                self.update_status(&mut freshness, &progress);
                clock_watch.check(&self.driver, &self.metrics);
                status_due = Instant::now() + STATUS_INTERVAL;
            } else {
                sleep = sleep.min(until_status);
            }

            let mut inputs = Vec::new();
            match self.wait_for_input(&mut inputs, sleep, stopped).await? {
                ControlFlow::Continue(()) => {}
                ControlFlow::Break(Ended::SnapshotReady) => return Ok(Ended::SnapshotReady),
                ControlFlow::Break(Ended::Stopped) => {
                    self.executor.finish().and_then(|()| self.driver.into_disk().close()).map_err(Halt::Disk)?;
                    return Ok(Ended::Stopped);
                }
            }
            self.take_queued_inputs(&mut inputs);
            inputs.push(Input::Tick);
            let inputs = relay.filter(inputs, self.driver.disk()).map_err(Halt::Disk)?;

            self.metrics.turns.inc();
            let timer = self.metrics.turn_seconds.start_timer();
            output = self.driver.turn(self.clock.now(), now_milliseconds(), inputs)?;
            timer.observe_duration();
        }
    }

    fn time_until(&self, wake: Millis) -> Duration {
        Duration::from_millis(wake.0.saturating_sub(self.clock.now().0))
    }

    /// Waits up to `sleep` for the first input of a turn, or for a reason to end.
    async fn wait_for_input(
        &mut self,
        inputs: &mut Vec<Input>,
        sleep: Duration,
        stopped: &mut oneshot::Receiver<()>,
    ) -> Result<ControlFlow<Ended>, Halt> {
        tokio::select! {
            biased;
            _ = stopped => return Ok(ControlFlow::Break(Ended::Stopped)),
            Some(result) = self.snapshots.outcome() => {
                result.map_err(|error| Halt::Disk(disk_error(error)))?;
                return Ok(ControlFlow::Break(Ended::SnapshotReady));
            }
            Some(input) = self.results.recv() => inputs.push(input),
            Some(event) = self.events.recv() => inputs.extend(self.handle_event(event)),
            Some(batch) = self.payloads.recv() => inputs.push(Input::Payload(batch.payload)),
            () = tokio::time::sleep(sleep.min(WAKE_MAX)) => {}
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Adds the inputs that are already waiting, with the same priorities as [`Self::wait_for_input`].
    fn take_queued_inputs(&mut self, inputs: &mut Vec<Input>) {
        while inputs.len() < INPUTS_PER_TURN_MAX {
            if let Ok(input) = self.results.try_recv() {
                inputs.push(input);
            } else if let Ok(event) = self.events.try_recv() {
                inputs.extend(self.handle_event(event));
            } else if let Ok(batch) = self.payloads.try_recv() {
                inputs.push(Input::Payload(batch.payload));
            } else {
                break;
            }
        }
    }

    /// Converts a network event to a driver input. The driver identifies peers by their `p2p` ids.
    fn handle_event(&self, event: NetworkEvent) -> Option<Input> {
        match event {
            NetworkEvent::Frame(inbound) => self.handle_frame(inbound),
            NetworkEvent::Proven(peer, key) => {
                // Ignore a late event from a peer that has been removed.
                let name = self.network.name(peer)?;
                tracing::info!(
                    target: LOG_TARGET,
                    peer = name,
                    public_key = hex::encode(key),
                    "a peer has proven its consensus key"
                );
                Some(Input::Holder(peer.0, Some(PublicKey(key))))
            }
            NetworkEvent::Removed(peer) => Some(Input::Holder(peer.0, None)),
            NetworkEvent::Connected(peer) => Some(Input::Connected(peer.0)),
            NetworkEvent::Disconnected(_) => None,
        }
    }

    /// Returns the message in a frame, unless it is dropped or belongs to the history or the snapshot service.
    fn handle_frame(&self, inbound: Inbound) -> Option<Input> {
        let from = inbound.from;
        let message = match PeerMessage::decode(inbound.frame) {
            Ok(message) => message,
            Err(error) => {
                self.metrics.malformed_frames.inc();
                self.network.malformed(from, &error);
                return None;
            }
        };

        if message.is_question() && !self.network.allows_request(from, message.lookups()) {
            return None;
        }

        let message = self.history.take(from, message, &self.network)?;
        let message = self.snapshots.take(from, message)?;
        Some(Input::Message(from.0, message))
    }

    /// Passes the output of a turn to the executor, the mempool, the peers and the verifier.
    fn dispatch(&self, output: Output) -> Result<(), Halt> {
        self.executor.execute(output.execute).map_err(Halt::Disk)?;

        for payload in &output.returned {
            self.pool.on_returned(payload);
        }

        for attested in output.attested {
            self.outcomes.attest(attested);
        }

        let aligned_peers = self.driver.aligned_peers();
        self.pool.set_aligned(aligned_peers.is_some());
        self.verifier.expect(aligned_peers.unwrap_or(0));

        let peers = self.network.senders();
        for (destination, message) in output.sends {
            let is_batch_broadcast =
                matches!(destination, Destination::All) && matches!(message, PeerMessage::Batch(_));
            if is_batch_broadcast {
                peers.only(|peer| self.driver.pushes_to(peer.0)).send_message(destination, &message);
            } else {
                peers.send_message(destination, &message);
            }
        }

        for batch in output.verify {
            if !self.verifier.check(batch) {
                tracing::error!(target: LOG_TARGET, "the verifier thread has exited");
            }
        }

        for node in output.blamed {
            self.network.malformed(PeerId(node), &"it signed an invalid batch, or sent an invalid signature");
        }

        for (first, second) in output.evidence {
            self.metrics.evidence.inc();
            tracing::error!(
                target: LOG_TARGET,
                validator = first.signer.0,
                ?first,
                ?second,
                "equivocation: a validator signed conflicting votes"
            );
        }
        Ok(())
    }

    /// Exchanges the slowly changing state between the driver and the other components, and publishes the status.
    fn update_status(&mut self, freshness: &mut FreshnessTracker, progress: &ExecutorProgress) {
        let snapshot = self.snapshots.progress();
        self.driver.pause_ranges(snapshot.is_some_and(Progress::is_downloading));

        let history = self.history.summary();
        self.snapshots.heights(self.driver.executed(), self.driver.network_height(), history.is_next_block_lost);
        self.driver.set_short_of_space(self.pool.is_short_of_space());
        self.driver.set_sources(history.sources.iter().map(|peer| peer.0).collect());
        self.driver.set_upstreams(self.network.upstreams().iter().map(|peer| peer.0).collect());

        let ledger = self.executor.summary.lock().clone();
        let observation = observe(&self.driver, self.restart_height, &self.status, snapshot);
        let assessment = freshness.assess(observation, Instant::now());
        if !progress.is_stuck() {
            let update =
                StatusUpdate { supported: self.supported, ledger: &ledger, assessment, snapshot, history: &history };
            publish(&self.driver, &update, &self.network, &self.status, &self.metrics);
        }
    }
}
