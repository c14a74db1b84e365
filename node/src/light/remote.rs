//! The connection to a node, or to a gateway in front of it, which may require TLS and authentication.

use std::time::Duration;

use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, ClientTlsConfig, Endpoint};
use tonic::{Request, Status};

use super::root_cause;

const CONNECT_TIME_MAX: Duration = Duration::from_secs(5);
/// Environment variable with the bearer token for a gateway.
const TOKEN: &str = "BIZRA_TOKEN";
/// Environment variable with further CA certificates to trust: the path of a PEM file, or its contents.
const CA: &str = "BIZRA_CA";
/// Environment variable with the parent span of this process, as defined by OpenTelemetry.
const TRACEPARENT: &str = "TRACEPARENT";

/// A channel that sends the caller's credentials.
pub type Remote = InterceptedService<Channel, Credentials>;

/// Metadata sent with every call: the token, if any, and the span in the `TRACEPARENT` environment variable.
#[derive(Clone, Debug, Default)]
pub struct Credentials(Option<MetadataValue<Ascii>>);

impl Credentials {
    /// Uses the token in the `BIZRA_TOKEN` environment variable, if set. Fails if the token is malformed.
    pub fn of_environment() -> Result<Self, String> {
        std::env::var(TOKEN).map_or_else(|_| Ok(Self::default()), |token| Self::with_token(&token))
    }

    /// Uses this token, or none if the text is blank.
    pub fn with_token(token: &str) -> Result<Self, String> {
        let token = token.trim();
        if token.is_empty() {
            return Ok(Self::default());
        }
        let token = token.strip_prefix("Bearer ").unwrap_or(token);
        let mut value: MetadataValue<Ascii> = format!("Bearer {token}")
            .parse()
            .map_err(|_| format!("invalid token: expected three parts of letters and digits; check {TOKEN}"))?;
        value.set_sensitive(true);
        Ok(Self(Some(value)))
    }
}

impl Interceptor for Credentials {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(token) = &self.0 {
            request.metadata_mut().insert("authorization", token.clone());
        }
        if let Some(parent) = std::env::var(TRACEPARENT).ok().and_then(|parent| parent.trim().parse().ok()) {
            request.metadata_mut().insert("traceparent", parent);
        }
        Ok(request)
    }
}

/// Returns the endpoint for this URL. With `https`, the server's certificate is verified against the system's CAs and
/// those in `BIZRA_CA`.
pub(crate) fn endpoint(url: &str) -> Result<Endpoint, String> {
    let endpoint = Endpoint::from_shared(url.to_owned());
    let endpoint = endpoint.map_err(|_| format!("{url:?} is not a URL like http://host:7200"))?;
    let endpoint = endpoint.connect_timeout(CONNECT_TIME_MAX).tcp_nodelay(true);
    if !url.starts_with("https://") {
        return Ok(endpoint);
    }
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots.add_parsable_certificates(private_cas(&std::env::var(CA).unwrap_or_default())?);
    if roots.is_empty() {
        return Err(format!(
            "cannot verify {url}, because the system has no CA certificates; install them, or set {CA}"
        ));
    }
    let tls = ClientTlsConfig::new().trust_anchors(roots.roots);
    endpoint.tls_config(tls).map_err(|error| format!("cannot use TLS for {url}: {}", root_cause(&error)))
}

/// Reads CA certificates from PEM text, or from the PEM file at this path.
fn private_cas(setting: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let pem = match setting {
        "" => return Ok(Vec::new()),
        pem if pem.contains("-----BEGIN") => pem.to_owned(),
        path => bizra_proto::text::read(path.as_ref()).map_err(|error| format!("cannot read {CA} {path}: {error}"))?,
    };
    let found = CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<Vec<_>, _>>();
    found.ok().filter(|found| !found.is_empty()).ok_or_else(|| format!("{CA} does not hold PEM certificates"))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_token_may_have_whitespace_or_a_bearer_prefix() {
        let header_for = |token: &str| {
            let request = Credentials::with_token(token)?.call(Request::new(())).unwrap();
            Ok::<_, String>(request.metadata().get("authorization").map(|value| value.to_str().unwrap().to_owned()))
        };
        for token in ["a.b.c", " a.b.c\n", "Bearer a.b.c"] {
            assert_eq!(header_for(token).unwrap().as_deref(), Some("Bearer a.b.c"), "{token:?}");
        }
        assert_eq!(header_for("").unwrap(), None);
        assert!(header_for("a\nb").unwrap_err().contains("BIZRA_TOKEN"));
    }
}
