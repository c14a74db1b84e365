//! TLS for the peering port. It only encrypts and provides the exporter value, to which both ends then bind their
//! consensus keys. The listener's certificate is therefore self-signed, and the dialer accepts any.

use std::sync::Arc;

use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, ServerConfig, SignatureScheme};

use crate::identity::IdentityError;
use crate::p2p::tls::{VERSIONS, failed, identity};

const ALPN: &[u8] = b"bizra-peering";

/// A listener's configuration with a new certificate, and that certificate.
pub(super) fn server() -> Result<(Arc<ServerConfig>, Vec<CertificateDer<'static>>), IdentityError> {
    let key = crate::identity::TlsKey::generate()?;
    let (chain, secret) = identity(&key.self_signed_certificate()?, &key)?;
    let mut config = bizra_tls::server(VERSIONS)
        .with_no_client_auth()
        .with_single_cert(chain.clone(), secret)
        .map_err(|error| failed(&error))?;
    config.alpn_protocols = vec![ALPN.to_vec()];
    config.send_tls13_tickets = 0;
    Ok((Arc::new(config), chain))
}

/// A dialer's configuration.
pub fn client() -> Arc<ClientConfig> {
    let verifier = AnyCertificate(bizra_tls::provider().signature_verification_algorithms);
    let mut config = bizra_tls::client(VERSIONS)
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth();
    config.alpn_protocols = vec![ALPN.to_vec()];
    config.resumption = Resumption::disabled();
    Arc::new(config)
}

/// Accepts any certificate whose key signed the handshake.
#[derive(Debug)]
struct AnyCertificate(WebPkiSupportedAlgorithms);

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}
