//! Parses certificates.

use sha2::{Digest as _, Sha256};
use x509_parser::{extensions::ParsedExtension, pem::parse_x509_pem};

use crate::memo::Memo;

/// The fields of a certificate that determine its renewal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateFacts {
    /// Bytes of the subject's public key.
    pub public_key: Vec<u8>,
    /// Start of validity, in Unix seconds.
    pub not_before: u64,
    /// End of validity, in Unix seconds.
    pub not_after: u64,
    /// Identifier of the subject's key; empty if the certificate has none.
    pub key_identifier: Vec<u8>,
    /// Identifier of the issuer's key; empty if the certificate has none.
    pub authority_key_identifier: Vec<u8>,
    /// SHA-256 of the certificate in lowercase hex. Nodes identify a CA by it.
    pub fingerprint: String,
}

impl CertificateFacts {
    /// The time at which two thirds of the validity have passed, in Unix seconds.
    pub fn renew_at(&self) -> u64 {
        self.not_before.saturating_add(self.not_after.saturating_sub(self.not_before) / 3 * 2)
    }
}

/// Reads a PEM certificate; none if it is not one.
pub fn inspect(pem: &str) -> Option<CertificateFacts> {
    // Every Network reconcile inspects the certificates of all its nodes.
    static READ: Memo<CertificateFacts> = Memo::new(16_384);
    READ.result(&[pem.as_bytes()], || parse(pem).ok_or(())).ok()
}

fn parse(pem: &str) -> Option<CertificateFacts> {
    let (_, pem) = parse_x509_pem(pem.as_bytes()).ok()?;
    let certificate = pem.parse_x509().ok()?;
    let validity = certificate.validity();

    let mut key_identifier = Vec::new();
    let mut authority_key_identifier = Vec::new();
    for extension in certificate.extensions() {
        match extension.parsed_extension() {
            ParsedExtension::SubjectKeyIdentifier(identifier) => key_identifier = identifier.0.to_vec(),
            ParsedExtension::AuthorityKeyIdentifier(authority) => {
                authority_key_identifier =
                    authority.key_identifier.as_ref().map_or_default(|identifier| identifier.0.to_vec());
            }
            _ => {}
        }
    }

    Some(CertificateFacts {
        public_key: certificate.public_key().subject_public_key.data.to_vec(),
        not_before: u64::try_from(validity.not_before.timestamp()).ok()?,
        not_after: u64::try_from(validity.not_after.timestamp()).ok()?,
        key_identifier,
        authority_key_identifier,
        fingerprint: hex::encode(Sha256::digest(&pem.contents)),
    })
}
