//! PostgreSQL: the store that people live in.
//!
//! The schema `bizra` has views, and rights are given on those. The tables are in `bizra_1`, `bizra_2` and so on: a rebuild fills the next one
//! beside the present, and then leads the views there at once. The position is a row that changes in the transaction that writes the data.

mod generations;
mod history;
mod number;
mod rows;
mod write;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bizra_proto::ceremony::Genesis;
use bizra_simplex::types::Digest;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use tokio_postgres::config::SslMode;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Config};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::sink::{SinkError, authorities};
pub use write::PostgresSink;

const CONNECT_MAX: Duration = Duration::from_secs(5);

/// Which tables are meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Generation {
    /// Those that readers see.
    Current,
    /// Those that will take their place.
    Next,
}

/// A database, and the chain that is to be in it.
#[derive(Clone, Debug)]
pub struct Postgres {
    config: Config,
    genesis: Arc<Genesis>,
    genesis_hash: Digest,
    keep_bytes: Option<i64>,
    /// Authorities that are trusted besides those of the system.
    ca: Option<PathBuf>,
}

impl From<tokio_postgres::Error> for SinkError {
    fn from(error: tokio_postgres::Error) -> Self {
        let Some(told) = error.as_db_error() else {
            return Self::Unavailable(format!("the connection to PostgreSQL failed: {}", with_cause(&error)));
        };
        let message = format!("PostgreSQL error: {} ({})", told.message(), told.code().code());
        match told.code() {
            // A rebuild has dropped the tables that it replaced.
            code if [SqlState::UNDEFINED_TABLE, SqlState::INVALID_SCHEMA_NAME].contains(code) => Self::Overtaken,
            // Connection, resources, an operator's intervention, a conflict with another transaction.
            code if ["08", "53", "57", "40", "55"].iter().any(|class| code.code().starts_with(class)) => {
                Self::Unavailable(message)
            }
            _ => Self::Refused(message),
        }
    }
}

fn read_authorities(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let wrong = |what: &dyn std::fmt::Display| format!("{}: {what}", path.display());
    let found = CertificateDer::pem_file_iter(path).map_err(|error| wrong(&error))?;
    let found: Vec<_> = found.collect::<Result<_, _>>().map_err(|error| wrong(&error))?;
    if found.is_empty() { Err(wrong(&"the file contains no certificate")) } else { Ok(found) }
}

fn with_cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), |cause| format!("{error}: {}", with_cause(cause)))
}

impl Postgres {
    /// The database at a URL. `keep_bytes` bounds what transactions take on its disk; 0 does not. The authorities in the file `ca`, if it is
    /// there, are trusted besides those of the system.
    pub fn new(
        url: &str,
        ca: Option<&Path>,
        genesis: Genesis,
        genesis_hash: Digest,
        keep_bytes: u64,
    ) -> Result<Self, String> {
        // The URL has a password in it: nothing of it is repeated.
        let mut config: Config =
            url.parse().map_err(|error| format!("invalid database URL: {}", with_cause(&error)))?;
        config.connect_timeout(CONNECT_MAX).application_name("bizra-projection");
        let keep_bytes = (keep_bytes > 0).then_some(keep_bytes.cast_signed());
        Ok(Self { config, genesis: Arc::new(genesis), genesis_hash, keep_bytes, ca: ca.map(Path::to_owned) })
    }

    async fn connect(&self) -> Result<Client, SinkError> {
        let refused = |what: &dyn std::fmt::Display| SinkError::Refused(format!("cannot configure TLS: {what}"));
        let mut roots = rustls::RootCertStore::empty();
        if self.config.get_ssl_mode() != SslMode::Disable {
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
            let own = authorities(self.ca.as_deref()).map(read_authorities).transpose();
            roots.add_parsable_certificates(own.map_err(SinkError::Refused)?.unwrap_or_default());
        }
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let tls = rustls::ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| refused(&error))?
            .with_root_certificates(roots)
            .with_no_client_auth();
        let (client, connection) = self.config.connect(MakeRustlsConnect::new(tls)).await?;
        // Ends with the client, or tells it of the error.
        tokio::spawn(connection);
        Ok(client)
    }
}
