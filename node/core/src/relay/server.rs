//! The validator's side of the relay: admits relayed transactions as if clients had submitted them directly.

use std::pin::Pin;

use bizra_proto::v1::relay_server::{Relay, RelayServer};
use bizra_proto::v1::{RelayRequest, RelayResponse, RelayedAdmission, RelayedTransaction};
use bizra_transaction::TraceId;
use futures::{Stream, StreamExt as _, stream};
use tokio::sync::watch;
use tonic::{Request, Response, Status, Streaming};

use crate::mempool::{Admission, StreamEvent, StreamEvents, StreamSubmitter, TransactionPool};
use crate::supervision;
use crate::util::request_stream::{next_request, with_request_error};
use crate::util::shutdown::stopped;
use crate::volume::VolumeState;

/// The relay service, served on the peer port.
pub type RelayEndpoint = RelayServer<RelayService>;

/// Creates the service. When `stopping` becomes true, its streams end, and with them all their database reads.
pub fn relay_endpoint(
    pool: TransactionPool,
    volume: watch::Receiver<VolumeState>,
    current: watch::Receiver<bool>,
    stopping: watch::Receiver<bool>,
) -> RelayEndpoint {
    RelayServer::new(RelayService { pool, volume, current, stopping })
}

/// Admits the transactions that other nodes relay, and streams the results back.
pub struct RelayService {
    pool: TransactionPool,
    volume: watch::Receiver<VolumeState>,
    /// Whether this node's state is current.
    current: watch::Receiver<bool>,
    stopping: watch::Receiver<bool>,
}

#[tonic::async_trait]
impl Relay for RelayService {
    type SubmitStream = Pin<Box<dyn Stream<Item = Result<RelayResponse, Status>> + Send>>;

    async fn submit(&self, request: Request<Streaming<RelayRequest>>) -> Result<Response<Self::SubmitStream>, Status> {
        let (submitter, events) = self.pool.relayed_stream();
        let receiving = stopped(self.stopping.clone());
        let answering = stopped(self.stopping.clone());
        let reader = tokio::spawn(supervision::per_request(async move {
            tokio::select! {
                result = receive(request.into_inner(), submitter) => result,
                () = receiving => Ok(()),
            }
        }));

        let responses = answers(events, self.volume.clone(), self.current.clone());
        Ok(Response::new(Box::pin(with_request_error(responses, reader).take_until(answering))))
    }
}

/// Fails at the first request that is malformed or exceeds a limit.
async fn receive(mut requests: Streaming<RelayRequest>, mut submitter: StreamSubmitter) -> Result<(), Status> {
    while let Some(RelayRequest { transactions }) = next_request(&mut requests).await? {
        for group in transactions.chunk_by(|one, other| one.trace_id == other.trace_id) {
            let trace = group.first().and_then(|first| first.trace_id.as_slice().try_into().ok()).map(TraceId);
            let group = group.iter().map(|RelayedTransaction { transaction, .. }| transaction.clone()).collect();
            if submitter.submit_under(trace.unwrap_or_default(), group).await.is_err() {
                return Ok(());
            }
        }
    }
    Ok(())
}

/// The admission results, and a response without any at first and whenever one of the node's flags changes.
fn answers(
    events: StreamEvents,
    volume: watch::Receiver<VolumeState>,
    current: watch::Receiver<bool>,
) -> impl Stream<Item = Result<RelayResponse, Status>> + Send {
    let responder = Responder { events, volume, current, was_low: false, was_current: None };
    stream::unfold(Some(responder), |responder| async {
        let mut responder = responder?;
        let response = responder.next().await?;
        // An error ends the stream.
        let responder = response.is_ok().then_some(responder);
        Some((response, responder))
    })
}

/// Produces the responses of one stream.
struct Responder {
    events: StreamEvents,
    volume: watch::Receiver<VolumeState>,
    current: watch::Receiver<bool>,
    /// The flags in the last response.
    was_low: bool,
    was_current: Option<bool>,
}

impl Responder {
    async fn next(&mut self) -> Option<Result<RelayResponse, Status>> {
        let Self { events, volume, current, was_low, was_current } = self;
        let admissions = loop {
            let event = tokio::select! {
                event = events.next() => event?,
                true = async { volume.wait_for(|state| state.is_low != *was_low).await.is_ok() } => break Vec::new(),
                true = async { current.wait_for(|now| Some(*now) != *was_current).await.is_ok() } => break Vec::new(),
            };
            match event {
                Ok(StreamEvent::Admissions(admissions)) => break admissions.into_iter().map(answer).collect(),
                // The relaying node reads receipts from its own chain.
                Ok(StreamEvent::Receipts(_)) => {}
                Err(overflowed) => return Some(Err(Status::resource_exhausted(overflowed.to_string()))),
            }
        };

        let volume_low = volume.borrow().is_low;
        let is_current = *current.borrow();
        *was_low = volume_low;
        *was_current = Some(is_current);
        Some(Ok(RelayResponse { admissions, volume_low, stale: !is_current }))
    }
}

fn answer((_, Admission { id, result }): (u64, Admission)) -> RelayedAdmission {
    let transaction_id = id.map_or_default(|id| id.0.to_vec());
    let (rejection, number) = result.err().map_or_else(Default::default, |why| (why.reason().to_owned(), why.number()));
    RelayedAdmission { transaction_id, rejection, number }
}
