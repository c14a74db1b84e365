//! The way to a node, or to a gateway in front of it, which may speak TLS and ask who is calling.

use std::time::Duration;

use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, ClientTlsConfig, Endpoint};
use tonic::{Request, Status};

const CONNECT_TIME_MAX: Duration = Duration::from_secs(5);
/// Variable with the token that a gateway asks for.
const TOKEN: &str = "BIZRA_TOKEN";
/// Variable with the span that a program is started in, as OpenTelemetry names it.
const TRACEPARENT: &str = "TRACEPARENT";

/// A channel that says who is calling.
pub type Remote = InterceptedService<Channel, Credentials>;

/// What a gateway is told with every call: the token, if there is one, and the span that the variable `TRACEPARENT` names.
#[derive(Clone, Debug, Default)]
pub struct Credentials(Option<MetadataValue<Ascii>>);

impl Credentials {
    /// With the token of the environment variable `BIZRA_TOKEN`, if there is one. An error says what is wrong with it.
    pub fn of_environment() -> Result<Self, String> {
        std::env::var(TOKEN).map_or_else(|_| Ok(Self::default()), |token| Self::with_token(&token))
    }

    /// With this token; with none if the text is blank.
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

/// The end of a connection at this URL; with `https` its certificate has to be one that this machine trusts.
pub(crate) fn endpoint(url: &str) -> Result<Endpoint, tonic::transport::Error> {
    let endpoint = Endpoint::from_shared(url.to_owned())?.connect_timeout(CONNECT_TIME_MAX).tcp_nodelay(true);
    if url.starts_with("https://") {
        return endpoint.tls_config(ClientTlsConfig::new().with_native_roots());
    }
    Ok(endpoint)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_token_is_taken_as_people_copy_it() {
        let told = |token: &str| {
            let request = Credentials::with_token(token)?.call(Request::new(())).unwrap();
            Ok::<_, String>(request.metadata().get("authorization").map(|value| value.to_str().unwrap().to_owned()))
        };
        for token in ["a.b.c", " a.b.c\n", "Bearer a.b.c"] {
            assert_eq!(told(token).unwrap().as_deref(), Some("Bearer a.b.c"), "{token:?}");
        }
        assert_eq!(told("").unwrap(), None);
        assert!(told("a\nb").unwrap_err().contains("BIZRA_TOKEN"));
    }
}
