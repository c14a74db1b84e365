//! Errors of the REST interface, as RFC 9457 problem details.

use std::borrow::Cow;
use std::collections::BTreeMap;

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use bizra_transaction::{DecodeError, InvalidTransaction};
use serde::Serialize;
use utoipa::openapi::{ContentBuilder, Ref, RefOr, Response as Described, ResponseBuilder};
use utoipa::{IntoResponses, ToSchema};

use super::queries::QueryError;
use crate::mempool::Rejection;

const CONTENT_TYPE: &str = "application/problem+json";

/// An `application/problem+json` response.
#[derive(Debug, Serialize, ToSchema)]
pub struct Problem {
    /// Always `about:blank`.
    #[serde(rename = "type")]
    kind: &'static str,
    /// Stable CamelCase reason.
    title: Cow<'static, str>,
    /// HTTP status code.
    status: u16,
    /// Human-readable explanation.
    detail: String,
    /// Whether the same request may succeed if retried shortly.
    retry: bool,
    /// For `HistoryChanged`: the last height that the chain is known to share with the cursor's history.
    #[serde(rename = "commonHeight", skip_serializing_if = "Option::is_none")]
    common_height: Option<u64>,
}

impl Problem {
    /// Creates an error. The statuses 429 and 503 set `retry`.
    pub fn new(status: StatusCode, reason: impl Into<Cow<'static, str>>, detail: impl Into<String>) -> Self {
        let retry = matches!(status, StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE);
        Self {
            kind: "about:blank",
            title: reason.into(),
            status: status.as_u16(),
            detail: detail.into(),
            retry,
            common_height: None,
        }
    }

    /// The error for a request that cannot be read.
    pub fn bad_request(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "BadRequest", detail)
    }

    pub(super) fn history_changed(common_height: u64, detail: String) -> Self {
        Self { common_height: Some(common_height), ..Self::new(StatusCode::CONFLICT, "HistoryChanged", detail) }
    }

    /// Begins the explanation with a likely cause.
    pub(super) fn with_hint(self, hint: Option<&str>) -> Self {
        let Some(hint) = hint else { return self };
        Self { detail: format!("{hint} ({})", self.detail), ..self }
    }

    /// Stable reason, for metrics.
    pub(super) fn reason(&self) -> &str {
        &self.title
    }
}

impl IntoResponses for Problem {
    fn responses() -> BTreeMap<String, RefOr<Described>> {
        let content = ContentBuilder::new().schema(Some(Ref::from_schema_name("Problem"))).build();
        let described =
            |what| RefOr::T(ResponseBuilder::new().description(what).content(CONTENT_TYPE, content.clone()).build());
        [("4XX", "The request was rejected."), ("5XX", "The request cannot be served now.")]
            .map(|(status, what)| (status.to_owned(), described(what)))
            .into()
    }
}

impl From<&Rejection> for Problem {
    fn from(rejection: &Rejection) -> Self {
        let status = match rejection {
            Rejection::Malformed(InvalidTransaction {
                error: DecodeError::TooLarge(_) | DecodeError::MemoTooLong(_),
                ..
            }) => StatusCode::PAYLOAD_TOO_LARGE,
            Rejection::Malformed(_)
            | Rejection::WrongChain { .. }
            | Rejection::WrongGenesis { .. }
            | Rejection::Unauthorized
            | Rejection::InvalidProof
            | Rejection::SmallOrderSender
            | Rejection::FeeTooLow { .. }
            | Rejection::InvalidSignature
            | Rejection::Expired { .. }
            | Rejection::ExpiryTooFar { .. } => StatusCode::BAD_REQUEST,
            Rejection::NonceTooLow { .. }
            | Rejection::NonceTaken { .. }
            | Rejection::Repeated { .. }
            | Rejection::NonceTooHigh { .. }
            | Rejection::UnknownSender
            | Rejection::InsufficientBalance { .. } => StatusCode::CONFLICT,
            Rejection::Pruned { .. } => StatusCode::GONE,
            Rejection::Busy => StatusCode::TOO_MANY_REQUESTS,
            // Not 503, for which a gateway would stop sending queries to the node too.
            Rejection::VolumeLow => StatusCode::INSUFFICIENT_STORAGE,
            Rejection::TimedOut | Rejection::NotAValidator | Rejection::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self { retry: rejection.is_transient(), ..Self::new(status, rejection.reason(), rejection.to_string()) }
    }
}

impl From<QueryError> for Problem {
    fn from(error: QueryError) -> Self {
        let retry = matches!(
            error,
            QueryError::Future { .. }
                | QueryError::NotYet(_)
                | QueryError::Behind { .. }
                | QueryError::HistoryBehind { .. }
                | QueryError::LinksBehind { .. }
                | QueryError::HistoryAway
        );

        let (status, reason) = match error {
            // Not 410: the transaction may be pending, and clients poll on 404.
            QueryError::NotFound(_) | QueryError::NotYet(_) | QueryError::NoReceiptSince { .. } => {
                (StatusCode::NOT_FOUND, "NotFound")
            }
            QueryError::Invalid(_) => (StatusCode::BAD_REQUEST, "BadRequest"),
            QueryError::Pruned { .. } | QueryError::HistoryPruned(_) => (StatusCode::GONE, "Pruned"),
            QueryError::Future { .. } => (StatusCode::NOT_FOUND, "FutureHeight"),
            // Not 503, which would make proxies eject the node: any client can request any height.
            QueryError::Behind { .. } | QueryError::HistoryBehind { .. } | QueryError::LinksBehind { .. } => {
                (StatusCode::PRECONDITION_FAILED, "Behind")
            }
            // Not 503 either, because the node itself is healthy.
            QueryError::HistoryAway => (StatusCode::FAILED_DEPENDENCY, "HistoryAway"),
            QueryError::NoHistory => (StatusCode::NOT_FOUND, "NoHistory"),
            QueryError::Busy => (StatusCode::TOO_MANY_REQUESTS, "Busy"),
            // Another node can answer.
            QueryError::Storage(_) => (StatusCode::SERVICE_UNAVAILABLE, "StorageFailed"),
            QueryError::Stopping | QueryError::Stale(_) => (StatusCode::SERVICE_UNAVAILABLE, "Unavailable"),
        };

        let problem = Self::new(status, reason, error.to_string());
        Self { retry: retry || problem.retry, ..problem }
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let mut response = (status, axum::Json(&self)).into_response();
        let content_type = HeaderValue::from_static(CONTENT_TYPE);
        response.headers_mut().insert(header::CONTENT_TYPE, content_type);
        if self.retry {
            response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
        }
        response
    }
}
