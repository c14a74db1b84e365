//! Server-sent events: `GET /v1/events?from=HEIGHT:INDEX&types=A,B&follow=false`.
//!
//! An event's ID is its position, so a client that reconnects with `Last-Event-ID`, as browsers do automatically,
//! resumes after that event. A stream without a start position opens with the ID of the last existing event, so that it
//! can be resumed before it has delivered any. An idle stream sends a comment every [`HEARTBEAT_INTERVAL`]. An error after the stream has
//! started is sent as a final event named `error`.

use std::fmt::Write as _;

use axum::body::Body;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use bizra_proto::v1;
use bytes::Bytes;
use futures::stream;
use serde::Deserialize;
use utoipa::IntoParams;

use super::Gateway;
use super::events::{HEARTBEAT_INTERVAL, event_json};
use super::problem::Problem;
use crate::event_store::{Event, EventError, EventFilter, Position, Subscription, SubscriptionRequest};

/// How long a client should wait before reconnecting.
const RETRY_MILLISECONDS: u32 = 1_000;

/// Makes nginx forward each event at once.
const BUFFERING: (HeaderName, &str) = (HeaderName::from_static("x-accel-buffering"), "no");

const LAST_EVENT_ID: &str = "last-event-id";

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(super) struct EventsQuery {
    /// Position of the first event, `HEIGHT:INDEX`. Defaults to the next new event.
    #[param(pattern = "^[0-9]{1,19}:[0-9]{1,9}$")]
    from: Option<String>,
    /// Comma-separated event types to include.
    types: Option<String>,
    /// Whether to wait for new events at the head of the chain.
    #[serde(default = "follow")]
    follow: bool,
}

fn follow() -> bool {
    true
}

/// Stream finalized events as server-sent events.
#[utoipa::path(
    get,
    path = "/v1/events",
    params(EventsQuery, ("last-event-id" = Option<String>, Header, description = "Resume after this event", pattern = "^[0-9]{1,19}:[0-9]{1,9}$")),
    responses((status = 200, description = "Events, each with its cursor as id", body = String, content_type = "text/event-stream"), Problem),
)]
pub(super) async fn events(
    State(gateway): State<Gateway>,
    headers: HeaderMap,
    query: Result<Query<EventsQuery>, QueryRejection>,
) -> Result<Response, Problem> {
    let result = subscribe(&gateway, &headers, query).await;
    let outcome = result.as_ref().map_or_else(Problem::reason, |_| "Ok");
    gateway.metrics.count("http", "Events", outcome);
    let (subscription, last) = result?;
    let open = gateway.metrics.open_subscription();
    let id = last.map(|last| format!("id: {last}\n")).unwrap_or_default();
    let beginning = Bytes::from(format!("retry: {RETRY_MILLISECONDS}\n{id}\n"));
    let beginning = stream::iter([Ok::<_, std::convert::Infallible>(beginning)]);
    let parts = stream::unfold(Some((subscription, open)), |state| async {
        let (mut subscription, open) = state?;
        let (text, state) = match tokio::time::timeout(HEARTBEAT_INTERVAL, subscription.next()).await {
            Err(_) => (": heartbeat\n\n".to_owned(), Some((subscription, open))),
            Ok(None) => return None,
            Ok(Some(Ok(text))) => (text, Some((subscription, open))),
            Ok(Some(Err(error))) => (error_event(error), None),
        };
        Some((Ok(Bytes::from(text)), state))
    });
    let headers = [(header::CONTENT_TYPE, "text/event-stream"), (header::CACHE_CONTROL, "no-store"), BUFFERING];
    Ok((headers, Body::from_stream(futures::StreamExt::chain(beginning, parts))).into_response())
}

/// Returns the subscription and, if the client gave no position, the position of the event before it.
async fn subscribe(
    gateway: &Gateway,
    headers: &HeaderMap,
    query: Result<Query<EventsQuery>, QueryRejection>,
) -> Result<(Subscription<String>, Option<Position>), Problem> {
    let Query(query) = query.map_err(|rejection| Problem::bad_request(rejection.body_text()))?;
    let position = |text: &str| text.parse::<Position>().map_err(|error| Problem::bad_request(error.to_string()));
    let first = query.from.as_deref().map(position).transpose()?;
    let (from, after) = match headers.get(LAST_EVENT_ID) {
        Some(id) => (Some(position(id.to_str().unwrap_or_default())?), true),
        None => (first, false),
    };
    let names = query.types.iter().flat_map(|types| types.split(','));
    let filter = EventFilter::from_names(names).map_err(Problem::bad_request)?;
    let (from, last) = match from {
        Some(from) => (from, None),
        None => gateway.events.end().await?,
    };
    let request = SubscriptionRequest { from: Some(from), after, filter, follow: query.follow };
    Ok((gateway.events.subscribe(request, part).await?, last))
}

fn part(events: Vec<Event>) -> String {
    let mut text = String::new();
    for event in events {
        let position = event.position;
        let event = v1::Event::from(event);
        // Writing to a string cannot fail.
        let _ = write!(text, "id: {position}\nevent: {}\ndata: {}\n\n", event.r#type, event_json(&event));
    }
    // The text stays in memory until the subscriber reads it.
    text.shrink_to_fit();
    text
}

fn error_event(error: EventError) -> String {
    let problem = Problem::from(error);
    // Serializing a problem cannot fail.
    format!("event: error\ndata: {}\n\n", serde_json::to_string(&problem).unwrap_or_default())
}

impl From<EventError> for Problem {
    fn from(error: EventError) -> Self {
        let (status, reason) = match error {
            EventError::Pruned { .. } => (StatusCode::GONE, "Pruned"),
            EventError::Future { .. } => (StatusCode::NOT_FOUND, "FutureHeight"),
            EventError::NoSuchIndex { .. } => (StatusCode::NOT_FOUND, "NoSuchIndex"),
            EventError::OtherChain { .. } => (StatusCode::CONFLICT, "OtherChain"),
            EventError::Slow(_) => (StatusCode::REQUEST_TIMEOUT, "SlowSubscriber"),
            EventError::Storage(_) => (StatusCode::INTERNAL_SERVER_ERROR, "StorageFailed"),
            EventError::Stopping => (StatusCode::SERVICE_UNAVAILABLE, "Unavailable"),
        };
        Self::new(status, reason, error.to_string())
    }
}
