//! Connections to databases, for projections and wallet stores: TLS files, and PostgreSQL with libpq's settings.

mod connection_string;
mod postgres;
pub mod tls;

pub use connection_string::ConnectionString;
pub use postgres::{ConnectError, Connection, explain};

/// Describes an error with all its causes.
pub fn with_cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), |cause| format!("{error}: {}", with_cause(cause)))
}
