//! Opens connections to PostgreSQL. They keep no state between transactions, so that they also work through a pooler in
//! transaction mode.

use std::error::Error;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use tokio::task::JoinSet;
use tokio_postgres::Client;
use tokio_postgres::config::SslMode;
use tokio_postgres_rustls::MakeRustlsConnect;

use super::connection_string::{ConnectionString, Verification};
use crate::tls::{self, TlsError, TlsFiles};
use crate::with_cause;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A connection to a host that has disappeared is closed after this time.
const DEAD_PEER_TIMEOUT: Duration = Duration::from_secs(20);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);

/// Why a connection was not opened.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// The TLS settings are unusable.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The server is unreachable, or refused the connection.
    #[error(transparent)]
    Server(#[from] tokio_postgres::Error),
}

/// Describes an error with all its causes and, if the server's certificate was rejected, with what that needs.
pub fn explain(error: &(dyn Error + 'static)) -> String {
    let remedy = match std::iter::successors(Some(error), |error| (*error).source()).find_map(rejected_certificate) {
        Some(CertificateError::UnknownIssuer) => "; provide the server's CA certificate",
        Some(CertificateError::Other(_) | CertificateError::NotValidForNameContext { .. }) => {
            "; the server's certificate must have version 3 and a subjectAltName for the host, and must not be a CA"
        }
        _ => "",
    };
    format!("{}{remedy}", with_cause(error))
}

fn rejected_certificate<'e>(error: &'e (dyn Error + 'static)) -> Option<&'e CertificateError> {
    match error.downcast_ref::<io::Error>()?.get_ref()?.downcast_ref()? {
        rustls::Error::InvalidCertificate(reason) => Some(reason),
        _ => None,
    }
}

/// A connection. Dropping it closes the socket, even while a statement has no response.
pub struct Connection {
    /// Executes statements.
    pub client: Client,
    _task: JoinSet<Result<(), tokio_postgres::Error>>,
}

impl Connection {
    /// Connects. The server lists the connection as `application`, unless the settings have another name.
    pub async fn open(settings: &ConnectionString, application: &str) -> Result<Self, ConnectError> {
        let mut config = settings.config.clone();
        config.connect_timeout(config.get_connect_timeout().copied().unwrap_or(CONNECT_TIMEOUT));
        config.application_name(config.get_application_name().unwrap_or(application).to_owned());
        config.keepalives_idle(KEEPALIVE_INTERVAL).keepalives_interval(KEEPALIVE_INTERVAL);
        config.tcp_user_timeout(DEAD_PEER_TIMEOUT);

        let no_files = TlsFiles::default();
        let files = if config.get_ssl_mode() == SslMode::Disable { &no_files } else { &settings.files };
        let (client, connection) = config.connect(MakeRustlsConnect::new(tls(files, settings.verification)?)).await?;

        let mut task = JoinSet::new();
        task.spawn(connection);
        Ok(Self { client, _task: task })
    }
}

fn refused(what: &dyn std::fmt::Display) -> TlsError {
    TlsError(format!("cannot configure TLS: {what}"))
}

fn root_store(certificates: Vec<CertificateDer<'static>>) -> RootCertStore {
    let mut store = RootCertStore::empty();
    store.add_parsable_certificates(certificates);
    store
}

fn tls(files: &TlsFiles, verification: Verification) -> Result<ClientConfig, TlsError> {
    let algorithms = bizra_tls::provider().signature_verification_algorithms;
    let builder = bizra_tls::client(rustls::DEFAULT_VERSIONS);

    let builder = match (verification, files.ca()) {
        (Verification::Full, _) | (Verification::Opportunistic, Some(_)) => {
            builder.with_root_certificates(root_store(files.roots()?))
        }
        // Anyone can get a certificate from a public CA, so only a private one can stand in for the host name.
        (Verification::Chain, None) => return Err(refused(&"sslmode=verify-ca needs the server's CA certificate")),
        (Verification::Chain | Verification::Opportunistic, ca) => {
            let roots = ca.map(tls::certificates).transpose()?.map(root_store);
            builder.dangerous().with_custom_certificate_verifier(Arc::new(AnyName { roots, algorithms }))
        }
    };

    let Some((certificate, key)) = &files.identity else { return Ok(builder.with_no_client_auth()) };
    let no_key = |_| refused(&format!("{} does not hold an unencrypted PEM key", key.display()));
    let key = PrivateKeyDer::from_pem_slice(tls::read(key)?.as_bytes()).map_err(no_key)?;
    builder.with_client_auth_cert(tls::certificates(certificate)?, key).map_err(|error| refused(&error))
}

/// Accepts a certificate for any host name: from these CAs or, without them, from anyone.
#[derive(Debug)]
struct AnyName {
    roots: Option<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for AnyName {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        if let Some(roots) = &self.roots {
            let certificate = ParsedCertificate::try_from(certificate)?;
            verify_server_cert_signed_by_trust_anchor(&certificate, roots, intermediates, now, self.algorithms.all)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
