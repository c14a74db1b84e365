//! The client API, over gRPC and REST. Signed transactions enter; receipts, blocks, accounts and events leave.
//!
//! All input is untrusted: bodies and messages are bounded, requests have deadlines, errors are typed, and no input can
//! stop the node. Each client is limited to a share of every resource. This module owns no storage.

pub mod admin;
mod assets;
#[allow(unused_qualifications, reason = "caused by utoipa's macros")]
mod batch;
mod events;
mod explorer;
mod fairness;
#[allow(unused_qualifications, reason = "caused by utoipa's macros")]
mod genesis;
mod grpc;
mod grpc_accounts;
mod grpc_events;
mod grpc_submissions;
#[allow(unused_qualifications, reason = "caused by utoipa's macros")]
mod history;
#[allow(unused_qualifications, reason = "caused by utoipa's macros")]
mod http;
#[allow(unused_qualifications, reason = "caused by utoipa's macros")]
mod http_events;
#[allow(unused_qualifications, reason = "caused by utoipa's macros")]
mod http_submissions;
mod json;
#[allow(unused_qualifications, reason = "caused by utoipa's macros")]
mod light;
mod link_changes;
mod metrics;
#[allow(unused_qualifications, reason = "caused by utoipa's macros")]
mod outcomes;
mod parameters;
mod policy;
mod problem;
mod queries;
mod read_limits;
mod read_model;
mod routes;
mod shutdown;
mod statements;
#[allow(unused_qualifications, reason = "caused by utoipa's macros")]
mod tags;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod trace;
#[cfg(test)]
mod work_tests;

pub use assets::http::{AccountKeysBody, AssetBody, HoldingBody};
pub use http::{AccountBody, MemberBody};
pub use policy::{CapacityBody, PolicyBody, PowerLimitBody};

use std::path::Path;
use std::sync::Arc;

use bizra_simplex::types::Digest;
use bizra_transaction::ChainId;
use tokio::sync::Semaphore;
use tonic::transport::Channel;

use self::fairness::Limits;
use self::link_changes::LinkChanges;
use self::read_limits::ReadLimits;
use crate::block_store::BlockReader;
use crate::event_store::EventLog;
use crate::mempool::TransactionPool;
use crate::monitoring::{StatusHandle, Traces};
use crate::state::{LedgerReader, RecentOutcomes};

pub use bizra_proto::codec::ADDRESSES_MAX;
pub use events::event_json;
pub(crate) use grpc::fixed;
pub use grpc::{LedgerEndpoint, ledger_endpoint, serve_grpc};
pub use http_submissions::read_transaction;
pub use metrics::ApiMetrics;
pub use problem::Problem;
pub use read_model::history_client;
pub use routes::{router, serve_http};

/// Maximum concurrent database reads, each on a separate thread. Further reads wait.
const READS_AT_ONCE_MAX: usize = 16;

/// The API could not be opened or stopped unexpectedly.
#[derive(Debug, thiserror::Error)]
pub enum ApiError {
    /// The gRPC server failed.
    #[error("the gRPC server failed: {0}")]
    Grpc(#[from] tonic::transport::Error),
    /// The reflection service could not be built from the embedded descriptors.
    #[error("gRPC reflection cannot be served: {0}")]
    Reflection(#[from] tonic_reflection::server::Error),
    /// The HTTP server failed.
    #[error("the HTTP server failed: {0}")]
    Http(#[from] std::io::Error),
}

/// Handles to everything that the client API reads from and submits to. Cheap to clone.
///
/// In this module, "the gateway" is the proxy in front of the node, such as Envoy.
#[derive(Clone)]
pub struct Api {
    chain: ChainId,
    genesis_hash: Digest,
    genesis_file: Option<Arc<Path>>,
    pool: TransactionPool,
    ledger: LedgerReader,
    outcomes: RecentOutcomes,
    blocks: Arc<dyn BlockReader>,
    link_changes: LinkChanges,
    events: EventLog,
    metrics: ApiMetrics,
    limits: Limits,
    reads: Arc<Semaphore>,
    read_limits: ReadLimits,
    /// Separate from `read_limits`, so that a slow read model does not delay other queries.
    history_limits: ReadLimits,
    /// Replaces `read_limits` in the explorer.
    page_limits: ReadLimits,
    history: Option<Channel>,
    traces: Traces,
    status: Option<StatusHandle>,
}

impl Api {
    /// Creates the API for one node's components.
    pub fn new(
        chain: ChainId,
        genesis_hash: Digest,
        pool: TransactionPool,
        ledger: LedgerReader,
        blocks: Arc<dyn BlockReader>,
        events: EventLog,
        metrics: ApiMetrics,
    ) -> Self {
        Self {
            chain,
            genesis_hash,
            genesis_file: None,
            pool,
            ledger,
            outcomes: RecentOutcomes::default(),
            blocks,
            link_changes: LinkChanges::default(),
            events,
            limits: Limits::new(metrics.clone()),
            metrics,
            reads: Arc::new(Semaphore::new(READS_AT_ONCE_MAX)),
            read_limits: ReadLimits::default(),
            history_limits: ReadLimits::default(),
            page_limits: ReadLimits::of_pages(),
            history: None,
            traces: Traces::default(),
            status: None,
        }
    }

    /// Sets the read model that serves account history, if any.
    #[must_use]
    pub fn with_history(self, history: Option<Channel>) -> Self {
        Self { history, ..self }
    }

    /// Serves the genesis from this file.
    #[must_use]
    pub fn with_genesis_file(self, path: &Path) -> Self {
        Self { genesis_file: Some(path.into()), ..self }
    }

    /// Proves the receipts of the latest blocks by their attestations.
    #[must_use]
    pub fn with_outcomes(self, outcomes: RecentOutcomes) -> Self {
        Self { outcomes, ..self }
    }

    /// Rejects queries about the latest state while the node is not current.
    #[must_use]
    pub fn with_status(self, status: StatusHandle) -> Self {
        Self { status: Some(status), ..self }
    }

    /// Enables tracing of clients' transactions.
    #[must_use]
    pub fn with_traces(self, traces: Traces) -> Self {
        Self { traces, ..self }
    }
}
