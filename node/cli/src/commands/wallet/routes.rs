//! The routes of the payment service, the guards that a request passes, and the `OpenAPI` document.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{DefaultBodyLimit, Request, State};
use axum::http::StatusCode;
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::Response;
use axum::routing::get;
use axum::{Json, Router};
use bizra_node::api::Problem;
use tokio::sync::Semaphore;
use utoipa::OpenApi;
use utoipa::openapi::security::{Http, HttpAuthScheme, SecurityScheme};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::access::{self, Tokens};
use super::monitoring::{self, Monitor};
use super::payments::{self, BODY_MAX_BYTES, Payments, WAIT_MAX};
use super::response::outcome_unknown;

/// The most look-ups, lists and cancellations in progress. They have their own limit, so that they work while payment
/// requests are held up.
const OTHER_REQUESTS_MAX: usize = 256;
/// The deadline of any request, including the transfer of its body.
const REQUEST_TIME_MAX: Duration = WAIT_MAX.saturating_add(Duration::from_secs(5));

/// The parts of the API description that do not come from the routes.
#[derive(OpenApi)]
#[openapi(
    info(title = "BIZRA payment service", description = "Makes the payments of one account, each exactly once."),
    components(schemas(Problem)),
    security(("token" = [])),
)]
struct Document;

/// The routes of the API port. The last layer sees a request first.
pub(super) fn api(payments: Payments, monitor: &Arc<Monitor>, tokens: Tokens, max_requests: usize) -> Router {
    let paying = OpenApiRouter::new()
        .routes(routes!(payments::pay))
        .route_layer(from_fn_with_state(Capacity::new(max_requests), limit_concurrency));
    let others = OpenApiRouter::new()
        .routes(routes!(payments::look_up))
        .routes(routes!(payments::cancel))
        .routes(routes!(payments::cancel_by_path))
        .routes(routes!(payments::list_open))
        .route_layer(from_fn_with_state(Capacity::new(OTHER_REQUESTS_MAX), limit_concurrency));

    let (router, mut document) = OpenApiRouter::with_openapi(Document::openapi())
        .merge(paying.merge(others).with_state(Arc::new(payments)))
        .merge(monitoring_routes(monitor))
        .split_for_parts();

    let bearer = SecurityScheme::Http(Http::new(HttpAuthScheme::Bearer));
    document.components.get_or_insert_default().add_security_scheme("token", bearer);
    // The router is cloned for every connection, so share the document.
    let document = Arc::new(document);

    router
        .route("/v1/openapi.json", get(async move || Json(utoipa::openapi::OpenApi::clone(&document))))
        .fallback(async || {
            Problem::new(StatusCode::NOT_FOUND, "NotFound", "unknown path; /v1/openapi.json describes the routes")
        })
        .method_not_allowed_fallback(async || {
            Problem::new(StatusCode::METHOD_NOT_ALLOWED, "MethodNotAllowed", "this path does not allow this method")
        })
        .layer(DefaultBodyLimit::max(BODY_MAX_BYTES))
        .layer(from_fn(deadline))
        .layer(from_fn_with_state(tokens, access::guard))
        .layer(from_fn_with_state(monitor.clone(), monitoring::measure))
}

/// The routes of the monitoring port.
pub(super) fn monitoring(monitor: &Arc<Monitor>) -> Router {
    monitoring_routes(monitor).into()
}

fn monitoring_routes(monitor: &Arc<Monitor>) -> OpenApiRouter {
    OpenApiRouter::new()
        .routes(routes!(monitoring::livez))
        .routes(routes!(monitoring::readyz))
        .routes(routes!(monitoring::metrics))
        .with_state(monitor.clone())
}

/// A limit on the requests in progress.
#[derive(Clone)]
struct Capacity {
    total: usize,
    free: Arc<Semaphore>,
}

impl Capacity {
    fn new(total: usize) -> Self {
        Self { total, free: Arc::new(Semaphore::new(total)) }
    }
}

/// Refuses a request above the limit at once, instead of queuing it.
async fn limit_concurrency(
    State(capacity): State<Capacity>,
    request: Request,
    next: Next,
) -> Result<Response, Problem> {
    let Ok(_permit) = capacity.free.try_acquire() else {
        let detail = format!("the limit of {} requests in progress is reached; repeat this one later", capacity.total);
        return Err(Problem::new(StatusCode::TOO_MANY_REQUESTS, "Busy", detail));
    };
    Ok(next.run(request).await)
}

/// Ends a request whose body or store is too slow.
async fn deadline(request: Request, next: Next) -> Result<Response, Problem> {
    let response = tokio::time::timeout(REQUEST_TIME_MAX, next.run(request)).await;
    response.map_err(|_| outcome_unknown("the request took too long"))
}
