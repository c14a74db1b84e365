//! The stages of the startup that admit transactions and order them.

use std::sync::Arc;

use bizra_driver::{Fence, Verification, Versions};
use bizra_proto::exit::Termination;
use bizra_proto::v1::{Freshness, NodeStatus};
use bizra_simplex::{Protocol, Version};
use tokio::sync::mpsc;

use super::Startup;
use super::storage::{Storage, Upkeep};
use crate::chain_store::ChainStore;
use crate::configuration::SigningConfiguration;
use crate::consensus::{Consensus, ConsensusError, ConsensusMetrics, ConsensusSetup, DriverInbox};
use crate::event_store::EventWriter;
use crate::identity::SignerDirectory;
use crate::mempool::{
    KeyCache, KeyPreloader, PackedBatch, PoolSetup, Role, TransactionMetrics, TransactionPool, VoteDomains,
};
use crate::monitoring::freshness::is_stale;
use crate::p2p::{Network, NetworkEvent, NetworkHandle};
use crate::relay::{RelaySetup, relay_endpoint};
use crate::snapshot::{SnapshotMaker, SnapshotService, SnapshotSetup};
use crate::state::{BlockOutcome, RecentOutcomes};
use crate::util::memory;

/// Maximum payloads queued for the driver. Beyond this, clients must retry their submissions.
const PAYLOADS_WAITING_MAX: usize = 64;

/// What the earlier stages have created for the consensus thread alone.
pub(super) struct ConsensusParts {
    pub(super) signer: SignerDirectory,
    pub(super) versions: Versions,
    pub(super) verification: Verification,
    pub(super) sender_keys: Arc<KeyCache>,
    pub(super) store: ChainStore,
    pub(super) event_writer: EventWriter,
    pub(super) outcomes: RecentOutcomes,
    pub(super) events: mpsc::Receiver<NetworkEvent>,
    pub(super) payloads: mpsc::Receiver<PackedBatch>,
    pub(super) metrics: ConsensusMetrics,
}

impl Startup<'_> {
    fn fence(&self) -> Fence {
        match self.configuration.signing {
            SigningConfiguration::Allowed => Fence::Open,
            SigningConfiguration::Fenced => Fence::Closed,
        }
    }

    pub(super) fn key_cache(&self, upkeep: &Upkeep) -> Arc<KeyCache> {
        // An archive that replays its history needs the spare memory for a second database.
        let limit_bytes =
            if upkeep.backfill.is_some() { Some(0) } else { memory::limit_bytes(memory::CGROUP.as_ref()) };
        Arc::new(KeyCache::new(self.storage.ledger(), limit_bytes))
    }

    /// Returns the pool with its two outlets, to the relay and to consensus, and the thread that fills `keys`.
    pub(super) fn start_mempool(
        &self,
        network: &Network,
        Upkeep { volume, .. }: &Upkeep,
        keys: Arc<KeyCache>,
        metrics: TransactionMetrics,
    ) -> Result<(RelaySetup, mpsc::Receiver<PackedBatch>, KeyPreloader), Termination> {
        let identity = &self.identity;
        let status = &self.telemetry.status;

        let is_appointed = identity.is_appointed();
        let fence = self.fence();
        let role = status.follow(move |status| role(status, is_appointed, fence));
        let preloader = KeyPreloader::start(Arc::clone(&keys), role.clone(), &metrics).map_err(ConsensusError::from)?;

        let restarts = identity.restarts.consensus();
        let genesis_hash = identity.genesis.hash;
        let domains: VoteDomains = Arc::new(move |epoch| restarts.domain(genesis_hash, epoch));

        let (consensus, payloads) = mpsc::channel(PAYLOADS_WAITING_MAX);
        let (relay, outgoing) = mpsc::unbounded_channel();
        let ledger = self.storage.ledger();
        let pool = TransactionPool::start(PoolSetup {
            chain: identity.chain,
            domains,
            ledger: ledger.clone(),
            keys,
            role,
            protocol: status.follow(protocol),
            metrics,
            consensus,
            relay,
        })?;
        pool.set_volume_low(volume.state().borrow().is_low);

        let current = status.follow(|status| status.freshness() == Freshness::Current);
        network.open_relay(relay_endpoint(pool.clone(), volume.state(), current, self.shutdown.subscribe()));

        let relaying = RelaySetup { pool, ledger, network: network.handle(), connector: network.connector(), outgoing };
        Ok((relaying, payloads, preloader))
    }

    /// Starts the thread that creates snapshots. It wakes the driver after each, because a vote may be waiting for it.
    fn start_snapshot_maker(
        &self,
        inbox: &DriverInbox,
        metrics: &ConsensusMetrics,
    ) -> Result<SnapshotMaker, ConsensusError> {
        let Storage { database, blocks, snapshots, .. } = &self.storage;
        let metrics = metrics.snapshots.clone();
        let restarts = self.identity.restarts.consensus();
        Ok(SnapshotMaker::start(database.clone(), blocks.clone(), restarts, snapshots.clone(), inbox.waker(), metrics)?)
    }

    /// Starts the thread that exchanges snapshots with peers. It must read the database before any block is executed.
    fn start_snapshot_service(
        &self,
        network: &NetworkHandle,
        upkeep: &Upkeep,
    ) -> Result<SnapshotService, ConsensusError> {
        let Self { configuration, identity, storage, .. } = self;
        let setup = SnapshotSetup {
            genesis: Arc::clone(&identity.genesis),
            restarts: identity.restarts.consensus(),
            configuration: configuration.sync,
            archive: configuration.retention.archive,
            writes_backup: upkeep.backup.is_some(),
            empty: storage.is_empty,
            database: storage.database.clone(),
            blocks: storage.blocks.clone(),
            store: storage.snapshots.clone(),
            folders: storage.folders.clone(),
            network: network.clone(),
        };
        Ok(SnapshotService::start(setup)?)
    }

    /// Returns once the blocks that the previous process had executed are executed again.
    pub(super) async fn start_consensus(
        &self,
        RelaySetup { pool, network, .. }: &RelaySetup,
        upkeep: &Upkeep,
        parts: ConsensusParts,
    ) -> Result<Consensus, Termination> {
        let ConsensusParts {
            signer,
            versions,
            verification,
            sender_keys,
            store,
            event_writer,
            outcomes,
            events,
            payloads,
            metrics,
        } = parts;
        let Self { configuration, identity, telemetry, storage, .. } = self;

        let inbox = DriverInbox::default();
        let snapshot_maker = self.start_snapshot_maker(&inbox, &metrics)?;
        let snapshot_service = self.start_snapshot_service(network, upkeep)?;

        let executed_pool = pool.clone();
        let spans = telemetry.traces.clone();

        let setup = ConsensusSetup {
            genesis: Arc::clone(&identity.genesis),
            restarts: identity.restarts.consensus(),
            signer,
            key: Arc::clone(&identity.key),
            volume_id: configuration.volume_id.clone(),
            versions,
            fence: self.fence(),
            verification,
            sender_keys,
            store,
            executed: Box::new(move |outcome: Arc<BlockOutcome>| {
                executed_pool.on_finalized(&outcome);
                event_writer.applied(outcome.height);
                spans.executed(&outcome);
            }),
            outcomes,
            snapshot_service,
            snapshot_maker,
            snapshot_store: storage.snapshots.clone(),
            inbox,
            history: upkeep.archives.history(),
            network: network.clone(),
            events,
            payloads,
            pool: pool.clone(),
            status: telemetry.status.clone(),
            metrics,
        };
        Ok(Consensus::start(setup).await?)
    }
}

fn protocol(status: &NodeStatus) -> Protocol {
    Protocol::known(Version(status.protocol_version)).unwrap_or(Protocol::V1)
}

/// Batches must be signed by a key in the validator set, and a node can join or leave the set while it runs.
fn role(status: &NodeStatus, is_appointed: bool, fence: Fence) -> Role {
    let is_member = if status.total_power == 0 { is_appointed } else { status.power > 0 };
    match status.freshness() {
        freshness if is_member && fence == Fence::Open && !is_stale(freshness) => Role::Orders,
        Freshness::Current if !is_member => Role::Relays,
        _ => Role::Refuses,
    }
}

#[cfg(test)]
mod tests {
    use bizra_proto::v1::SyncState;

    use super::*;

    #[test]
    fn a_full_node_relays_during_a_short_lag_but_not_once_it_is_stale() {
        let mut status = NodeStatus { total_power: 4, ..NodeStatus::default() };
        status.set_sync_state(SyncState::CatchingUp);
        for (freshness, expected) in [
            (Freshness::Unspecified, Role::Refuses),
            (Freshness::Current, Role::Relays),
            (Freshness::Behind, Role::Refuses),
            (Freshness::Unconfirmed, Role::Refuses),
        ] {
            status.set_freshness(freshness);
            assert_eq!(role(&status, false, Fence::Open), expected, "{freshness:?}");
        }
    }
}
