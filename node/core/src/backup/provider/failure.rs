//! Turns an error of `object_store` into its cause, and decides whether a retry can succeed.
//!
//! The same failure always has the same message, without durations or request IDs, so a status that shows it is stable.

use std::error::Error;
use std::io;

use axum::http::StatusCode;
use bizra_proto::transport::root_cause;
use object_store::client::{HttpError, HttpErrorKind};

use crate::backup::settings::Values;
use crate::backup::store::StoreError;

/// Length to which a server's message is cut.
const CAUSE_MAX_CHARS: usize = 600;
/// S3 reports these transient failures with status 400 or 409.
const TRANSIENT_CODES: [&str; 5] = ["BadDigest", "IncompleteBody", "OperationAborted", "RequestTimeout", "Throttling"];

/// An error response of an object store or an identity service.
struct Response {
    status: StatusCode,
    code: String,
    message: String,
}

impl Response {
    /// The library's type for a response is private, so this parses its text.
    fn parse(cause: &str) -> Option<Self> {
        let (status, body) = cause.split_once("non-2xx status code: ")?.1.split_once(':')?;
        let json: serde_json::Value = serde_json::from_str(body).unwrap_or_default();
        let field = |element: &str, pointers: [&str; 2]| {
            let in_xml = || Some(body.split_once(element)?.1.split_once('<')?.0);
            pointers.iter().find_map(|pointer| json.pointer(pointer)?.as_str()).or_else(in_xml)
        };

        let code = field("<Code>", ["/error", "/error/status"]).unwrap_or_default();
        let plain = Some(body).filter(|body| !body.contains(['<', '{']));
        let message = field("<Message>", ["/error_description", "/error/message"]).or(plain).unwrap_or_default();

        // Azure appends IDs and the time.
        let message = ["\n", "RequestId:", "Trace ID:"]
            .iter()
            .fold(message.trim(), |text, end| text.split_once(end).map_or(text, |(before, _)| before));
        // Google names the missing permission only here.
        let details = field("<Details>", ["/details", "/message"]).unwrap_or_default();
        let entities = [("&quot;", "\""), ("&#34;", "\""), ("&apos;", "'"), ("&#39;", "'"), ("&amp;", "&")];
        let message = entities.iter().fold(format!("{message} {details}"), |text, (from, to)| text.replace(from, to));

        Some(Self { status: status.get(..3)?.parse().ok()?, code: code.to_owned(), message: message.trim().to_owned() })
    }

    fn is_transient(&self) -> bool {
        matches!(self.status.as_u16(), 408 | 429 | 500 | 502..) || TRANSIENT_CODES.contains(&self.code.as_str())
    }

    fn describe(&self) -> String {
        let code = Some(self.code.as_str()).filter(|code| !code.is_empty()).or(self.status.canonical_reason());
        let separator = if self.message.is_empty() { "" } else { ": " };
        format!("HTTP {} {}{separator}{}", self.status.as_u16(), code.unwrap_or("error"), self.message)
    }
}

/// Servers also respond with 404 if the whole bucket is missing.
pub(super) fn is_missing_object(error: &object_store::Error) -> bool {
    let is_missing_bucket = |response: Response| matches!(response.code.as_str(), "NoSuchBucket" | "ContainerNotFound");
    matches!(error, object_store::Error::NotFound { .. })
        && !Response::parse(&root_cause(error)).is_some_and(is_missing_bucket)
}

pub(super) fn classify(error: &object_store::Error, values: &Values) -> StoreError {
    let cause = root_cause(error);
    let (is_transient, message) = if let Some(response) = Response::parse(&cause) {
        (response.is_transient(), response.describe())
    } else if let Some(tls) = find::<rustls::Error>(error) {
        classify_tls(tls)
    } else if let Some(http) = find::<HttpError>(error) {
        let is_permanent = http.kind() == HttpErrorKind::InvalidRequest
            || find::<reqwest::Error>(error).is_some_and(reqwest::Error::is_redirect);
        (!is_permanent, cause)
    } else {
        use io::ErrorKind::{Interrupted, ResourceBusy, StaleNetworkFileHandle, TimedOut};
        let kind = find::<io::Error>(error).map(io::Error::kind);
        (matches!(kind, Some(Interrupted | ResourceBusy | StaleNetworkFileHandle | TimedOut)), cause)
    };

    let message = values.redact(&message).replace(char::is_control, " ");
    let message = values.annotate(message.chars().take(CAUSE_MAX_CHARS).collect());
    if is_transient { StoreError::Transient(message) } else { StoreError::Rejected(message) }
}

fn classify_tls(error: &rustls::Error) -> (bool, String) {
    use rustls::CertificateError::{ExpiredContext, NotValidYetContext};
    use rustls::Error::{AlertReceived, DecryptError, InvalidCertificate};
    match error {
        // Their text contains the current time.
        InvalidCertificate(ExpiredContext { .. } | NotValidYetContext { .. }) => {
            (false, "TLS failed: the server's certificate has expired or is not yet valid".to_owned())
        }
        InvalidCertificate(_) => (false, format!("TLS failed: {error}; check the endpoint and ca.crt")),
        DecryptError
        | AlertReceived(rustls::AlertDescription::InternalError | rustls::AlertDescription::BadRecordMac) => {
            (true, format!("TLS failed: {error}"))
        }
        _ => (false, format!("TLS failed: {error}; check the scheme and the port of the endpoint")),
    }
}

/// The first cause of type `T`.
fn find<'a, T: Error + 'static>(error: &'a (dyn Error + 'static)) -> Option<&'a T> {
    // `io::Error::source` skips the error that it wraps.
    error.downcast_ref().or_else(|| match error.downcast_ref::<io::Error>() {
        Some(wrapper) => find(wrapper.get_ref()?),
        None => find(error.source()?),
    })
}
