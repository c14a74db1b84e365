//! A whole node in one process: starts every component in stages, connects them through their handles, and stops them.

mod identity;
mod network;
mod ordering;
mod serving;
mod storage;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bizra_driver::{Verification, Versions};
use bizra_proto::exit::{ExitReason, Termination};
use futures::future::OptionFuture;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use self::identity::{Identity, Telemetry, load_tls};
use self::network::Peers;
use self::ordering::ConsensusParts;
use self::storage::{Storage, Upkeep};
use crate::api::ApiError;
use crate::api::admin::AdminEndpoint;
use crate::backup::{Backfill, BackupSettings};
use crate::configuration::Configuration;
use crate::consensus::{Consensus, ConsensusError, Ended};
use crate::event_store::{self, Lineage};
use crate::mempool::{KeyPreloader, TransactionPool};
use crate::monitoring::{MonitoringEndpoint, MonitoringListener, StatusHandle};
use crate::p2p::{Network, TlsMaterial};
use crate::peering::{Peering, PeeringTasks};
use crate::recovery::RecoveryError;
use crate::retention::Pruner;
use crate::snapshot::DatabaseFolders;
use crate::state::{LedgerError, RecentOutcomes};
use crate::supervision::Supervisor;
use crate::volume::detect_full_volume;

/// The settings of a node that are not in its configuration file.
#[derive(Clone, Debug)]
pub struct NodeOptions {
    /// The protocol versions that it supports and votes for.
    pub versions: Versions,
    /// When it verifies the transactions in batches.
    pub verification: Verification,
    /// Where it writes a backup.
    pub backup: Option<BackupSettings>,
    /// The socket of `listen.monitoring`, if it is already bound.
    pub monitoring: Option<MonitoringListener>,
}

impl From<Versions> for NodeOptions {
    fn from(versions: Versions) -> Self {
        Self { versions, verification: Verification::AsValidator, backup: None, monitoring: None }
    }
}

/// What the first stages of the startup provide to the later ones.
struct Startup<'a> {
    configuration: Configuration,
    configuration_file: &'a Path,
    identity: Identity,
    telemetry: Telemetry,
    tls: Option<TlsMaterial>,
    storage: Storage,
    shutdown: watch::Sender<bool>,
}

/// The parts of a running node, in the order in which they stop.
pub struct Node {
    pool: TransactionPool,
    shutdown: watch::Sender<bool>,
    servers: Vec<JoinHandle<Result<(), ApiError>>>,
    relays: [JoinHandle<()>; 3],
    consensus: Consensus,
    admin: Option<AdminEndpoint>,
    peering: Option<(Peering, PeeringTasks)>,
    network: Network,
    monitoring: MonitoringEndpoint,
    status: StatusHandle,
    upkeep: Upkeep,
    pruner: Pruner,
    preloader: KeyPreloader,
    supervisor: Supervisor,
    data_dir: PathBuf,
    /// The configuration, with the settings that were reloaded since the start.
    active: watch::Receiver<Configuration>,
}

impl Node {
    /// Validates and opens everything, and returns once the node participates in the network. On an error, nothing is
    /// left running. `configuration_file` is the source of `configuration`, and is watched for new peers.
    pub async fn start(configuration: Configuration, configuration_file: &Path) -> Result<Self, Termination> {
        Self::start_with(configuration, configuration_file, Versions::LATEST.into()).await
    }

    /// Like [`Self::start`], with the given options.
    pub async fn start_with(
        configuration: Configuration,
        configuration_file: &Path,
        options: NodeOptions,
    ) -> Result<Self, Termination> {
        let supervisor = Supervisor::default();
        supervisor
            .scope(Box::pin(Self::start_parts(configuration, configuration_file, options, supervisor.clone())))
            .await
    }

    async fn start_parts(
        configuration: Configuration,
        configuration_file: &Path,
        NodeOptions { versions, verification, backup, monitoring }: NodeOptions,
        supervisor: Supervisor,
    ) -> Result<Self, Termination> {
        crate::util::parallel::start();
        let (mut identity, signer) = Identity::load(&configuration)?;
        let (telemetry, metrics, monitoring) = Telemetry::start(&configuration, &identity, monitoring)?;
        let tls = load_tls(&configuration, &signer)?;
        let (storage, store) =
            Storage::open(&configuration, &mut identity, backup.as_ref(), metrics.ledger, &supervisor)?;
        storage.database.count_failed_reads_in(metrics.read_failures);
        let data_dir = configuration.data_dir.clone();
        let shutdown = watch::Sender::new(false);
        let startup = Startup { configuration, configuration_file, identity, telemetry, tls, storage, shutdown };
        let Startup { identity, storage, .. } = &startup;

        let (peers, events) = Peers::connect(&startup).await?;
        let (upkeep, retention) = Upkeep::start(&startup, peers.network.handle(), backup)?;
        let (admin, ports) = startup.bind(&peers, &upkeep).await?;
        let Peers { network, peering, active } = peers;

        let sender_keys = startup.key_cache(&upkeep);
        let (relaying, payloads, preloader) =
            startup.start_mempool(&network, &upkeep, Arc::clone(&sender_keys), metrics.transactions)?;
        let (event_writer, event_log) = event_store::open(storage.database.clone(), Arc::new(storage.blocks.clone()))?;
        let event_log = event_log.with_lineage(Lineage::new(identity.genesis.hash, identity.restarts.branches()));
        let pruner =
            Pruner::start(retention, data_dir.clone(), metrics.pruning_failures).map_err(ConsensusError::from)?;
        let outcomes = RecentOutcomes::default();
        let owned = ConsensusParts {
            signer,
            versions,
            verification,
            sender_keys,
            store,
            event_writer,
            outcomes: outcomes.clone(),
            events,
            payloads,
            metrics: metrics.consensus,
        };
        let consensus = startup.start_consensus(&relaying, &upkeep, owned).await?;

        let peering = peering.map(|peering| {
            let tasks = peering.start(&network, storage.ledger(), active.clone(), startup.shutdown.subscribe());
            (peering, tasks)
        });
        let pool = relaying.pool.clone();
        let api = startup.api(pool.clone(), event_log, metrics.api).with_outcomes(outcomes);
        let maintenance = peering.as_ref().map(|(peering, _)| peering.clone());
        let servers = startup.serve(api, admin.as_ref(), ports, maintenance);
        let relays = startup.start_relays(relaying, &upkeep);
        let Startup { shutdown, telemetry: Telemetry { status, .. }, .. } = startup;
        Ok(Self {
            pool,
            shutdown,
            servers,
            relays,
            consensus,
            admin,
            peering,
            network,
            monitoring,
            status,
            upkeep,
            pruner,
            preloader,
            supervisor,
            data_dir,
            active,
        })
    }

    /// Returns the node's status.
    pub fn status(&self) -> &StatusHandle {
        &self.status
    }

    /// Starts a node and runs it until `stop` resolves. When a snapshot from peers is ready, it replaces the database
    /// and the node restarts on it. Setting or lifting the fence in the configuration file also restarts the node, so
    /// that an unfenced key first asks its peers what it has signed (S5).
    pub async fn run(
        configuration: Configuration,
        configuration_file: &Path,
        options: NodeOptions,
        stop: impl Future<Output = ()>,
    ) -> Result<(), Termination> {
        let data_dir = configuration.data_dir.clone();
        let folders = DatabaseFolders::new(&data_dir);
        let result = Self::run_with_restarts(configuration, configuration_file, options, stop).await;
        let result = result.map_err(|termination| detect_full_volume(termination, &data_dir));
        if let Err(Termination { reason: ExitReason::DatabaseCorrupt, message }) = &result
            && let Err(error) = folders.mark_corrupt(message)
        {
            tracing::warn!(%error, "cannot mark the database as corrupt; reset it without `--if-corrupt`");
        }
        result
    }

    async fn run_with_restarts(
        mut configuration: Configuration,
        configuration_file: &Path,
        options: NodeOptions,
        stop: impl Future<Output = ()>,
    ) -> Result<(), Termination> {
        let mut stop = std::pin::pin!(stop);
        loop {
            let node = Self::start_with(configuration.clone(), configuration_file, options.clone()).await?;
            let mut active = node.active.clone();
            let peering = node.peering.as_ref().map(|(peering, _)| peering.clone());

            let mut stop_requested = false;
            let until = async {
                tokio::select! {
                    () = stop.as_mut() => stop_requested = true,
                    Ok(active) = active.wait_for(|active| active.signing != configuration.signing) => {
                        tracing::warn!(signing = ?active.signing, "signing mode changed in node.toml; restarting");
                    }
                }
                if let Some(peering) = peering.filter(|_| stop_requested) {
                    peering.wait_until_spared().await;
                }
            };

            node.run_until(until).await?;
            if stop_requested {
                return Ok(());
            }
            configuration = active.borrow().clone();
        }
    }

    /// Runs until `stop` resolves, a thread or task ends, or a read finds damage. Then stops the components in order:
    /// submissions and waiting clients, consensus after its current iteration, and the rest.
    pub async fn run_until(self, stop: impl Future<Output = ()>) -> Result<Ended, Termination> {
        let mut volume_full = None;
        let mut has_failed = false;
        tokio::select! {
            () = stop => tracing::info!("stopping"),
            Some(()) = OptionFuture::from(self.upkeep.backfill.as_ref().map(Backfill::restart_needed)) => {
                tracing::info!("restarting on the database that was built from the backup");
            }
            termination = self.upkeep.volume.exhausted() => volume_full = Some(termination),
            () = self.supervisor.failed() => has_failed = true,
        }

        // The pool closes before the connections do. Otherwise the node could report a transaction as admitted, and its
        // client could reconnect and wait for the receipt at a node that has never seen it.
        self.pool.close();
        self.shutdown.send_replace(true);

        let Upkeep { backup, backfill, volume, archives } = self.upkeep;
        let consensus = self.consensus;
        let threads = (backup, backfill, self.pruner, self.preloader, volume, archives);
        // Joining waits for the driver's current iteration, which may wait for the disk.
        let ended = tokio::task::spawn_blocking(move || {
            let ended = consensus.stop();
            drop(threads);
            ended
        })
        .await;

        for server in self.servers {
            if let Ok(Err(error)) = server.await {
                tracing::warn!(%error, "a server did not stop cleanly");
            }
        }
        for task in self.relays {
            // If it panicked, the panic was already printed.
            let _ = task.await;
        }
        OptionFuture::from(self.peering.map(|(_, tasks)| tasks.join())).await;
        self.network.shutdown().await;
        OptionFuture::from(self.admin.map(AdminEndpoint::shutdown)).await;
        self.monitoring.shutdown().await;

        let failure = self.supervisor.failure().filter(|_| has_failed);
        match (ended.unwrap_or(Err(ConsensusError::Panicked)), failure) {
            (Ok(Ended::Stopped) | Err(ConsensusError::Panicked), Some(failure)) => {
                Err(rebuild_hint(failure.into(), &self.data_dir))
            }
            // If consensus exited for a reason of its own, its threads ended because of that.
            (Err(error), _) => Err(rebuild_hint(error.into(), &self.data_dir)),
            (Ok(ended), _) => volume_full.map_or(Ok(ended), Err),
        }
    }
}

/// Adds the repair command to the message if the database is corrupt.
fn rebuild_hint(termination: Termination, data_dir: &Path) -> Termination {
    let Termination { reason, message } = termination;
    let message = match reason {
        ExitReason::DatabaseCorrupt => format!(
            "{message}; `bizra-node reset-database --data-dir {}` moves the database aside, and the next start \
             rebuilds it from peers; the keys and the signing record are kept; if this node is an archive, first read \
             docs/runbooks/database-corrupt.md",
            data_dir.display()
        ),
        _ => message,
    };
    Termination { reason, message }
}

impl From<RecoveryError> for Termination {
    fn from(error: RecoveryError) -> Self {
        match error {
            RecoveryError::Configuration(error) => error.into(),
            RecoveryError::Identity(error) => error.into(),
            RecoveryError::Record(error) => error.into(),
            RecoveryError::Storage(error) => error.into(),
            RecoveryError::Ledger(error) => error.into(),
            error => Self { reason: ExitReason::WrongGenesis, message: error.to_string() },
        }
    }
}

impl From<LedgerError> for Termination {
    fn from(error: LedgerError) -> Self {
        match error {
            LedgerError::Storage(error) => error.into(),
            LedgerError::Genesis(_) | LedgerError::AnotherChain { .. } => {
                Self { reason: ExitReason::WrongGenesis, message: error.to_string() }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::panic)]
    use std::time::Duration;

    use super::*;
    use crate::identity::SignerDirectory;
    use crate::supervision;

    /// Starts a full node that has no peers.
    async fn start_alone(directory: &Path) -> Node {
        let mut genesis = crate::testing::chain::genesis().genesis;
        for (validator, seed) in genesis.validators.iter_mut().zip(101..) {
            let key = crate::testing::chain::key(seed);
            validator.proof_of_possession = bizra_proto::ceremony::prove_possession(&key, &genesis.chain_id);
        }
        std::fs::write(directory.join("genesis.json"), serde_json::to_vec(&genesis).unwrap()).unwrap();
        SignerDirectory::open_or_create(directory, "volume").unwrap();
        let (file, path, any) = (directory.join("node.toml"), directory.display(), "'127.0.0.1:0'");
        let text = format!(
            "node_name = 'f0'\nvolume_id = 'volume'\ndata_dir = '{path}'\ngenesis_file = '{path}/genesis.json'\n\
             listen = {{ grpc = {any}, http = {any}, monitoring = {any} }}\npeering.listen = {any}"
        );
        std::fs::write(&file, text).unwrap();
        Node::start(crate::configuration::load(&file).unwrap(), &file).await.unwrap()
    }

    #[tokio::test]
    async fn the_node_stops_and_names_a_task_that_ends() {
        let directories = [(); 3].map(|()| tempfile::tempdir().unwrap());
        let give_up = || tokio::time::sleep(Duration::from_mins(1));
        let node = start_alone(directories[0].path()).await;
        assert_eq!(node.supervisor.failure(), None);
        assert!(matches!(node.run_until(async {}).await, Ok(Ended::Stopped)));

        let node = start_alone(directories[1].path()).await;
        node.relays[1].abort();
        let message = node.run_until(give_up()).await.unwrap_err().message;
        assert!(message.starts_with("the task `relay` ended unexpectedly"), "{message}");

        let node = start_alone(directories[2].path()).await;
        node.supervisor.scope(async { supervision::temporary_thread("a", || panic!("planted")).unwrap() }).await;
        let message = node.run_until(give_up()).await.unwrap_err().message;
        assert!(message.starts_with("the task `a` panicked: planted"), "{message}");
    }
}
