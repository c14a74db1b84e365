//! gRPC: the Events service.
//!
//! Cursors and the filters by account and asset are metadata, because Rust programs build `SubscribeRequest` with
//! struct literals, which a new field would break.

use std::pin::Pin;

use bizra_proto::metadata::events::{ACCOUNTS, AFTER, ASSETS, COMMON_HEIGHT, CURSORS, FROM, HEARTBEAT, LINEAGE};
use bizra_proto::v1;
use bizra_proto::v1::events_server::Events;
use bizra_simplex::types::Digest;
use futures::{Stream, StreamExt as _, stream};
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Status};

use super::Api;
use super::events::HEARTBEAT_INTERVAL;
use super::grpc::fixed;
use crate::event_store::{Cursor, Event, EventError, Filter, Position, Subscription, SubscriptionRequest};

pub(super) struct EventsService {
    pub(super) api: Api,
}

#[tonic::async_trait]
impl Events for EventsService {
    type SubscribeStream = Pin<Box<dyn Stream<Item = Result<v1::Event, Status>> + Send>>;
    type BlocksStream = Pin<Box<dyn Stream<Item = Result<v1::BlockPart, Status>> + Send>>;

    async fn subscribe(
        &self,
        request: Request<v1::SubscribeRequest>,
    ) -> Result<Response<Self::SubscribeStream>, Status> {
        let has = |key: &str| request.metadata().contains_key(key);
        // Both are opt-in, because other subscribers would mistake a heartbeat for an event.
        let wants_heartbeats = has(HEARTBEAT);
        let wants_cursors = has(CURSORS);
        let has_start = request.get_ref().from.is_some() || has(AFTER);

        let call = self.api.metrics.call("Subscribe");
        let subscription = call.answer(self.subscription(request).await)?.into_inner();
        let metadata = [
            (FROM, (!has_start).then(|| Position { height: subscription.first_height(), index: 0 }.to_string())),
            (AFTER, subscription.cursor().map(Cursor::to_string)),
            (LINEAGE, Some(self.api.events.lineage().to_string())),
        ];

        let heartbeat = move |pause: Pause, cursor: Option<&Cursor>| {
            if wants_cursors {
                return Some(cursor.map_or_default(progress));
            }
            (wants_heartbeats && pause == Pause::Idle).then(v1::Event::default)
        };
        let events = messages(subscription, self.api.clone(), heartbeat);

        let mut response = Response::<Self::SubscribeStream>::new(Box::pin(events));
        for (key, value) in metadata {
            if let Some(value) = value.and_then(|value| value.parse().ok()) {
                response.metadata_mut().insert(key, value);
            }
        }
        Ok(response)
    }

    async fn blocks(&self, request: Request<v1::BlocksRequest>) -> Result<Response<Self::BlocksStream>, Status> {
        let call = self.api.metrics.call("Blocks");
        let subscription = call.answer(self.whole_blocks(request).await)?.into_inner();
        let blocks = self.api.blocks.clone();
        let heartbeat = move |pause: Pause, _: Option<&Cursor>| {
            let height = blocks.finalized().0;
            (pause == Pause::Idle).then_some(v1::BlockPart { part: Some(v1::block_part::Part::IdleAt(height.0)) })
        };
        Ok(Response::new(Box::pin(messages(subscription, self.api.clone(), heartbeat))))
    }
}

/// A heartbeat that carries a cursor.
fn progress(cursor: &Cursor) -> v1::Event {
    let Position { height, index } = cursor.position;
    let block_hash = cursor.block.map_or_default(|block| block.0.to_vec());
    v1::Event { height, index, block_hash, ..v1::Event::default() }
}

/// Why a subscription has no message.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pause {
    Idle,
    End,
}

/// Streams the subscription's messages, and the result of `heartbeat` whenever it has none. An idle stream fails if the
/// node is not current, so that the subscriber moves to another node.
fn messages<T: Send + 'static>(
    subscription: Subscription<Vec<T>>,
    api: Api,
    heartbeat: impl Fn(Pause, Option<&Cursor>) -> Option<T> + Send + 'static,
) -> impl Stream<Item = Result<T, Status>> + Send {
    let open = api.metrics.open_subscription();
    let parts = stream::unfold(Some((subscription, api, open, heartbeat)), |state| async {
        let (mut subscription, api, open, heartbeat) = state?;
        let next = tokio::time::timeout(HEARTBEAT_INTERVAL, subscription.next()).await;
        let beat = |pause| heartbeat(pause, subscription.cursor()).into_iter().map(Ok);
        let (part, continues): (Vec<Result<T, Status>>, bool) = match next {
            Ok(Some(Ok(messages))) => (messages.into_iter().map(Ok).collect(), true),
            Ok(Some(Err(error))) => (vec![Err(Status::from(error))], false),
            Ok(None) => (beat(Pause::End).collect(), false),
            Err(_) => match api.check_current() {
                Ok(()) => (beat(Pause::Idle).collect(), true),
                Err(error) => (beat(Pause::Idle).chain([Err(error.into())]).collect(), false),
            },
        };
        Some((stream::iter(part), continues.then_some((subscription, api, open, heartbeat))))
    });
    parts.flatten()
}

/// Returns all values of a key, joined by commas. A value that is not text is empty, which no parser accepts.
fn text(metadata: &MetadataMap, key: &str) -> Option<String> {
    let values: Vec<&str> = metadata.get_all(key).iter().map(|value| value.to_str().unwrap_or_default()).collect();
    (!values.is_empty()).then(|| values.join(","))
}

impl EventsService {
    async fn subscription(
        &self,
        request: Request<v1::SubscribeRequest>,
    ) -> Result<Subscription<Vec<v1::Event>>, Status> {
        self.api.wait_for_requested_height(request.metadata()).await?;

        let cursors = request.metadata().contains_key(CURSORS);
        let [cursor, accounts, assets] = [AFTER, ACCOUNTS, ASSETS].map(|key| text(request.metadata(), key));
        let v1::SubscribeRequest { from, after, types, history_only } = request.into_inner();
        let filter = Filter::parse(types.iter().map(String::as_str), accounts.as_deref(), assets.as_deref())
            .map_err(Status::invalid_argument)?;
        let from = from.map(|v1::EventPosition { height, index }| Position { height, index });
        let after = match cursor {
            Some(text) => Some(text.parse::<Cursor>().map_err(|error| Status::invalid_argument(error.to_string()))?),
            None => from.filter(|_| after).map(Cursor::from),
        };

        let request = SubscriptionRequest { from, after, filter, cursors, follow: !history_only };
        let form = |events: Vec<Event>| events.into_iter().map(v1::Event::from).collect();
        Ok(self.api.events.subscribe(request, form).await?)
    }

    async fn whole_blocks(
        &self,
        request: Request<v1::BlocksRequest>,
    ) -> Result<Subscription<Vec<v1::BlockPart>>, Status> {
        self.api.wait_for_requested_height(request.metadata()).await?;
        let v1::BlocksRequest { from_height, parent_hash, history_only } = request.into_inner();
        let parent = (!parent_hash.is_empty()).then(|| fixed(&parent_hash, "a block's digest").map(Digest));
        Ok(self.api.events.whole_blocks(from_height, parent.transpose()?, !history_only).await?)
    }
}

impl From<EventError> for Status {
    fn from(error: EventError) -> Self {
        let message = error.to_string();
        match error {
            EventError::Pruned { .. }
            | EventError::Future { .. }
            | EventError::MissingRestart { .. }
            | EventError::NoSuchIndex { .. } => Self::out_of_range(message),
            // Not ABORTED, which clients retry.
            EventError::HistoryChanged { common_height, .. } => {
                let mut status = Self::failed_precondition(message);
                status.metadata_mut().insert(COMMON_HEIGHT, common_height.into());
                status
            }
            EventError::OtherChain { .. } => Self::aborted(message),
            EventError::Slow(_) => Self::resource_exhausted(message),
            EventError::Stopping | EventError::Storage(_) => Self::unavailable(message),
        }
    }
}
