//! The gRPC server, with the Ledger, health and reflection services. The other services are in sibling modules.
//!
//! [`serve_grpc`] assembles all client services on one port. A handler of [`LedgerService`] decodes its request, waits
//! for the minimum height in the metadata, calls the query of [`Api`] that REST uses too, and converts the result to a
//! message or a gRPC status.

use std::future::Future;
use std::time::Duration;

use bizra_ledger::events::parameters_message;
use bizra_proto::metadata::{EXACT_HEIGHT, MIN_HEIGHT};
use bizra_proto::v1;
use bizra_proto::v1::accounts_server::AccountsServer;
use bizra_proto::v1::assets_server::AssetsServer;
use bizra_proto::v1::events_server::EventsServer;
use bizra_proto::v1::ledger_server::{Ledger, LedgerServer};
use bizra_proto::v1::statements_server::StatementsServer;
use bizra_proto::v1::submissions_server::SubmissionsServer;
use bizra_simplex::Checkpoint;
use bizra_transaction::{Address, TraceId, TransactionId};
use tokio::sync::watch;
use tonic::metadata::MetadataMap;
use tonic::server::NamedService as _;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic::{Request, Response, Status, Streaming};
use tonic_health::server::HealthReporter;

use super::grpc_events::EventsService;
use super::grpc_submissions::{Answers, SubmissionsService, one_by_one, open};
use super::light::{LinkPage, PageQuery, Wanted};
use super::metrics::Call;
use super::queries::{FinalizedBlock, MinHeight, QueryError};
use super::shutdown::{end_of_grace_period, wait_for_stop};
use super::trace::TRACEPARENT;
use super::{Api, ApiError, fairness};
use crate::connections::ClientListener;
use crate::mempool::{Admission, Naming};

/// Largest message: 1,024 transactions of the longest kind.
const MESSAGE_MAX_BYTES: usize = 2 * 1024 * 1024;
/// Maximum size of a request for events, health or reflection. The longest has a position and all type names.
const SHORT_REQUEST_MAX_BYTES: usize = 4 * 1024;
/// Maximum size of a request for accounts, with a margin so that too many addresses get a specific error.
const ACCOUNTS_REQUEST_MAX_BYTES: usize = 64 * 1024;
/// Maximum concurrent calls on one connection.
const CALLS_PER_CONNECTION_MAX: u32 = 256;
/// An idle connection is pinged at this interval, and closed if it does not respond.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(30);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(10);

/// The Ledger service, for any port.
pub type LedgerEndpoint = LedgerServer<LedgerService>;

/// The Ledger service of this node.
pub fn ledger_endpoint(api: Api) -> LedgerEndpoint {
    LedgerServer::new(LedgerService { api }).max_decoding_message_size(MESSAGE_MAX_BYTES)
}

pub(super) fn assets_endpoint(api: Api) -> AssetsServer<LedgerService> {
    AssetsServer::new(LedgerService { api }).max_decoding_message_size(ACCOUNTS_REQUEST_MAX_BYTES)
}

/// Serves gRPC until `shutdown`. Calls still open two seconds later are aborted. `ready` drives the health service.
pub async fn serve_grpc(
    api: Api,
    listener: ClientListener,
    ready: watch::Receiver<bool>,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> Result<(), ApiError> {
    let (health, health_service) = tonic_health::server::health_reporter();
    let health_service = health_service.max_decoding_message_size(SHORT_REQUEST_MAX_BYTES);
    let routes = add_services(Routes::new(health_service), api)?;

    let (stop, stopped) = watch::channel(false);
    let stopping = stop.subscribe();
    let server = Server::builder()
        .http2_keepalive_interval(Some(KEEPALIVE_INTERVAL))
        .http2_keepalive_timeout(Some(KEEPALIVE_TIMEOUT))
        .max_concurrent_streams(CALLS_PER_CONNECTION_MAX)
        // With the default of 20, one user who cancels calls could close a connection that a proxy shares among users.
        .http2_max_pending_accept_reset_streams(Some(CALLS_PER_CONNECTION_MAX as usize))
        .add_routes(routes)
        .serve_with_incoming_shutdown(listener.into_stream(), wait_for_stop(stopped));

    tokio::select! {
        result = server => Ok(result?),
        () = end_of_grace_period(shutdown, stop) => Ok(()),
        () = report_health(health, ready, stopping) => Ok(()),
    }
}

/// Adds reflection and the client services, and limits each client to its share of all routes.
fn add_services(routes: Routes, api: Api) -> Result<Routes, ApiError> {
    // Tools use either version of the reflection protocol.
    let reflection = reflection_builder().build_v1()?.max_decoding_message_size(SHORT_REQUEST_MAX_BYTES);
    let reflection_alpha = reflection_builder().build_v1alpha()?.max_decoding_message_size(SHORT_REQUEST_MAX_BYTES);

    let events =
        EventsServer::new(EventsService { api: api.clone() }).max_decoding_message_size(SHORT_REQUEST_MAX_BYTES);
    let submissions =
        SubmissionsServer::new(SubmissionsService { api: api.clone() }).max_decoding_message_size(MESSAGE_MAX_BYTES);
    let accounts =
        AccountsServer::new(LedgerService { api: api.clone() }).max_decoding_message_size(ACCOUNTS_REQUEST_MAX_BYTES);
    let assets = assets_endpoint(api.clone());
    let statements =
        StatementsServer::new(LedgerService { api: api.clone() }).max_decoding_message_size(ACCOUNTS_REQUEST_MAX_BYTES);

    let limits = axum::middleware::from_fn_with_state(api.limits.clone(), fairness::limit_grpc);
    let limited = routes
        .add_service(reflection)
        .add_service(reflection_alpha)
        .add_service(ledger_endpoint(api))
        .add_service(accounts)
        .add_service(assets)
        .add_service(statements)
        .add_service(events)
        .add_service(submissions)
        .into_axum_router()
        .layer(limits);
    Ok(limited.into())
}

/// Lists the services of this port. The node's other services are on other ports.
fn reflection_builder() -> tonic_reflection::server::Builder<'static> {
    tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(v1::FILE_DESCRIPTOR_SET)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
        .with_service_name(LedgerServer::<LedgerService>::NAME)
        .with_service_name(AccountsServer::<LedgerService>::NAME)
        .with_service_name(AssetsServer::<LedgerService>::NAME)
        .with_service_name(EventsServer::<EventsService>::NAME)
        .with_service_name(StatementsServer::<LedgerService>::NAME)
        .with_service_name(SubmissionsServer::<SubmissionsService>::NAME)
        .with_service_name(tonic_health::pb::health_server::SERVICE_NAME)
}

/// Mirrors `ready` in the health service until shutdown begins. Never returns.
async fn report_health(health: HealthReporter, mut ready: watch::Receiver<bool>, mut stopping: watch::Receiver<bool>) {
    loop {
        let serving = *ready.borrow_and_update();
        if serving {
            health.set_serving::<LedgerEndpoint>().await;
        } else {
            health.set_not_serving::<LedgerEndpoint>().await;
        }
        tokio::select! {
            change = ready.changed() => if change.is_err() { break },
            _ = stopping.changed() => break,
        }
    }

    health.set_not_serving::<LedgerEndpoint>().await;
    std::future::pending::<()>().await;
}

/// Implements the Ledger, Accounts, Assets and Statements services on top of an [`Api`].
pub struct LedgerService {
    pub(super) api: Api,
}

impl Api {
    /// Waits until the node has reached the minimum height in a request's metadata.
    pub(super) async fn wait_for_requested_height(&self, metadata: &MetadataMap) -> Result<(), Status> {
        let Some(minimum) = requested_minimum(metadata)? else { return Ok(()) };
        Ok(self.wait_for_height(minimum).await?)
    }
}

/// Reads the minimum height in a request's metadata.
pub(super) fn requested_minimum(metadata: &MetadataMap) -> Result<Option<MinHeight>, Status> {
    let Some(text) = metadata.get(MIN_HEIGHT) else { return Ok(None) };
    let minimum = text.to_str().ok().and_then(|text| text.parse().ok()).map(MinHeight::new);
    minimum.map(Some).ok_or_else(|| Status::invalid_argument(format!("{MIN_HEIGHT} must be a block height")))
}

impl LedgerService {
    /// Answers a query once the node has reached the request's minimum height.
    pub(super) async fn query<T, R>(
        &self,
        method: &'static str,
        request: Request<T>,
        answer: impl AsyncFnOnce(T) -> Result<R, Status>,
    ) -> Result<Response<R>, Status> {
        let call = self.call(method);
        let (metadata, _, request) = request.into_parts();
        let result = match self.api.wait_for_requested_height(&metadata).await {
            Ok(()) => answer(request).await,
            Err(status) => Err(status),
        };
        call.answer(result)
    }

    fn call(&self, method: &'static str) -> Call<'_> {
        self.api.metrics.call(method)
    }
}

/// Returns the trace ID of a request that submits `transactions` transactions.
pub(super) fn trace_of<T>(api: &Api, request: &Request<T>, transactions: usize) -> TraceId {
    let header = request.metadata().get(TRACEPARENT);
    api.trace_id(header.map(tonic::metadata::MetadataValue::as_encoded_bytes), transactions)
}

#[tonic::async_trait]
impl Ledger for LedgerService {
    type SubmitStreamStream = Answers<v1::SubmitEvent>;

    async fn submit(&self, request: Request<v1::SubmitRequest>) -> Result<Response<v1::SubmitResponse>, Status> {
        let call = self.call("Submit");
        let trace = trace_of(&self.api, &request, request.get_ref().transactions.len());
        let transactions = request.into_inner().transactions;

        let admissions = self.api.client_pool().submit(transactions, trace).await;
        let admissions = admissions.into_iter().map(v1::Admission::from).collect();
        call.answer(Ok(v1::SubmitResponse { admissions }))
    }

    async fn submit_stream(
        &self,
        request: Request<Streaming<v1::SubmitRequest>>,
    ) -> Result<Response<Self::SubmitStreamStream>, Status> {
        let call = self.call("SubmitStream");
        call.answer(Ok(open(&self.api, request, Naming::ById, one_by_one)))
    }

    async fn get_transaction(
        &self,
        request: Request<v1::GetTransactionRequest>,
    ) -> Result<Response<v1::GetTransactionResponse>, Status> {
        self.query("GetTransaction", request, async |request| {
            let id = TransactionId(fixed(&request.transaction_id, "a transaction id")?);
            let wait = Duration::from_millis(request.wait_milliseconds.into());
            Ok(self.api.transaction(id, wait).await?.into())
        })
        .await
    }

    async fn get_account(
        &self,
        request: Request<v1::GetAccountRequest>,
    ) -> Result<Response<v1::GetAccountResponse>, Status> {
        let wanted = wanted(request.get_ref().height, request.metadata());
        self.query("GetAccount", request, async |request| {
            let address = Address(fixed(&request.address, "an address")?);
            let (account, height) = self.api.account(address, wanted).await?;
            let next_nonce = if wanted.is_none() { self.api.next_nonce(&address, &account) } else { 0 };
            Ok(v1::GetAccountResponse { balance: account.balance, nonce: account.nonce, height, next_nonce })
        })
        .await
    }

    async fn get_block(&self, request: Request<v1::GetBlockRequest>) -> Result<Response<v1::GetBlockResponse>, Status> {
        self.query("GetBlock", request, async |request| {
            let FinalizedBlock { block, transactions } = self.api.block(request.height).await?;
            Ok(v1::GetBlockResponse {
                height: block.header.height.0,
                hash: block.hash.0.to_vec(),
                parent_hash: block.header.parent.0.to_vec(),
                time_milliseconds: block.header.time_milliseconds,
                batches: block.header.batches.iter().map(|batch| batch.0.to_vec()).collect(),
                transactions,
                view: block.view,
                epoch: block.header.epoch.0,
                checkpoint: Some(checkpoint_message(block.header.checkpoint)),
                next_validators: block.header.boundary.map_or_default(|next| next.validators.0.to_vec()),
                proposer: block.header.proposer.0.into(),
                proposed_view: block.header.view.0,
            })
        })
        .await
    }

    async fn get_chain(&self, request: Request<v1::GetChainRequest>) -> Result<Response<v1::GetChainResponse>, Status> {
        self.query("GetChain", request, async |_| {
            let chain = self.api.chain().await?;
            Ok(v1::GetChainResponse {
                chain_id: chain.id,
                genesis_hash: chain.genesis_hash.to_string(),
                finalized_height: chain.height.0,
                finalized_hash: chain.hash.0.to_vec(),
                transactions: chain.transactions,
                oldest_height: chain.oldest,
                parameters: Some(parameters_message(chain.parameters)),
                policy: Some(chain.policy.into()),
                capacity: Some(chain.capacity.into()),
                entries: chain.entries,
                protocol_version: Some(chain.protocol_version),
            })
        })
        .await
    }

    async fn get_proof(&self, request: Request<v1::GetProofRequest>) -> Result<Response<v1::GetProofResponse>, Status> {
        self.query("GetProof", request, async |request| {
            let id = TransactionId(fixed(&request.transaction_id, "a transaction id")?);
            Ok(self.api.proof(id).await?.into())
        })
        .await
    }

    async fn get_outcomes(
        &self,
        request: Request<v1::GetOutcomesRequest>,
    ) -> Result<Response<v1::GetOutcomesResponse>, Status> {
        self.query("GetOutcomes", request, async |request| Ok(self.api.outcomes(request).await?)).await
    }

    async fn get_genesis(
        &self,
        request: Request<v1::GetGenesisRequest>,
    ) -> Result<Response<v1::GetGenesisResponse>, Status> {
        self.query("GetGenesis", request, async |request| Ok(self.api.genesis_page(request.offset).await?)).await
    }

    async fn get_epoch_links(
        &self,
        request: Request<v1::GetEpochLinksRequest>,
    ) -> Result<Response<v1::GetEpochLinksResponse>, Status> {
        self.query("GetEpochLinks", request, async |v1::GetEpochLinksRequest { from, limit, changes_only }| {
            let limit = (limit > 0).then_some(limit as usize);
            let LinkPage { links, next } = self.api.links(PageQuery { from, limit, changes_only }).await?;
            Ok(v1::GetEpochLinksResponse { links: links.into_iter().map(Vec::from).collect(), next: Some(next) })
        })
        .await
    }

    async fn get_headers(
        &self,
        request: Request<v1::GetHeadersRequest>,
    ) -> Result<Response<v1::GetHeadersResponse>, Status> {
        self.query("GetHeaders", request, async |request| {
            let wanted = match request.wanted {
                None => Wanted::Latest,
                Some(v1::get_headers_request::Wanted::Height(height)) => Wanted::Height(height),
                Some(v1::get_headers_request::Wanted::Checkpoint(height)) => Wanted::ForCheckpoint(height),
            };
            Ok(v1::GetHeadersResponse { headers: self.api.headers(wanted).await?.encode().into() })
        })
        .await
    }

    async fn get_checkpoint(
        &self,
        request: Request<v1::GetCheckpointRequest>,
    ) -> Result<Response<v1::GetCheckpointResponse>, Status> {
        self.query("GetCheckpoint", request, async |request| {
            Ok(checkpoint_message(self.api.checkpoint(request.height).await?))
        })
        .await
    }

    async fn get_validator(
        &self,
        request: Request<v1::GetValidatorRequest>,
    ) -> Result<Response<v1::GetValidatorResponse>, Status> {
        let wanted = wanted(request.get_ref().height, request.metadata());
        self.query("GetValidator", request, async |request| {
            let owner = Address(fixed(&request.owner, "an address")?);
            let (state, height) = self.api.validator(owner, wanted).await?;
            let stake_per_power = self.api.stake_per_power().await?;
            Ok(state.into_response(owner, height, stake_per_power))
        })
        .await
    }

    async fn get_validator_set(
        &self,
        request: Request<v1::GetValidatorSetRequest>,
    ) -> Result<Response<v1::GetValidatorSetResponse>, Status> {
        self.query("GetValidatorSet", request, async |request| {
            let set = self.api.validator_set(request.epoch).await?;
            Ok(set.into())
        })
        .await
    }
}

impl From<Admission> for v1::Admission {
    fn from(admission: Admission) -> Self {
        let (rejection, message) = match admission.result {
            Ok(()) => (String::new(), String::new()),
            Err(rejection) => (rejection.reason().to_owned(), rejection.to_string()),
        };
        Self { transaction_id: admission.id.map_or_default(|id| id.0.to_vec()), rejection, message }
    }
}

impl From<QueryError> for Status {
    fn from(error: QueryError) -> Self {
        let message = error.to_string();
        match error {
            QueryError::NotFound(_) | QueryError::NotYet(_) | QueryError::NoReceiptSince { .. } => {
                Self::not_found(message)
            }
            QueryError::Invalid(_) => Self::invalid_argument(message),
            QueryError::Pruned { .. } | QueryError::HistoryPruned(_) | QueryError::Future { .. } => {
                Self::out_of_range(message)
            }
            QueryError::Busy => Self::resource_exhausted(message),
            // Not `Unavailable`: proxies would eject the node because of a client's request.
            QueryError::Behind { .. }
            | QueryError::HistoryBehind { .. }
            | QueryError::LinksBehind { .. }
            | QueryError::HistoryAway => Self::failed_precondition(message),
            QueryError::NoHistory => Self::unimplemented(message),
            QueryError::Stopping | QueryError::Stale(_) | QueryError::Storage(_) => Self::unavailable(message),
        }
    }
}

fn checkpoint_message(checkpoint: Checkpoint) -> v1::GetCheckpointResponse {
    v1::GetCheckpointResponse {
        height: checkpoint.height.0,
        state: checkpoint.state.0.to_vec(),
        receipts: checkpoint.receipts.0.to_vec(),
    }
}

/// Interprets a requested height, where 0 means the latest unless the metadata says otherwise.
pub(super) fn wanted(height: u64, metadata: &MetadataMap) -> Option<u64> {
    (height > 0 || metadata.get(EXACT_HEIGHT).is_some_and(|value| value == "true")).then_some(height)
}

/// The 32 bytes of an id or key in a request.
pub(crate) fn fixed(bytes: &[u8], what: &str) -> Result<[u8; 32], Status> {
    bytes.try_into().map_err(|_| Status::invalid_argument(format!("{what} must be 32 bytes, not {}", bytes.len())))
}
