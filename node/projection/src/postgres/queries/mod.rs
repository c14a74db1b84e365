//! The `History` and `Statements` gRPC services, which nodes query. Each response comes from one database snapshot.

mod changes;
mod columns;
mod history;
mod holdings;
mod paging;
mod period;
mod statement;

use std::sync::Arc;
use std::time::Duration;

use bizra_database::ConnectionString;
use bizra_proto::v1;
use bizra_proto::v1::history_server::{History, HistoryServer};
use bizra_proto::v1::statements_server::{Statements, StatementsServer};
use tokio::sync::{Mutex, Semaphore};
use tokio_postgres::Client;
use tonic::service::Routes;
use tonic::{Request, Response, Status};

use super::Postgres;
use super::connection::{Connection, INDEX_PLANS, connect};
use crate::sink::{SinkError, within};

/// The server cancels a query after two seconds, so that it does not block the writer for long.
const BEGIN: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET LOCAL statement_timeout = '2s';
     SET LOCAL search_path = bizra";
const TIMEOUT: Duration = Duration::from_secs(3);

/// Maximum concurrent queries, each on its own connection.
const CONNECTIONS_MAX: usize = 4;

/// Why a query failed.
#[derive(Debug, thiserror::Error)]
enum ReadError {
    #[error("{0}")]
    Invalid(&'static str),
    #[error("the read model no longer covers the heights of the earlier pages; request the first page again")]
    Uncovered,
    #[error(transparent)]
    Database(#[from] tokio_postgres::Error),
}

/// A transaction that sees the blocks up to `height`.
struct Snapshot<'a> {
    client: &'a Client,
    height: i64,
}

/// Serves queries on dedicated connections.
pub struct Reader {
    settings: ConnectionString,
    permits: Semaphore,
    idle: Mutex<Vec<Connection>>,
}

impl Postgres {
    /// Returns a reader, which connects on first use.
    pub fn reader(&self) -> Reader {
        Reader { settings: self.settings.clone(), permits: Semaphore::new(CONNECTIONS_MAX), idle: Mutex::default() }
    }
}

impl Reader {
    /// Returns the gRPC services.
    pub fn into_routes(self) -> Routes {
        let reader = Arc::new(self);
        Routes::new(HistoryServer::from_arc(reader.clone())).add_service(StatementsServer::from_arc(reader))
    }

    async fn read<Q: Query>(&self, request: Request<Q>) -> Result<Response<Q::Response>, Status> {
        let read = async {
            let _permit = self.permits.acquire().await;
            // The connection is kept only if its transaction ends, which a canceled request does not ensure.
            let idle = self.idle.lock().await.pop();
            let connection = match idle.filter(|connection| !connection.client.is_closed()) {
                Some(connection) => connection,
                None => connect(&self.settings).await?,
            };

            let client = &connection.client;
            client.batch_execute(&format!("{BEGIN}; {INDEX_PLANS}")).await?;
            let height = client.query_typed_one("SELECT height FROM bizra.watermark", &[]).await?.get(0);
            let result = request.into_inner().answer(Snapshot { client, height }).await;
            client.batch_execute("COMMIT").await?;
            self.idle.lock().await.push(connection);
            Ok(result)
        };

        let unavailable = |error: SinkError| Status::unavailable(error.to_string());
        let result = within(TIMEOUT, read).await.map_err(unavailable)?;
        result.map(Response::new).map_err(|error| match error {
            ReadError::Invalid(cause) => Status::invalid_argument(cause),
            ReadError::Uncovered => Status::out_of_range(error.to_string()),
            ReadError::Database(error) => unavailable(error.into()),
        })
    }
}

/// A request that a snapshot can answer.
trait Query {
    type Response;

    fn answer(self, snapshot: Snapshot<'_>) -> impl Future<Output = Result<Self::Response, ReadError>> + Send;
}

#[tonic::async_trait]
impl History for Reader {
    async fn list_transactions(
        &self,
        request: Request<v1::ListTransactionsRequest>,
    ) -> Result<Response<v1::ListTransactionsResponse>, Status> {
        self.read(request).await
    }
}

#[tonic::async_trait]
impl Statements for Reader {
    async fn get_statement(
        &self,
        request: Request<v1::GetStatementRequest>,
    ) -> Result<Response<v1::GetStatementResponse>, Status> {
        self.read(request).await
    }

    async fn list_holdings(
        &self,
        request: Request<v1::ListHoldingsRequest>,
    ) -> Result<Response<v1::ListHoldingsResponse>, Status> {
        self.read(request).await
    }

    async fn list_holders(
        &self,
        request: Request<v1::ListHoldersRequest>,
    ) -> Result<Response<v1::ListHoldersResponse>, Status> {
        self.read(request).await
    }

    async fn list_changes(
        &self,
        request: Request<v1::ListChangesRequest>,
    ) -> Result<Response<v1::ListChangesResponse>, Status> {
        self.read(request).await
    }
}
