//! The PostgreSQL driver. It keeps no state on a connection, so it works through a pooler in transaction mode.

use std::time::Duration;

use bizra_database::tls::TlsFiles;
use bizra_database::{ConnectError, Connection, ConnectionString, explain};
use futures::future::{BoxFuture, FutureExt as _};
use tokio::sync::Mutex;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Error, Row};

use super::StoreError;
use super::sql::{Driver, Rows, statement};

const STATEMENTS: &str = include_str!("../../../../sql/postgres.sql");
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(20);
/// The one form of a URL with TLS that means the same in every SDK.
const URL_HINT: &str =
    "; with TLS, a store's URL is postgres://USER@HOST/DATABASE?sslmode=verify-full&sslrootcert=CA_FILE";
const CONFLICTS: [SqlState; 3] =
    [SqlState::UNIQUE_VIOLATION, SqlState::T_R_DEADLOCK_DETECTED, SqlState::T_R_SERIALIZATION_FAILURE];
/// The error classes of invalid data, a rejected login, a missing database or schema, and a missing table or privilege.
const PERMANENT: [&str; 5] = ["22", "28", "3D", "3F", "42"];

pub(super) struct Postgres {
    settings: ConnectionString,
    /// What an error of the connection says about the URL.
    url_hint: &'static str,
    connection: Mutex<Option<Connection>>,
}

impl Postgres {
    pub(super) fn new(url: &str) -> Result<Self, StoreError> {
        let settings = ConnectionString::parse(url, TlsFiles::default()).map_err(StoreError::Unusable)?;
        let url_hint = if url.contains("sslmode=verify-full") { "" } else { URL_HINT };
        Ok(Self { settings, url_hint, connection: Mutex::default() })
    }

    /// Keeps the connection only after a success, because after a failover it may lead to a standby.
    async fn run<T>(&self, work: impl FnOnce(&Client) -> BoxFuture<'_, Result<T, Error>>) -> Result<T, StoreError> {
        let mut kept = self.connection.lock().await;
        let attempt = async {
            let connection = match kept.take().filter(|connection| !connection.client.is_closed()) {
                Some(connection) => connection,
                None => self.connect().await?,
            };
            let result = work(&connection.client).await.map_err(|error| store_error(&error.into(), ""))?;
            *kept = Some(connection);
            Ok(result)
        };

        let seconds = STATEMENT_TIMEOUT.as_secs();
        let late = |_| StoreError::Unavailable(format!("PostgreSQL did not respond within {seconds} s"));
        tokio::time::timeout(STATEMENT_TIMEOUT, attempt).await.map_err(late)?
    }

    async fn connect(&self) -> Result<Connection, StoreError> {
        Connection::open(&self.settings, "bizra-wallet").await.map_err(|error| store_error(&error, self.url_hint))
    }
}

fn store_error(error: &ConnectError, hint: &str) -> StoreError {
    let message = format!("PostgreSQL: {}{hint}", explain(error));
    match error {
        ConnectError::Server(error) if !error.code().is_some_and(is_permanent) => StoreError::Unavailable(message),
        _ => StoreError::Unusable(message),
    }
}

fn is_permanent(code: &SqlState) -> bool {
    PERMANENT.iter().any(|class| code.code().starts_with(class))
}

async fn query(client: &Client, name: &str, parameters: Vec<String>) -> Result<Option<Rows>, Error> {
    let typed: Vec<_> = parameters.iter().map(|text| (text as &(dyn ToSql + Sync), Type::TEXT)).collect();
    let rows = match client.query_typed(statement(STATEMENTS, name), &typed).await {
        Err(error) if error.code().is_some_and(|code| CONFLICTS.contains(code)) => return Ok(None),
        rows => rows?,
    };
    rows.iter().map(texts).collect::<Result<Rows, _>>().map(Some)
}

fn texts(row: &Row) -> Result<Vec<String>, Error> {
    (0..row.len()).map(|column| row.try_get(column).map(Option::unwrap_or_default)).collect()
}

impl Driver for Postgres {
    fn name(&self) -> String {
        "in PostgreSQL".to_owned()
    }

    fn query(&self, name: &'static str, parameters: Vec<String>) -> BoxFuture<'_, Result<Option<Rows>, StoreError>> {
        self.run(move |client| query(client, name, parameters).boxed()).boxed()
    }

    fn create_tables(&self) -> BoxFuture<'_, Result<(), StoreError>> {
        self.run(|client| client.batch_execute(statement(STATEMENTS, "create")).boxed()).boxed()
    }
}
