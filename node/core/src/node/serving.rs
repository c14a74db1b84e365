//! The stages of the startup that face clients and the operator. The ports are bound before consensus starts, so that a
//! port in use stops the node before it signs, and are served afterward.

use std::sync::Arc;

use bizra_proto::exit::Termination;
use futures::future::OptionFuture;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use super::Startup;
use super::network::Peers;
use super::storage::Upkeep;
use crate::api::admin::{AdminEndpoint, on_demand_fields};
use crate::api::{Api, ApiError, ApiMetrics, history_client, serve_grpc, serve_http};
use crate::backup::Backfill;
use crate::connections::ClientListener;
use crate::event_store::EventLog;
use crate::mempool::TransactionPool;
use crate::monitoring::status::readiness;
use crate::p2p::listener::bind;
use crate::peering::{Peering, ShutdownService};
use crate::relay::{RelaySetup, VolumeGuard, follow_upstreams, guard_volumes, relay};
use crate::supervision;
use crate::util::shutdown::stopped;

/// The client ports.
pub(super) struct Ports {
    grpc: TcpListener,
    http: TcpListener,
}

impl Startup<'_> {
    /// Starts the admin endpoint, which reports only the status so far, and binds the client ports.
    pub(super) async fn bind(
        &self,
        peers: &Peers,
        upkeep: &Upkeep,
    ) -> Result<(Option<AdminEndpoint>, Ports), Termination> {
        let listen = &self.configuration.listen;
        let status = &self.telemetry.status;

        let report_backfill = upkeep.backfill.as_ref().map(Backfill::status_writer);
        let fields = on_demand_fields(self.tls.clone(), self.configuration.data_dir.clone());
        let peering_status = peers.peering.as_ref().map(Peering::status_reader);
        let measured = upkeep.volume.state();
        status.set_on_demand_fields(move |status| {
            fields(status);
            status.peering = peering_status.as_ref().and_then(|read| read(status));
            measured.borrow().report(status);
            if let Some(report) = &report_backfill {
                report(status);
            }
        });

        let start_admin = |tls| AdminEndpoint::start(listen.admin, tls, status.clone(), Arc::clone(&self.identity.key));
        let admin = OptionFuture::from(self.tls.clone().map(start_admin)).await.transpose()?;

        let (grpc, _) = bind("listen.grpc", listen.grpc).await?;
        let (http, _) = bind("listen.http", listen.http).await?;
        Ok((admin, Ports { grpc, http }))
    }

    pub(super) fn api(&self, pool: TransactionPool, events: EventLog, metrics: ApiMetrics) -> Api {
        let Self { configuration, identity, telemetry, storage, .. } = self;
        let blocks = Arc::new(storage.blocks.clone());
        Api::new(identity.chain, identity.genesis.hash, pool, storage.ledger(), blocks, events, metrics)
            .with_history(configuration.history.as_deref().and_then(history_client))
            .with_genesis_file(&configuration.genesis_file)
            .with_traces(telemetry.traces.clone())
    }

    pub(super) fn serve(
        &self,
        api: Api,
        admin: Option<&AdminEndpoint>,
        Ports { grpc, http }: Ports,
        peering: Option<Peering>,
    ) -> Vec<JoinHandle<Result<(), ApiError>>> {
        if let Some(admin) = admin {
            admin.open_ledger(api.clone());
            admin.open_maintenance(ShutdownService(peering));
        }

        // The operator also queries nodes that are not current, and checks their status itself.
        let api = api.with_status(self.telemetry.status.clone());
        let ready = self.telemetry.status.follow(|status| readiness(status).is_ok());
        let clients = |listener, port| ClientListener::new(listener, port, self.telemetry.connections.clone());
        let stopped = || stopped(self.shutdown.subscribe());

        let grpc = serve_grpc(api.clone(), clients(grpc, "grpc"), ready, stopped());
        let http = serve_http(api, clients(http, "http"), self.configuration.allowed_origins.clone(), stopped());
        vec![
            tokio::spawn(supervision::permanent("grpc-server", grpc)),
            tokio::spawn(supervision::permanent("http-server", http)),
        ]
    }

    /// Starts the tasks that forward transactions, and that follow the state of the nodes that receive them.
    pub(super) fn start_relays(&self, setup: RelaySetup, upkeep: &Upkeep) -> [JoinHandle<()>; 3] {
        let RelaySetup { pool, ledger, network, connector, .. } = &setup;
        let guard = VolumeGuard {
            pool: pool.clone(),
            ledger: ledger.clone(),
            network: network.clone(),
            connector: connector.clone(),
            key: self.identity.key.public_key(),
            volume: upkeep.volume.state(),
        };

        let status = self.telemetry.status.clone();
        let stopping = self.shutdown.subscribe();
        let upstreams = follow_upstreams(network.clone(), connector.clone(), status, stopping.clone());
        [
            tokio::spawn(supervision::permanent("upstreams", upstreams)),
            tokio::spawn(supervision::permanent("relay", relay(setup, stopped(stopping)))),
            tokio::spawn(supervision::permanent("volume-guard", guard_volumes(guard))),
        ]
    }
}
