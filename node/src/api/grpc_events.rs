//! gRPC: the Events service.

use std::pin::Pin;

use bizra_proto::v1;
use bizra_proto::v1::events_server::Events;
use bizra_simplex::types::Digest;
use futures::{Stream, StreamExt as _, stream};
use tonic::{Request, Response, Status};

use super::Gateway;
use super::events::HEARTBEAT_INTERVAL;
use super::grpc::fixed;
use super::metrics::OpenSubscription;
use crate::event_store::{Event, EventError, EventFilter, Position, Subscription, SubscriptionRequest};

/// Metadata key with which a subscriber opts in to heartbeats. Older subscribers would mistake them for events.
const HEARTBEAT: &str = "bizra-heartbeat";

/// Response metadata with the position at which a subscription begins, if the request has none.
const FROM: &str = "bizra-from";

pub(super) struct EventsService {
    pub(super) gateway: Gateway,
}

#[tonic::async_trait]
impl Events for EventsService {
    type SubscribeStream = Pin<Box<dyn Stream<Item = Result<v1::Event, Status>> + Send>>;
    type BlocksStream = Pin<Box<dyn Stream<Item = Result<v1::BlockPart, Status>> + Send>>;

    async fn subscribe(
        &self,
        request: Request<v1::SubscribeRequest>,
    ) -> Result<Response<Self::SubscribeStream>, Status> {
        let beats = request.metadata().contains_key(HEARTBEAT);
        let call = self.gateway.metrics.call("Subscribe");
        let (subscription, from) = call.answer(self.subscription(request).await)?.into_inner();
        let heartbeat = move || beats.then(|| vec![v1::Event::default()]);
        let events = messages(subscription, self.gateway.metrics.open_subscription(), heartbeat);
        let mut response = Response::<Self::SubscribeStream>::new(Box::pin(events));
        if let Some(from) = from.and_then(|from| from.to_string().parse().ok()) {
            response.metadata_mut().insert(FROM, from);
        }
        Ok(response)
    }

    async fn blocks(&self, request: Request<v1::BlocksRequest>) -> Result<Response<Self::BlocksStream>, Status> {
        let call = self.gateway.metrics.call("Blocks");
        let subscription = call.answer(self.whole_blocks(request).await)?.into_inner();
        let blocks = self.gateway.blocks.clone();
        let heartbeat = move || {
            let height = blocks.finalized().0;
            Some(vec![v1::BlockPart { part: Some(v1::block_part::Part::IdleAt(height.0)) }])
        };
        Ok(Response::new(Box::pin(messages(subscription, self.gateway.metrics.open_subscription(), heartbeat))))
    }
}

/// Streams the subscription's messages, and the result of `heartbeat` whenever the subscription is idle.
fn messages<T: Send + 'static>(
    subscription: Subscription<Vec<T>>,
    open: OpenSubscription,
    heartbeat: impl Fn() -> Option<Vec<T>> + Send + 'static,
) -> impl Stream<Item = Result<T, Status>> + Send {
    let parts = stream::unfold((subscription, open, heartbeat), |(mut subscription, open, heartbeat)| async {
        let part = loop {
            match tokio::time::timeout(HEARTBEAT_INTERVAL, subscription.next()).await {
                Ok(None) => return None,
                Ok(Some(Ok(messages))) => break messages.into_iter().map(Ok).collect(),
                Ok(Some(Err(error))) => break vec![Err(Status::from(error))],
                Err(_) => {
                    if let Some(messages) = heartbeat() {
                        break messages.into_iter().map(Ok).collect();
                    }
                }
            }
        };
        Some((stream::iter::<Vec<Result<T, Status>>>(part), (subscription, open, heartbeat)))
    });
    parts.flatten()
}

impl EventsService {
    /// Returns the subscription and, if the request has no position, the position of its first event.
    async fn subscription(
        &self,
        request: Request<v1::SubscribeRequest>,
    ) -> Result<(Subscription<Vec<v1::Event>>, Option<Position>), Status> {
        self.gateway.reach_requested(request.metadata()).await?;
        let v1::SubscribeRequest { from, after, types, history_only } = request.into_inner();
        let filter = EventFilter::from_names(types.iter().map(String::as_str)).map_err(Status::invalid_argument)?;
        let from = from.map(|v1::EventPosition { height, index }| Position { height, index });
        let next = if from.is_none() { Some(self.gateway.events.end().await?.0) } else { None };
        let request =
            SubscriptionRequest { from: from.or(next), after: after && from.is_some(), filter, follow: !history_only };
        let form = |events: Vec<Event>| events.into_iter().map(v1::Event::from).collect();
        Ok((self.gateway.events.subscribe(request, form).await?, next))
    }

    async fn whole_blocks(
        &self,
        request: Request<v1::BlocksRequest>,
    ) -> Result<Subscription<Vec<v1::BlockPart>>, Status> {
        self.gateway.reach_requested(request.metadata()).await?;
        let v1::BlocksRequest { from_height, parent_hash, history_only } = request.into_inner();
        let parent = (!parent_hash.is_empty()).then(|| fixed(&parent_hash, "a block's digest").map(Digest));
        Ok(self.gateway.events.whole_blocks(from_height, parent.transpose()?, !history_only).await?)
    }
}

impl From<EventError> for Status {
    fn from(error: EventError) -> Self {
        let message = error.to_string();
        match error {
            EventError::Pruned { .. } | EventError::Future { .. } | EventError::NoSuchIndex { .. } => {
                Self::out_of_range(message)
            }
            EventError::OtherChain { .. } => Self::aborted(message),
            EventError::Slow(_) => Self::resource_exhausted(message),
            EventError::Storage(_) => Self::internal(message),
            EventError::Stopping => Self::unavailable(message),
        }
    }
}
