//! The projection's connections to PostgreSQL. They keep no state between transactions, so that they also work through a
//! pooler in transaction mode.

pub(super) use bizra_database::Connection;
use bizra_database::{ConnectError, ConnectionString};
use tokio_postgres::Transaction;

use crate::sink::SinkError;

/// Makes a transaction's queries follow indexes. The newest rows have no statistics, so the planner could otherwise read
/// a whole partition for a few rows.
pub(super) const INDEX_PLANS: &str =
    "SET LOCAL enable_seqscan = off; SET LOCAL enable_bitmapscan = off; SET LOCAL jit = off";

pub(super) async fn connect(settings: &ConnectionString) -> Result<Connection, SinkError> {
    Connection::open(settings, "bizra-projection").await.map_err(|error| match error {
        ConnectError::Tls(error) => error.into(),
        ConnectError::Server(error) => error.into(),
    })
}

/// Begins a transaction in which unqualified names refer to `schema`. The server ends it if this projection
/// disappears, so that its locks do not block the next one.
pub(super) async fn begin<'a>(connection: &'a mut Connection, schema: &str) -> Result<Transaction<'a>, SinkError> {
    let transaction = connection.client.transaction().await?;
    let settings = format!(
        "SET LOCAL search_path = {schema}; SET LOCAL client_min_messages = warning;
         SET LOCAL idle_in_transaction_session_timeout = '1min'"
    );
    transaction.batch_execute(&settings).await?;
    Ok(transaction)
}
