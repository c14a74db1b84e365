//! Reads the requests of a gRPC stream on a task of its own, and reports an invalid request in the responses.

use futures::{Stream, StreamExt as _, stream};
use tokio::task::JoinHandle;
use tonic::Status;

/// The next request, or `None` at the end. A connection can buffer many thousands of requests, so this lets other tasks
/// run in between.
pub(crate) async fn next_request<T>(
    requests: &mut (impl Stream<Item = Result<T, Status>> + Unpin),
) -> Result<Option<T>, Status> {
    tokio::task::coop::consume_budget().await;
    requests.next().await.transpose()
}

/// Ends the responses with the error of the task that read the requests. Earlier requests get their results first.
pub(crate) fn with_request_error<T>(
    responses: impl Stream<Item = Result<T, Status>>,
    reader: JoinHandle<Result<(), Status>>,
) -> impl Stream<Item = Result<T, Status>> {
    let error = stream::once(reader).filter_map(async |ended| ended.ok()?.err());
    responses.chain(error.map(Err))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[tokio::test]
    async fn buffered_requests_do_not_keep_other_tasks_from_running() {
        let mut requests = stream::repeat(Ok(())).take(10_000);
        let other = tokio::spawn(async {});

        while !other.is_finished() {
            assert!(next_request(&mut requests).await.unwrap().is_some(), "the other task has not run");
        }
    }
}
