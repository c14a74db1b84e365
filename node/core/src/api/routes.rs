//! The REST routes, their shared middleware, and the HTTP server.

use std::future::Future;
use std::net::SocketAddr;
use std::time::Duration;

use axum::extract::{DefaultBodyLimit, MatchedPath, Request, State};
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Uri, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use axum::serve::ListenerExt as _;
use axum::{Json, Router};
use bytes::Bytes;
use serde::Serialize;
use tokio::sync::watch;
use tower_http::cors::{AllowOrigin, CorsLayer};
use utoipa::OpenApi;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::events::EventBody;
use super::http_submissions::BODY_MAX_BYTES;
use super::parameters::{self, Described};
use super::problem::Problem;
use super::queries::WAIT_MAX;
use super::shutdown::{end_of_grace_period, wait_for_stop};
use super::trace::TRACEPARENT;
use super::{
    Api, ApiError, ApiMetrics, assets, batch, explorer, fairness, genesis, history, http, http_events,
    http_submissions, light, outcomes, statements, tags,
};
use crate::connections::ClientListener;

/// Deadline of a request that does not wait for finality.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(3);
/// How long a browser may cache a preflight response.
const CORS_MAX_AGE: Duration = Duration::from_hours(1);

/// Allows web pages from these origins to query and submit. `*` allows all origins.
fn cors(origins: &[String]) -> CorsLayer {
    let listed = origins.iter().filter_map(|origin| HeaderValue::from_str(origin).ok());
    let all = origins.iter().any(|origin| origin == "*");
    CorsLayer::new()
        .allow_origin(if all { AllowOrigin::any() } else { AllowOrigin::list(listed) })
        .allow_methods([Method::GET, Method::POST])
        .allow_headers([
            header::CONTENT_TYPE,
            HeaderName::from_static("last-event-id"),
            HeaderName::from_static(TRACEPARENT),
        ])
        .expose_headers([header::LOCATION, header::RETRY_AFTER])
        .max_age(CORS_MAX_AGE)
}

/// Serves REST until `shutdown`. Requests still open two seconds later are aborted. CORS allows pages from `origins`.
pub async fn serve_http(
    api: Api,
    listener: ClientListener,
    origins: Vec<String>,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> Result<(), ApiError> {
    let (stop, stopped) = watch::channel(false);
    let router = if origins.is_empty() { router(api) } else { router(api).layer(cors(&origins)) };
    // axum provides the client's address only for its own listener types, of which this wrapper is one.
    let listener = listener.tap_io(|_| ());
    let service = router.into_make_service_with_connect_info::<SocketAddr>();
    let server = axum::serve(listener, service).with_graceful_shutdown(wait_for_stop(stopped));

    tokio::select! {
        result = server => Ok(result?),
        () = end_of_grace_period(shutdown, stop) => Ok(()),
    }
}

/// The parts of the API description that do not come from the routes.
#[derive(OpenApi)]
#[openapi(
    info(title = "BIZRA node", description = "Amounts are decimal strings and bytes are hex."),
    components(schemas(Problem, EventBody))
)]
struct Document;

/// The routes, for serving them elsewhere.
pub fn router(api: Api) -> Router {
    let (router, mut document) = OpenApiRouter::with_openapi(Document::openapi())
        .routes(routes!(http_submissions::submit))
        .routes(routes!(batch::submit_batch))
        .routes(routes!(http::transaction))
        .routes(routes!(http::proof))
        .routes(routes!(http::account))
        .routes(routes!(history::transactions))
        .routes(routes!(statements::http::statement))
        .routes(routes!(statements::http::holdings))
        .routes(routes!(statements::http::holders))
        .routes(routes!(statements::http::account_changes))
        .routes(routes!(statements::http::asset_changes))
        .routes(routes!(assets::http::keys))
        .routes(routes!(tags::tags))
        .routes(routes!(tags::tagged_transactions))
        .routes(routes!(assets::http::assets))
        .routes(routes!(assets::http::asset))
        .routes(routes!(assets::http::holding))
        .routes(routes!(http::validator))
        .routes(routes!(http::validator_set))
        .routes(routes!(http::checkpoint))
        .routes(routes!(light::headers_naming))
        .routes(routes!(light::headers))
        .routes(routes!(light::epochs))
        .routes(routes!(light::epoch))
        .routes(routes!(http::blocks))
        .routes(routes!(http::block))
        .routes(routes!(outcomes::outcomes))
        .routes(routes!(http::chain))
        .routes(routes!(genesis::genesis))
        .routes(routes!(http_events::events))
        .split_for_parts();

    parameters::describe_min_height(&mut document);
    let described = Described::in_document(&document);
    // Encoded once, because that allocates more than a megabyte. The document has only string keys, so it cannot fail.
    let document = Bytes::from(serde_json::to_vec(&document).unwrap_or_default());
    let content_type = [(header::CONTENT_TYPE, "application/json")];

    router
        .route("/v1/openapi.json", get(async move || (content_type, document)))
        .route("/", get(index))
        .route("/v1", get(index))
        .merge(explorer::router(&api))
        .fallback(unknown_path)
        .method_not_allowed_fallback(|| async {
            Problem::new(StatusCode::METHOD_NOT_ALLOWED, "MethodNotAllowed", "this path does not allow this method")
        })
        .layer(axum::middleware::from_fn_with_state(api.clone(), parameters::wait_for_height))
        .layer(axum::middleware::from_fn_with_state(described, parameters::reject_foreign))
        .layer(axum::middleware::from_fn(parameters::limit_count))
        .layer(axum::middleware::from_fn(deadline))
        .layer(axum::middleware::from_fn_with_state(api.metrics.clone(), timed))
        .layer(axum::middleware::from_fn_with_state(api.limits.clone(), fairness::limit_http))
        .layer(DefaultBodyLimit::max(BODY_MAX_BYTES))
        .with_state(api)
}

#[derive(Serialize)]
struct Index {
    chain: &'static str,
    blocks: &'static str,
    account: &'static str,
    assets: &'static str,
    history: &'static str,
    holdings: &'static str,
    statement: &'static str,
    transaction: &'static str,
    submit: &'static str,
    events: &'static str,
    interface: &'static str,
    explorer: &'static str,
}

/// Serves an index of the routes, or redirects browsers to the explorer.
async fn index(headers: HeaderMap) -> Response {
    if explorer::accepts_html(&headers) {
        return Redirect::temporary("/explorer").into_response();
    }
    let index = Index {
        chain: "/v1/chain",
        blocks: "/v1/blocks",
        account: "/v1/accounts/{address}",
        assets: "/v1/assets",
        history: "/v1/accounts/{address}/transactions",
        holdings: "/v1/accounts/{address}/holdings",
        statement: "/v1/accounts/{address}/statements/{asset}",
        transaction: "/v1/transactions/{id}",
        submit: "POST /v1/transactions",
        events: "/v1/events?from=1:0",
        interface: "/v1/openapi.json",
        explorer: "/explorer",
    };
    Json(index).into_response()
}

/// Handles an unknown path: redirects if it has redundant slashes, and returns 404 otherwise.
async fn unknown_path(uri: Uri) -> Response {
    let path: String = uri.path().split('/').filter(|part| !part.is_empty()).flat_map(|part| ["/", part]).collect();
    if path.len() < uri.path().len() && !path.is_empty() {
        let query = uri.query().map_or_default(|query| format!("?{query}"));
        return Redirect::permanent(&format!("{path}{query}")).into_response();
    }
    Problem::new(StatusCode::NOT_FOUND, "NotFound", "unknown path; /v1 lists the available routes").into_response()
}

/// Times requests by route. Labeling by path would let clients create unlimited series.
async fn timed(State(metrics): State<ApiMetrics>, request: Request, next: Next) -> Response {
    let _timer = request.extensions().get::<MatchedPath>().map(|route| metrics.time("http", route.as_str()));
    next.run(request).await
}

/// Ends requests that take too long, slow bodies included.
async fn deadline(request: Request, next: Next) -> Response {
    let uri = request.uri();
    let may_wait = uri.path() == batch::PATH || uri.query().is_some_and(|query| query.contains("waitMilliseconds"));
    let limit = if may_wait { REQUEST_TIME_MAX + WAIT_MAX } else { REQUEST_TIME_MAX };
    tokio::time::timeout(limit, next.run(request)).await.unwrap_or_else(|_| {
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "DeadlineExceeded", "the request took too long").into_response()
    })
}
