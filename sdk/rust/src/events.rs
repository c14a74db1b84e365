//! Follows a node's events across reconnects.

use bizra_proto::v1;
use bizra_proto::v1::events_client::EventsClient;
use tonic::{Request, Streaming};

use crate::client::{Client, RETRY_PAUSE, retry, within_deadline};
use crate::error::ClientError;

/// Request metadata that asks for a heartbeat, so that a dead connection can be told from an idle chain.
const HEARTBEAT: &str = "bizra-heartbeat";
/// Response metadata with the position at which a subscription without `from` begins.
const FROM: &str = "bizra-from";

/// A subscription that delivers each event once and in order.
#[derive(Debug)]
pub struct Events {
    client: Client,
    /// The request that continues after the last delivered event.
    request: v1::SubscribeRequest,
    stream: Option<Streaming<v1::Event>>,
}

impl Client {
    /// Subscribes to events. To resume after a stored position, set the request's `from` and `after`.
    pub async fn events(&self, mut request: v1::SubscribeRequest) -> Result<Events, ClientError> {
        let response = retry(|| self.subscribe(request.clone())).await?;
        let position = |text: &str| {
            let (height, index) = text.split_once(':')?;
            Some(v1::EventPosition { height: height.parse().ok()?, index: index.parse().ok()? })
        };
        if request.from.is_none() {
            (request.from, request.after) =
                (response.metadata().get(FROM).and_then(|from| position(from.to_str().ok()?)), false);
        }
        Ok(Events { client: self.clone(), request, stream: Some(response.into_inner()) })
    }

    async fn subscribe(
        &self,
        request: v1::SubscribeRequest,
    ) -> Result<tonic::Response<Streaming<v1::Event>>, ClientError> {
        let mut request = Request::new(request);
        request.metadata_mut().insert(HEARTBEAT, 1.into());
        within_deadline(EventsClient::new(self.channel()).subscribe(request)).await
    }
}

impl Events {
    /// Waits for the next event, and reconnects for as long as failures are transient. Returns `None` at the end of a
    /// subscription with `history_only`. After an error, the next call tries again from the same position.
    pub async fn next(&mut self) -> Result<Option<v1::Event>, ClientError> {
        loop {
            match self.receive().await {
                Ok(Some(event)) if event.r#type.is_empty() => continue,
                Ok(Some(event)) => {
                    self.request.from = Some(v1::EventPosition { height: event.height, index: event.index });
                    self.request.after = true;
                    return Ok(Some(event));
                }
                Ok(None) if self.request.history_only => return Ok(None),
                Err(error) if !error.is_transient() && !self.is_ahead_of_node(&error).await => {
                    self.stream = None;
                    return Err(error);
                }
                Ok(None) | Err(_) => self.stream = None,
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    async fn receive(&mut self) -> Result<Option<v1::Event>, ClientError> {
        let stream = match &mut self.stream {
            Some(stream) => stream,
            empty => empty.insert(self.client.subscribe(self.request.clone()).await?.into_inner()),
        };
        within_deadline(stream.message()).await
    }

    /// True unless the node has pruned the position. A node that is behind rejects it with the same code.
    async fn is_ahead_of_node(&self, error: &ClientError) -> bool {
        let height = self.request.from.map_or(0, |from| from.height);
        error.code() == Some(tonic::Code::OutOfRange)
            && !self.client.chain().await.is_ok_and(|chain| chain.oldest_height > height)
    }
}
