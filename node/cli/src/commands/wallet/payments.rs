//! The handlers that make, show and cancel payments. Their comments are part of the `OpenAPI` document.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::{BytesRejection, PathRejection, QueryRejection};
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use bizra_client::{PaymentState, Request, Store, StoredPayment, Wallet};
use bizra_node::api::Problem;
use serde::Deserialize;
use utoipa::IntoParams;

use super::key::{self, PathKey};
use super::limits::Limits;
use super::request::{Parties, PaymentRequest, ValidRequest};
use super::response::{OpenPayments, Payment, cannot_send, unknown_nonces, wallet_problem};
use crate::signing::review;

/// Enough for the most actions and the longest memo, with indentation.
pub(super) const BODY_MAX_BYTES: usize = 16 * 1024;

/// With a shorter wait, every repetition could end before the wallet has stored the payment.
const WAIT_MIN: Duration = Duration::from_secs(1);
const WAIT_DEFAULT: Duration = Duration::from_secs(20);
pub(super) const WAIT_MAX: Duration = Duration::from_secs(30);

const LIST_DEFAULT: u64 = 100;
const LIST_MAX: u64 = 1_000;

/// What the handlers share.
pub(super) struct Payments {
    pub(super) wallet: Wallet,
    pub(super) store: Store,
    pub(super) parties: Parties,
    pub(super) limits: Limits,
}

impl Payments {
    async fn find(&self, key: &str) -> Result<Option<StoredPayment>, Problem> {
        let found = self.store.payments(self.parties.account, &[key.to_owned()]).await;
        Ok(found.map_err(|error| wallet_problem(error.into()))?.remove(key))
    }

    /// Checks what may become a new payment.
    async fn admit(&self, request: &ValidRequest) -> Result<(), Problem> {
        let allowed = self.limits.check(self.parties.account, &request.actions);
        allowed.map_err(|cause| Problem::new(StatusCode::FORBIDDEN, "NotAllowed", cause))?;

        let mistake = review::mistake(Some(self.wallet.client()), &request.action(), &request.entered).await;
        mistake.map_err(|error| wallet_problem(error.into()))?.map_or(Ok(()), |cause| Err(Problem::bad_request(cause)))
    }

    /// The stored state. For an open payment, the wallet adds what holds it up.
    async fn current_state(&self, stored: &StoredPayment) -> Result<PaymentState, Problem> {
        let state = stored.status().state;
        if !matches!(state, PaymentState::Open(_)) {
            return Ok(state);
        }
        let status = self.wallet.status(stored.id()).await.map_err(wallet_problem)?;
        Ok(status.map_or(state, |status| status.state))
    }

    async fn cancel(&self, key: &str, timeout: Duration) -> Result<Payment, Problem> {
        let status = self.wallet.cancel(key, Some(timeout)).await.map_err(wallet_problem)?;
        if let PaymentState::Applied(receipt) = status.state {
            let detail = format!("it is too late: transaction {} was applied at height {}", receipt.id, receipt.height);
            return Err(Problem::new(StatusCode::CONFLICT, "AlreadyApplied", detail));
        }
        self.describe(key).await
    }

    async fn describe(&self, key: &str) -> Result<Payment, Problem> {
        if let Some(stored) = self.find(key).await? {
            return Ok(Payment::stored(&stored, self.current_state(&stored).await?));
        }

        // A store that has lost payments cannot say that a key is unused.
        if let Some(unknown) = self.wallet.unknown_nonces().await.map_err(wallet_problem)? {
            return Err(unknown_nonces(&unknown.to_string()));
        }
        // Neither can a service that was started for the wrong account.
        if let Some(cause) = self.wallet.unknown_sender().await.map_err(wallet_problem)? {
            return Err(cannot_send(&cause));
        }

        let detail = "no payment has this key yet; cancel the key to be sure that a delayed request cannot pay it";
        Err(Problem::new(StatusCode::NOT_FOUND, "NotFound", detail))
    }
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct WaitQuery {
    /// Time to wait for the outcome. Defaults to 20,000. Values below 1,000 count as 1,000, and above 30,000 as 30,000.
    #[param(value_type = Option<u64>, maximum = 4_294_967_295_u32)]
    wait_milliseconds: Option<u32>,
}

fn wait_time(query: Result<Query<WaitQuery>, QueryRejection>) -> Result<Duration, Problem> {
    let Query(query) = query.map_err(|rejection| Problem::bad_request(rejection.body_text()))?;
    let wait = query.wait_milliseconds.map_or(WAIT_DEFAULT, |milliseconds| Duration::from_millis(milliseconds.into()));
    Ok(wait.clamp(WAIT_MIN, WAIT_MAX))
}

/// Make a payment exactly once.
///
/// Repeating the request with the same key returns the same outcome. Only the statuses 200 and 402 are outcomes. After
/// any other response, or none, the key may have been paid: repeat it, look it up or cancel it, and never replace it.
#[utoipa::path(
    post,
    path = "/v1/payments",
    operation_id = "pay",
    params(
        ("Idempotency-Key" = String, Header, pattern = "^[ -~]+$",
         description = "Your name for the payment: 1 to 255 characters, optionally in quotes. It never expires."),
        WaitQuery,
    ),
    request_body = PaymentRequest,
    responses(
        (status = 200, description = "The payment was applied.", body = Payment),
        (status = 402, description = "The payment was not applied and never will be. The title is the reason.",
         body = Problem, content_type = "application/problem+json"),
        (status = 422, description = "The key belongs to another payment.",
         body = Problem, content_type = "application/problem+json"),
        Problem,
    ),
)]
pub(super) async fn pay(
    State(payments): State<Arc<Payments>>,
    headers: HeaderMap,
    query: Result<Query<WaitQuery>, QueryRejection>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<Payment>, Problem> {
    let body = body.map_err(|rejection| body_problem(&rejection))?;
    let key = key::from_header(&headers)?;
    let timeout = wait_time(query)?;
    let valid = ValidRequest::parse(&body, &payments.parties).map_err(Problem::bad_request)?;

    // A stored key keeps its outcome when the limits become stricter. The wallet makes no new payment for it.
    if let Err(problem) = payments.admit(&valid).await
        && payments.find(&key).await?.is_none()
    {
        return Err(problem);
    }

    let action = valid.action();
    let mut request = Request::from(action.clone());
    request.id = Some(key.clone());
    request.timeout = Some(timeout);
    let receipt = payments.wallet.execute(request).await.map_err(wallet_problem)?;
    Ok(Json(Payment::new(&key, PaymentState::Applied(receipt), payments.parties.account, Some(&action))))
}

fn body_problem(rejection: &BytesRejection) -> Problem {
    if rejection.status() == StatusCode::PAYLOAD_TOO_LARGE {
        let detail = format!("a request body may have at most {BODY_MAX_BYTES} bytes");
        return Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "TooLarge", detail);
    }
    Problem::bad_request(rejection.body_text())
}

/// Look up a payment by its key.
#[utoipa::path(
    get,
    path = "/v1/payments/{key}",
    operation_id = "getPayment",
    params(("key" = String, Path, description = "The idempotency key", min_length = 1)),
    responses((status = 200, description = "The payment, in any state.", body = Payment), Problem),
)]
pub(super) async fn look_up(
    State(payments): State<Arc<Payments>>,
    path: Result<Path<String>, PathRejection>,
) -> Result<Json<Payment>, Problem> {
    payments.describe(&key::from_path(path)?.key).await.map(Json)
}

/// Cancel a payment.
///
/// A key that has no payment yet can never be paid afterward.
#[utoipa::path(
    post,
    path = "/v1/cancellations",
    operation_id = "cancel",
    params(
        ("Idempotency-Key" = String, Header, pattern = "^[ -~]+$", description = "The same header as in the payment"),
        WaitQuery,
    ),
    responses(
        (status = 200, description = "The payment was not applied and never will be.", body = Payment),
        (status = 409, description = "It is too late: the payment was applied.",
         body = Problem, content_type = "application/problem+json"),
        Problem,
    ),
)]
pub(super) async fn cancel(
    State(payments): State<Arc<Payments>>,
    headers: HeaderMap,
    query: Result<Query<WaitQuery>, QueryRejection>,
) -> Result<Json<Payment>, Problem> {
    payments.cancel(&key::from_header(&headers)?, wait_time(query)?).await.map(Json)
}

/// Cancel a payment by a key in the path.
///
/// An unused key with quotes, outer spaces or a percent escape is refused, because it may stand for a paid one.
#[utoipa::path(
    post,
    path = "/v1/payments/{key}/cancel",
    operation_id = "cancelPayment",
    params(("key" = String, Path, description = "The idempotency key", min_length = 1), WaitQuery),
    responses(
        (status = 200, description = "The payment was not applied and never will be.", body = Payment),
        (status = 409, description = "It is too late: the payment was applied.",
         body = Problem, content_type = "application/problem+json"),
        Problem,
    ),
)]
pub(super) async fn cancel_by_path(
    State(payments): State<Arc<Payments>>,
    path: Result<Path<String>, PathRejection>,
    query: Result<Query<WaitQuery>, QueryRejection>,
) -> Result<Json<Payment>, Problem> {
    let PathKey { key, is_ambiguous } = key::from_path(path)?;
    if is_ambiguous && payments.find(&key).await?.is_none() {
        return Err(Problem::bad_request(
            "no payment has this key, but its quotes, spaces or percent escapes may stand for another; send the \
             payment's Idempotency-Key header to POST /v1/cancellations",
        ));
    }
    payments.cancel(&key, wait_time(query)?).await.map(Json)
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(super) struct ListQuery {
    /// The most payments in the response. Defaults to 100. Values above 1,000 count as 1,000.
    #[param(value_type = Option<u64>, maximum = 4_294_967_295_u32)]
    limit: Option<u32>,
}

/// List the payments that are being delivered.
#[utoipa::path(
    get,
    path = "/v1/open-payments",
    operation_id = "listOpenPayments",
    params(ListQuery),
    responses((status = 200, description = "The open payments of all replicas.", body = OpenPayments), Problem),
)]
pub(super) async fn list_open(
    State(payments): State<Arc<Payments>>,
    query: Result<Query<ListQuery>, QueryRejection>,
) -> Result<Json<OpenPayments>, Problem> {
    let Query(query) = query.map_err(|rejection| Problem::bad_request(rejection.body_text()))?;
    let limit = query.limit.map_or(LIST_DEFAULT, u64::from).min(LIST_MAX) as usize;

    let mut open = payments.wallet.open_payments(limit + 1).await.map_err(wallet_problem)?;
    let more = open.len() > limit;
    open.truncate(limit);
    // A sponsor also sends for other accounts.
    open.retain(|stored| stored.account() == payments.parties.account);

    let listed = open.iter().map(|stored| Payment::stored(stored, stored.status().state));
    Ok(Json(OpenPayments { payments: listed.collect(), more }))
}
