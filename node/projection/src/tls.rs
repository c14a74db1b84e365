//! The certificates of a connection to a store. Files are read for each connection, because on Kubernetes they can
//! appear or be renewed while the projection runs.

use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bizra_proto::text;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use crate::sink::SinkError;

/// The files with a private CA and with the projection's own certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsFiles {
    /// CA certificates to trust in addition to the system's. Ignored if the file does not exist.
    pub ca: Option<PathBuf>,
    /// The client certificate and its key, for servers that require mutual TLS.
    pub identity: Option<(PathBuf, PathBuf)>,
}

/// Reads a text file whose absence only a person can fix.
pub(crate) fn read(path: &Path) -> Result<String, SinkError> {
    text::read(path).map_err(|error| SinkError::Refused(format!("cannot read {}: {error}", path.display())))
}

/// Reads the certificates in a PEM file.
pub(crate) fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, SinkError> {
    let found = CertificateDer::pem_slice_iter(read(path)?.as_bytes()).collect::<Result<Vec<_>, _>>();
    let none = || SinkError::Refused(format!("{} does not hold PEM certificates", path.display()));
    found.ok().filter(|found| !found.is_empty()).ok_or_else(none)
}

impl TlsFiles {
    /// The CA file, if it exists.
    pub(crate) fn ca(&self) -> Option<&Path> {
        self.ca.as_deref().filter(|file| file.exists())
    }

    /// True if there is a private CA or a client certificate.
    pub(crate) fn has_files(&self) -> bool {
        self.ca().is_some() || self.identity.is_some()
    }

    /// The private CAs.
    pub(crate) fn private_roots(&self) -> Result<Vec<CertificateDer<'static>>, SinkError> {
        self.ca().map_or(Ok(Vec::new()), certificates)
    }

    /// The private CAs and the system's.
    pub(crate) fn roots(&self) -> Result<Vec<CertificateDer<'static>>, SinkError> {
        Ok([self.private_roots()?, rustls_native_certs::load_native_certs().certs].concat())
    }

    /// [`Self::roots`] as PEM.
    pub(crate) fn roots_pem(&self) -> Result<String, SinkError> {
        let lines = |root: &CertificateDer<'_>| {
            // 48 bytes are one line of 64 characters.
            let body = root.chunks(48).map(|line| BASE64_STANDARD.encode(line)).collect::<Vec<_>>().join("\n");
            ["-----BEGIN CERTIFICATE-----\n", &body, "\n-----END CERTIFICATE-----\n"].concat()
        };
        Ok(self.roots()?.iter().map(lines).collect())
    }

    /// The client certificate and its key, as PEM.
    #[cfg(feature = "all-stores")]
    pub(crate) fn identity_pem(&self) -> Result<Option<(String, String)>, SinkError> {
        self.identity.as_ref().map(|(certificate, key)| Ok((read(certificate)?, read(key)?))).transpose()
    }
}
