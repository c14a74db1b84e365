//! A private CA for tests, with files named as in the Secrets of cert-manager.

use std::path::{Path, PathBuf};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// A CA whose files are in a temporary directory.
pub struct PrivateCa {
    issuer: CertifiedIssuer<'static, KeyPair>,
    folder: tempfile::TempDir,
}

/// The PEM files of a certificate.
#[derive(Clone, Debug)]
pub struct Issued {
    /// The certificate.
    pub certificate: PathBuf,
    /// Its key.
    pub key: PathBuf,
    /// The key, followed by the certificate.
    pub combined: PathBuf,
}

impl Issued {
    /// The settings of a TLS server that presents this certificate.
    pub fn server_config(&self) -> ServerConfig {
        let certificate = CertificateDer::from_pem_file(&self.certificate).unwrap();
        let key = PrivateKeyDer::from_pem_file(&self.key).unwrap();
        bizra_tls::server(rustls::DEFAULT_VERSIONS)
            .with_no_client_auth()
            .with_single_cert(vec![certificate], key)
            .unwrap()
    }
}

impl Default for PrivateCa {
    fn default() -> Self {
        let mut parameters = CertificateParams::default();
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        parameters.distinguished_name.push(DnType::CommonName, "test CA");
        let issuer = CertifiedIssuer::self_signed(parameters, KeyPair::generate().unwrap()).unwrap();
        let ca = Self { issuer, folder: tempfile::tempdir().unwrap() };
        std::fs::write(ca.file(), ca.issuer.pem()).unwrap();
        ca
    }
}

impl PrivateCa {
    /// The directory that holds `ca.crt`.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// The path of the CA's certificate.
    pub fn file(&self) -> PathBuf {
        self.folder().join("ca.crt")
    }

    /// Issues a certificate for a host name, an IP address or a user.
    pub fn issue(&self, name: &str) -> Issued {
        // Not every client accepts this curve by default.
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384).unwrap();
        let mut parameters = CertificateParams::new([name.to_owned()]).unwrap();
        parameters.distinguished_name.push(DnType::CommonName, name);
        let certificate = parameters.signed_by(&key, &self.issuer).unwrap().pem();
        let folder = self.folder().join(name);
        std::fs::create_dir_all(&folder).unwrap();
        let write = |file: &str, text: &str| {
            std::fs::write(folder.join(file), text).unwrap();
            folder.join(file)
        };
        Issued {
            certificate: write("tls.crt", &certificate),
            key: write("tls.key", &key.serialize_pem()),
            combined: write("tls-combined.pem", &(key.serialize_pem() + &certificate)),
        }
    }
}
