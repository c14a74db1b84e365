//! The PostgreSQL projection, the primary store for queries.
//!
//! The schema `bizra` contains views, on which privileges are granted. The tables are in `bizra_1`, `bizra_2` and so
//! on. A rebuild fills the next schema alongside the current one, and then switches the views atomically. The position
//! is a row that is updated in the same transaction as the data.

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

use crate::sink::{SinkError, existing_ca_file};
pub use write::PostgresSink;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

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
    config: Config,
    genesis: Arc<Genesis>,
    genesis_hash: Digest,
    keep_bytes: Option<i64>,
    /// File of CA certificates to trust in addition to the system's.
    ca: Option<PathBuf>,
}

impl From<tokio_postgres::Error> for SinkError {
    fn from(error: tokio_postgres::Error) -> Self {
        let Some(db_error) = error.as_db_error() else {
            return Self::Unavailable(format!("the connection to PostgreSQL failed: {}", with_cause(&error)));
        };
        let message = format!("PostgreSQL error: {} ({})", db_error.message(), db_error.code().code());
        match db_error.code() {
            // A rebuild has dropped the tables that it replaced.
            code if [SqlState::UNDEFINED_TABLE, SqlState::INVALID_SCHEMA_NAME].contains(code) => Self::Overtaken,
            // Transient error classes: connection, resources, administrator intervention, and conflicts between
            // transactions.
            code if ["08", "53", "57", "40", "55"].iter().any(|class| code.code().starts_with(class)) => {
                Self::Unavailable(message)
            }
            _ => Self::Refused(message),
        }
    }
}

fn read_ca_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let wrong = |what: &dyn std::fmt::Display| format!("{}: {what}", path.display());
    let found = CertificateDer::pem_file_iter(path).map_err(|error| wrong(&error))?;
    let found: Vec<_> = found.collect::<Result<_, _>>().map_err(|error| wrong(&error))?;
    if found.is_empty() { Err(wrong(&"the file contains no certificate")) } else { Ok(found) }
}

fn with_cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), |cause| format!("{error}: {}", with_cause(cause)))
}

impl Postgres {
    /// Configures the database at a URL. `keep_bytes` limits the disk space of transactions; 0 means no limit. If the
    /// file `ca` exists, its CA certificates are trusted in addition to the system's.
    pub fn new(
        url: &str,
        ca: Option<&Path>,
        genesis: Genesis,
        genesis_hash: Digest,
        keep_bytes: u64,
    ) -> Result<Self, String> {
        // The URL contains a password, so the error must not repeat it.
        let mut config: Config =
            url.parse().map_err(|error| format!("invalid database URL: {}", with_cause(&error)))?;
        config.connect_timeout(CONNECT_TIMEOUT).application_name("bizra-projection");
        let keep_bytes = (keep_bytes > 0).then_some(keep_bytes.cast_signed());
        Ok(Self { config, genesis: Arc::new(genesis), genesis_hash, keep_bytes, ca: ca.map(Path::to_owned) })
    }

    async fn connect(&self) -> Result<Client, SinkError> {
        let refused = |what: &dyn std::fmt::Display| SinkError::Refused(format!("cannot configure TLS: {what}"));
        let mut roots = rustls::RootCertStore::empty();
        if self.config.get_ssl_mode() != SslMode::Disable {
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
            let own = existing_ca_file(self.ca.as_deref()).map(read_ca_certificates).transpose();
            roots.add_parsable_certificates(own.map_err(SinkError::Refused)?.unwrap_or_default());
        }
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let tls = rustls::ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| refused(&error))?
            .with_root_certificates(roots)
            .with_no_client_auth();
        let (client, connection) = self.config.connect(MakeRustlsConnect::new(tls)).await?;
        // The task ends when the client is dropped, and passes any error to the client.
        tokio::spawn(connection);
        Ok(client)
    }
}
