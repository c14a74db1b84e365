//! Server-sent events: `GET /v1/events?from=HEIGHT:INDEX&types=A,B&follow=false`.
//!
//! An event's ID is its position, so a client that reconnects with `Last-Event-ID`, as browsers do automatically,
//! resumes after that event. A stream without a start position opens with the ID of the last existing event, so that it
//! can be resumed before it has delivered any. An idle stream sends a comment every [`HEARTBEAT_INTERVAL`]. An error
//! after the stream has started is sent as a final event named `error`. An idle stream fails if the node is not
//! current, so that the subscriber moves to another node.
//!
//! With `cursors=true`, IDs are cursors, and the stream also sends one when it opens, is idle, and ends. This is opt-in
//! because other clients parse IDs as positions.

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

use super::Api;
use super::events::{HEARTBEAT_INTERVAL, event_json};
use super::problem::Problem;
use crate::event_store::{Cursor, Event, EventError, Filter, Lineage, Position, Subscription, SubscriptionRequest};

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
    /// Cursor to resume after. It takes precedence over `from`, and `last-event-id` over both.
    #[param(pattern = "^[0-9]{1,19}:[0-9]{1,9}(:[0-9a-f]{64}(:0-[0-9a-f]{8}([.][0-9]{1,19}-[0-9a-f]{8})*)?)?$")]
    after: Option<String>,
    /// Whether IDs are cursors, which detect a changed history and advance with heartbeats, instead of positions.
    #[serde(default)]
    cursors: bool,
    /// Comma-separated event types to include.
    types: Option<String>,
    /// Include only events that name one of these comma-separated addresses, at most 100.
    accounts: Option<String>,
    /// Include only events of these comma-separated asset numbers, at most 100. The coin is 0.
    assets: Option<String>,
    /// Whether to wait for new events at the head of the chain.
    #[serde(default = "follow")]
    follow: bool,
}

fn follow() -> bool {
    true
}

/// The form of a stream's IDs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ids {
    Positions,
    Cursors,
}

impl Ids {
    fn line(self, cursor: Option<&Cursor>) -> String {
        match (self, cursor) {
            (_, None) => String::new(),
            (Self::Positions, Some(cursor)) => format!("id: {}\n", cursor.position),
            (Self::Cursors, Some(cursor)) => format!("id: {cursor}\n"),
        }
    }
}

/// Stream finalized events as server-sent events.
#[utoipa::path(
    get,
    path = "/v1/events",
    params(EventsQuery, ("last-event-id" = Option<String>, Header, description = "Resume after this position or cursor", pattern = "^[0-9]{1,19}:[0-9]{1,9}(:[0-9a-f]{64}(:0-[0-9a-f]{8}([.][0-9]{1,19}-[0-9a-f]{8})*)?)?$")),
    responses((status = 200, description = "Events, each with its position or cursor as id and an `EventBody` as data", body = String, content_type = "text/event-stream"), Problem),
)]
pub(super) async fn events(
    State(api): State<Api>,
    headers: HeaderMap,
    query: Result<Query<EventsQuery>, QueryRejection>,
) -> Result<Response, Problem> {
    let result = subscribe(&api, &headers, query).await;
    let outcome = result.as_ref().map_or_else(Problem::reason, |_| "Ok");
    api.metrics.count("http", "Events", outcome);
    let (subscription, ids) = result?;

    let open = api.metrics.open_subscription();
    let id = ids.line(subscription.cursor());
    let beginning = Bytes::from(format!("retry: {RETRY_MILLISECONDS}\n{id}\n"));
    let beginning = stream::iter([Ok::<_, std::convert::Infallible>(beginning)]);

    let parts = stream::unfold(Some((subscription, api, open)), move |state| async move {
        let (mut subscription, api, open) = state?;
        let (text, state) = match tokio::time::timeout(HEARTBEAT_INTERVAL, subscription.next()).await {
            Err(_) => {
                let id = ids.line(subscription.cursor().filter(|_| ids == Ids::Cursors));
                let heartbeat = format!(": heartbeat\n{id}\n");
                match api.check_current() {
                    Ok(()) => (heartbeat, Some((subscription, api, open))),
                    Err(error) => (heartbeat + &error_event(&error.into()), None),
                }
            }
            Ok(None) if ids == Ids::Cursors => (format!(": end\n{}\n", ids.line(subscription.cursor())), None),
            Ok(None) => return None,
            Ok(Some(Ok(text))) => (text, Some((subscription, api, open))),
            Ok(Some(Err(error))) => (error_event(&error.into()), None),
        };
        Some((Ok(Bytes::from(text)), state))
    });

    let headers = [(header::CONTENT_TYPE, "text/event-stream"), (header::CACHE_CONTROL, "no-store"), BUFFERING];
    Ok((headers, Body::from_stream(futures::StreamExt::chain(beginning, parts))).into_response())
}

async fn subscribe(
    api: &Api,
    headers: &HeaderMap,
    query: Result<Query<EventsQuery>, QueryRejection>,
) -> Result<(Subscription<String>, Ids), Problem> {
    let Query(query) = query.map_err(|rejection| Problem::bad_request(rejection.body_text()))?;
    let position = |text: &str| text.parse::<Position>().map_err(|error| Problem::bad_request(error.to_string()));
    let cursor = |text: &str| text.parse::<Cursor>().map_err(|error| Problem::bad_request(error.to_string()));
    let from = query.from.as_deref().map(position).transpose()?;
    let last_id = headers.get(LAST_EVENT_ID).map(|id| cursor(id.to_str().unwrap_or_default())).transpose()?;
    let after = last_id.or(query.after.as_deref().map(cursor).transpose()?);

    let types = query.types.iter().flat_map(|types| types.split(','));
    let filter =
        Filter::parse(types, query.accounts.as_deref(), query.assets.as_deref()).map_err(Problem::bad_request)?;

    let has_start = from.is_some() || after.is_some();
    let cursors = query.cursors || !has_start;
    let request = SubscriptionRequest { from, after, filter, cursors, follow: query.follow };
    let ids = if query.cursors { Ids::Cursors } else { Ids::Positions };
    let lineage = api.events.lineage().clone();
    let subscription = api.events.subscribe(request, move |events| format_events(events, ids, &lineage)).await?;
    Ok((subscription, ids))
}

fn format_events(events: Vec<Event>, ids: Ids, lineage: &Lineage) -> String {
    let mut text = String::new();
    for event in events {
        let id = ids.line(Some(&lineage.cursor(&event)));
        let event = v1::Event::from(event);
        // Writing to a string cannot fail.
        let _ = write!(text, "{id}event: {}\ndata: {}\n\n", event.r#type, event_json(&event));
    }
    // The text stays in memory until the subscriber reads it.
    text.shrink_to_fit();
    text
}

fn error_event(problem: &Problem) -> String {
    // Serializing a problem cannot fail.
    format!("event: error\ndata: {}\n\n", serde_json::to_string(problem).unwrap_or_default())
}

impl From<EventError> for Problem {
    fn from(error: EventError) -> Self {
        let (status, reason) = match error {
            EventError::Pruned { .. } => (StatusCode::GONE, "Pruned"),
            EventError::HistoryChanged { common_height, .. } => {
                return Self::history_changed(common_height, error.to_string());
            }
            EventError::Future { .. } | EventError::MissingRestart { .. } => (StatusCode::NOT_FOUND, "FutureHeight"),
            EventError::NoSuchIndex { .. } => (StatusCode::NOT_FOUND, "NoSuchIndex"),
            EventError::OtherChain { .. } => (StatusCode::CONFLICT, "OtherChain"),
            EventError::Slow(_) => (StatusCode::REQUEST_TIMEOUT, "SlowSubscriber"),
            EventError::Storage(_) => (StatusCode::SERVICE_UNAVAILABLE, "StorageFailed"),
            EventError::Stopping => (StatusCode::SERVICE_UNAVAILABLE, "Unavailable"),
        };
        Self::new(status, reason, error.to_string())
    }
}
