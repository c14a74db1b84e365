//! The PostgreSQL projection, the primary store for queries.
//!
//! The schema `bizra` contains views, on which privileges are granted. The tables are in `bizra_1`, `bizra_2` and so
//! on. A rebuild fills the next schema alongside the current one, and then switches the views atomically. The position
//! is a row that is updated in the same transaction as the data.

mod assets;
mod bulk;
mod changes;
mod connection;
mod generations;
mod movements;
mod number;
mod partitions;
mod queries;
mod rows;
mod write;

use std::sync::Arc;

use bizra_proto::ceremony::Genesis;
use bizra_simplex::types::Digest;
use tokio_postgres::error::SqlState;

use crate::sink::SinkError;
use crate::tls::TlsFiles;
use bizra_database::{ConnectionString, explain};
pub use queries::Reader;
pub use write::PostgresSink;

/// Classes and codes of errors that a retry may fix: connections, resources, administrator intervention, conflicts
/// between transactions, a standby after a failover, and a prepared statement left on a pooled connection.
const TRANSIENT: [&str; 8] = ["08", "53", "57", "40", "55", "25", "26000", "42P05"];

/// Selects a generation of tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Generation {
    /// The tables that readers see.
    Current,
    /// The tables that a rebuild fills to replace the current ones.
    Next,
}

/// Connection settings for a database, and the chain that it must contain.
#[derive(Clone, Debug)]
pub struct Postgres {
    settings: ConnectionString,
    genesis: Arc<Genesis>,
    genesis_hash: Digest,
    keep_bytes: Option<i64>,
}

impl From<tokio_postgres::Error> for SinkError {
    fn from(error: tokio_postgres::Error) -> Self {
        let Some(db_error) = error.as_db_error() else {
            return Self::Unavailable(format!("the connection to PostgreSQL failed: {}", explain(&error)));
        };
        let message = format!("PostgreSQL error: {} ({})", db_error.message(), db_error.code().code());
        match db_error.code() {
            // A rebuild has dropped the tables that it replaced.
            code if [SqlState::UNDEFINED_TABLE, SqlState::INVALID_SCHEMA_NAME].contains(code) => Self::Overtaken,
            // Another writer has ended a partition early, or has written beyond the end that this one chose.
            code if *code == SqlState::CHECK_VIOLATION && db_error.constraint().is_none() => Self::Overtaken,
            code if TRANSIENT.iter().any(|start| code.code().starts_with(start)) => Self::Unavailable(message),
            _ => Self::Refused(message),
        }
    }
}

impl Postgres {
    /// Configures the database of a libpq connection string. `keep_bytes` limits the disk space of transactions; 0
    /// means no limit.
    pub fn new(
        url: &str,
        files: TlsFiles,
        genesis: Genesis,
        genesis_hash: Digest,
        keep_bytes: u64,
    ) -> Result<Self, String> {
        let keep_bytes = (keep_bytes > 0).then_some(keep_bytes.cast_signed());
        Ok(Self {
            settings: ConnectionString::parse(url, files)?,
            genesis: Arc::new(genesis),
            genesis_hash,
            keep_bytes,
        })
    }
}
