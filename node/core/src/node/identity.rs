//! The first stage of the startup: which chain and key this is, and the endpoint that reports on them.

use std::net::SocketAddr;
use std::sync::Arc;

use bizra_monitoring::Registry;
use bizra_proto::exit::{ExitReason, Termination};
use bizra_proto::v1::NodeStatus;
use bizra_transaction::ChainId;
use bytes::Bytes;
use prometheus::IntCounter;

use crate::api::ApiMetrics;
use crate::configuration::{Configuration, LoadedGenesis, certificate_files, listeners};
use crate::connections::ConnectionMetrics;
use crate::consensus::{ConsensusError, ConsensusMetrics};
use crate::identity::{ConsensusKey, SignerDirectory};
use crate::mempool::TransactionMetrics;
use crate::monitoring::{MonitoringEndpoint, MonitoringListener, StatusHandle, Traces};
use crate::p2p::TlsMaterial;
use crate::recovery::PinnedRestarts;
use crate::retention;
use crate::state::LedgerMetrics;
use crate::storage::{self, format};

/// The chain and the keys that the volume is bound to.
pub(super) struct Identity {
    pub(super) genesis: Arc<LoadedGenesis>,
    pub(super) genesis_file: Bytes,
    pub(super) chain: ChainId,
    pub(super) restarts: PinnedRestarts,
    pub(super) key: Arc<ConsensusKey>,
}

impl Identity {
    /// Pins the genesis on the volume. Also returns the directory with the keys.
    pub(super) fn load(configuration: &Configuration) -> Result<(Self, SignerDirectory), Termination> {
        let (genesis, genesis_file) = LoadedGenesis::load_with_bytes(&configuration.genesis_file)?;
        let signer = SignerDirectory::open(&configuration.data_dir, &configuration.volume_id)?;
        signer.pin_genesis(genesis.hash)?;
        LoadedGenesis::keep_copy(&configuration.data_dir, &genesis_file);

        let restarts = PinnedRestarts::load(&signer, &genesis)?;
        let chain = ChainId::new(&genesis.genesis.chain_id).ok_or(ConsensusError::ChainId)?;
        refuse_unsigned_in_public(&chain, &listeners(configuration))?;
        let key = Arc::new(signer.consensus_key()?);
        Ok((Self { genesis: Arc::new(genesis), genesis_file: genesis_file.into(), chain, restarts, key }, signer))
    }

    /// True if the genesis or a restart names this node's key.
    pub(super) fn is_appointed(&self) -> bool {
        let key = self.key.public_key();
        self.genesis.index_of_key(&key).is_some() || self.restarts.names_key(&key)
    }
}

pub(super) fn load_tls(
    configuration: &Configuration,
    signer: &SignerDirectory,
) -> Result<Option<TlsMaterial>, Termination> {
    let load = |tls| TlsMaterial::load(certificate_files(tls), signer.tls_key()?, &configuration.node_name);
    Ok(configuration.tls.as_ref().map(load).transpose()?)
}

/// Rejects non-loopback addresses for a chain without signatures, which is only for benchmarks on one machine.
fn refuse_unsigned_in_public(chain: &ChainId, listeners: &[(&str, SocketAddr)]) -> Result<(), Termination> {
    if chain.is_signed() || listeners.iter().all(|(_, address)| address.ip().is_loopback()) {
        return Ok(());
    }
    let message =
        format!("chain {chain} does not check signatures, so its nodes may listen only on loopback addresses");
    Err(Termination { reason: ExitReason::InvalidConfiguration, message })
}

/// Where the parts of a node report.
pub(super) struct Telemetry {
    pub(super) status: StatusHandle,
    pub(super) registry: Registry,
    pub(super) traces: Traces,
    pub(super) connections: ConnectionMetrics,
}

/// The metrics of the later stages, which are exported from the start.
pub(super) struct Metrics {
    pub(super) consensus: ConsensusMetrics,
    pub(super) ledger: LedgerMetrics,
    pub(super) transactions: TransactionMetrics,
    pub(super) api: ApiMetrics,
    pub(super) pruning_failures: IntCounter,
    pub(super) read_failures: IntCounter,
}

impl Metrics {
    fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        Ok(Self {
            consensus: ConsensusMetrics::new(registry)?,
            ledger: LedgerMetrics::new(registry)?,
            transactions: TransactionMetrics::new(registry)?,
            api: ApiMetrics::new(registry)?,
            pruning_failures: retention::register_metrics(registry)?,
            read_failures: storage::register_metrics(registry)?,
        })
    }
}

impl Telemetry {
    /// Starts to answer probes, which must not wait for the database to open.
    pub(super) fn start(
        configuration: &Configuration,
        Identity { genesis, key, .. }: &Identity,
        listener: Option<MonitoringListener>,
    ) -> Result<(Self, Metrics, MonitoringEndpoint), Termination> {
        let public_key = key.public_key();
        let status = StatusHandle::new(NodeStatus {
            node_name: configuration.node_name.clone(),
            chain_id: genesis.genesis.chain_id.clone(),
            genesis_hash: genesis.hash.to_string(),
            public_key: hex::encode(public_key),
            database_format: format::WRITTEN,
            supported_database_format: format::SUPPORTED,
            ..NodeStatus::default()
        });

        let registry = Registry::of_process().map_err(|error| metrics_error(&error))?;
        let metrics = Metrics::register(&registry).map_err(|error| metrics_error(&error))?;

        let start_traces = |address| {
            Traces::start(address, &configuration.node_name, &genesis.genesis.chain_id, &public_key, &registry)
        };
        let traces = configuration.traces.as_deref().map(start_traces);
        let traces = traces.transpose()?.unwrap_or_default();

        let connections = ConnectionMetrics::new(&registry).map_err(|error| metrics_error(&error))?;
        let listener = listener.map_or_else(|| MonitoringListener::bind(configuration.listen.monitoring), Ok)?;
        let endpoint = MonitoringEndpoint::start(listener, registry.clone(), status.clone(), &connections)?;
        Ok((Self { status, registry, traces, connections }, metrics, endpoint))
    }
}

pub(super) fn metrics_error(error: &prometheus::Error) -> Termination {
    Termination { reason: ExitReason::InvalidConfiguration, message: format!("cannot register metrics: {error}") }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use bizra_transaction::OPAQUE_CHAIN;

    use super::*;

    #[test]
    fn a_chain_without_signatures_listens_only_on_loopback() {
        let private = [("listen.peer", "127.0.0.1:1".parse().unwrap())];
        let public = [private[0], ("peering.listen", "0.0.0.0:1".parse().unwrap())];
        let (opaque, signed) = (ChainId::new(OPAQUE_CHAIN).unwrap(), ChainId::new("demo-1").unwrap());
        assert!(refuse_unsigned_in_public(&opaque, &private).is_ok());
        assert!(refuse_unsigned_in_public(&opaque, &public).is_err());
        assert!(refuse_unsigned_in_public(&signed, &public).is_ok());
    }
}
