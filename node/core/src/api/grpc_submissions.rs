//! gRPC submission streams, and the Submissions service with its compact responses.

use std::pin::Pin;

use bizra_proto::v1::submissions_server::Submissions;
use bizra_proto::{codec, v1};
use futures::{Stream, StreamExt as _, stream};
use tokio::sync::watch;
use tonic::{Request, Response, Status, Streaming};

use super::Api;
use super::grpc::trace_of;
use crate::mempool::{Admission, Naming, REQUEST_TRANSACTIONS_MAX, StreamEvent, StreamEvents, StreamSubmitter};
use crate::state::Receipt;
use crate::supervision;
use crate::util::request_stream::{next_request, with_request_error};
use crate::util::shutdown::unless_stopped;

// Every message that the codec accepts goes to the pool as one request.
const _: () = assert!(codec::TRANSACTIONS_MAX == REQUEST_TRANSACTIONS_MAX);

const STOPPING: &str =
    "the node is stopping; resend the transactions without a final result to another node, unchanged";

/// The response side of a stream.
pub(super) type Answers<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

pub(super) struct SubmissionsService {
    pub(super) api: Api,
}

#[tonic::async_trait]
impl Submissions for SubmissionsService {
    type SubmitStream = Answers<v1::SubmitProgress>;

    async fn submit(
        &self,
        request: Request<Streaming<v1::SubmitRequest>>,
    ) -> Result<Response<Self::SubmitStream>, Status> {
        let call = self.api.metrics.call("Submissions.Submit");
        call.answer(Ok(open(&self.api, request, Naming::ByNumber, progress)))
    }
}

/// Starts forwarding a client's requests to the pool, and returns the responses.
pub(super) fn open<T: Send + 'static>(
    api: &Api,
    request: Request<Streaming<v1::SubmitRequest>>,
    naming: Naming,
    messages: fn(StreamEvent) -> Vec<T>,
) -> Answers<T> {
    let (submitter, events) = api.client_pool().stream(trace_of(api, &request, usize::MAX), naming);
    let streams = api.metrics.streams.clone();
    streams.inc();
    let reader = tokio::spawn(supervision::per_request(async move {
        let result = forward(request.into_inner(), submitter).await;
        streams.dec();
        result
    }));
    Box::pin(with_request_error(answers(events, api.pool.closed(), messages), reader))
}

/// Forwards requests until the client finishes, disconnects or stops reading, or the responses end. Fails at the first
/// request that is malformed or exceeds a limit.
async fn forward(mut requests: Streaming<v1::SubmitRequest>, mut submitter: StreamSubmitter) -> Result<(), Status> {
    loop {
        let request = tokio::select! {
            request = next_request(&mut requests) => request?,
            () = submitter.closed() => return Ok(()),
        };
        let Some(v1::SubmitRequest { transactions }) = request else { return Ok(()) };

        // The pool's queue counts transactions, so it would not limit empty requests.
        if !transactions.is_empty() && submitter.submit(transactions).await.is_err() {
            return Ok(());
        }
    }
}

/// The events of a stream as messages. Once the pool is closed, the remaining events are followed by a status.
fn answers<T: Send + 'static>(
    events: StreamEvents,
    closed: watch::Receiver<bool>,
    messages: fn(StreamEvent) -> Vec<T>,
) -> impl Stream<Item = Result<T, Status>> + Send {
    let grouped = stream::unfold(Some((events, closed)), move |state| async move {
        let (mut events, closed) = state?;
        let next = match unless_stopped(&closed, events.next()).await {
            None => Err(Status::unavailable(STOPPING)),
            Some(next) => next?.map_err(|overflowed| Status::resource_exhausted(overflowed.to_string())),
        };
        let (group, state): (Vec<Result<T, Status>>, _) = match next {
            Ok(event) => (messages(event).into_iter().map(Ok).collect(), Some((events, closed))),
            Err(status) => (vec![Err(status)], None),
        };
        Some((stream::iter(group), state))
    });
    grouped.flatten()
}

/// One message for each transaction, with its id.
pub(super) fn one_by_one(event: StreamEvent) -> Vec<v1::SubmitEvent> {
    use v1::submit_event::Event;
    let message = |event| v1::SubmitEvent { event: Some(event) };
    match event {
        StreamEvent::Admissions(all) => all.into_iter().map(|(_, one)| message(Event::Admission(one.into()))).collect(),
        StreamEvent::Receipts(all) => all.into_iter().map(|(_, one)| message(Event::Receipt(one.into()))).collect(),
    }
}

/// One message for a round of admissions, and one for each block.
fn progress(event: StreamEvent) -> Vec<v1::SubmitProgress> {
    match event {
        StreamEvent::Admissions(admissions) => vec![round_progress(admissions)],
        StreamEvent::Receipts(receipts) => {
            receipts.chunk_by(|(_, one), (_, other)| one.height == other.height).map(block_progress).collect()
        }
    }
}

fn round_progress(admissions: Vec<(u64, Admission)>) -> v1::SubmitProgress {
    let mut message = v1::SubmitProgress::default();
    for (number, admission) in admissions {
        match admission.result {
            Ok(()) => add_to_ranges(&mut message.admitted, number),
            Err(why) => {
                message.refused.push(v1::Unsuccessful {
                    number,
                    reason: why.reason().into(),
                    message: why.to_string(),
                    failed_action: None,
                });
            }
        }
    }
    message
}

fn block_progress(receipts: &[(u64, Receipt)]) -> v1::SubmitProgress {
    let mut message = v1::SubmitProgress::default();
    for &(number, receipt) in receipts {
        message.height = receipt.height;
        match receipt.failure {
            None => add_to_ranges(&mut message.applied, number),
            Some(why) => {
                message.failed.push(v1::Unsuccessful {
                    number,
                    reason: why.reason().into(),
                    message: String::new(),
                    failed_action: receipt.failed_action.map(u32::from),
                });
            }
        }
    }
    message
}

fn add_to_ranges(ranges: &mut Vec<v1::NumberRange>, number: u64) {
    match ranges.last_mut() {
        Some(last) if last.first + u64::from(last.count) == number => last.count += 1,
        _ => ranges.push(v1::NumberRange { first: number, count: 1 }),
    }
}

#[cfg(test)]
mod tests {
    use bizra_transaction::{TraceId, TransactionId};

    use super::*;
    use crate::state::Failure;

    #[test]
    fn receipts_are_reported_per_block_as_ranges_and_failures_individually() {
        let receipt = |height, failure| Receipt {
            id: TransactionId([0; 32]),
            height,
            index: 0,
            failure,
            failed_action: None,
            trace: TraceId([0; 16]),
        };
        let (applied, failed) = (receipt(9, None), receipt(9, Some(Failure::InsufficientBalance)));
        let receipts = vec![(4, applied), (5, applied), (6, failed), (7, applied), (1, applied), (2, receipt(3, None))];
        let told = progress(StreamEvent::Receipts(receipts));
        let ranges = |message: &v1::SubmitProgress| -> (u64, Vec<_>) {
            (message.height, message.applied.iter().map(|range| (range.first, range.count)).collect())
        };
        assert_eq!(told.iter().map(ranges).collect::<Vec<_>>(), [(9, vec![(4, 2), (7, 1), (1, 1)]), (3, vec![(2, 1)])]);
        assert_eq!((told[0].failed[0].number, told[0].failed[0].reason.as_str()), (6, "InsufficientBalance"));
    }
}
