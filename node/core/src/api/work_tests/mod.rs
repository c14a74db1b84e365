//! Every method of the client ports gets the densest requests that fit its limits. The threads that handle them also
//! serve the peers and the probes, so their work must stay proportional to the bytes that the client has sent.
#![allow(clippy::unwrap_used)]

mod grpc;
mod rest;

use std::cell::{Cell, RefCell};
use std::time::Duration;

use bizra_test_support::HANG_TIMEOUT;
use tokio::runtime::{Builder, Runtime};

use super::testing::OneNode;
use super::tests::{get, node, post, transfer};

/// A request is buffered, parsed and perhaps quoted in an error, and a growing buffer allocates twice its size.
const ALLOCATED_PER_BYTE_MAX: u64 = 12;

/// What any request may allocate in addition: a new connection's buffers, and a page of results.
const ALLOCATED_BASE_BYTES_MAX: u64 = 256 << 10;

/// What the result of one submitted transaction may allocate.
const ALLOCATED_PER_RESULT_BYTES_MAX: u64 = 2 << 10;

/// A node whose servers run on the test's thread, where allocations are counted. Its clients run on another.
struct MeasuredNode {
    node: OneNode,
    server: Runtime,
    clients: Runtime,
    /// The server's tasks while it has no connection.
    idle_tasks: Cell<usize>,
    failures: RefCell<Vec<String>>,
}

/// The size of a request.
#[derive(Clone, Copy)]
struct Size {
    bytes: usize,
    /// The transactions that get a result.
    results: usize,
}

/// Lets new servers start their own tasks, and returns the number of all tasks.
fn started_tasks(server: &Runtime) -> usize {
    // The runtime checks its timers only after it has polled the tasks that are ready.
    server.block_on(async { tokio::time::sleep(Duration::from_millis(1)).await });
    server.metrics().num_alive_tasks()
}

impl MeasuredNode {
    /// Starts a node that has finalized `transfer(0, 1)`.
    fn start() -> Self {
        let server = Builder::new_current_thread().enable_all().build().unwrap();
        let clients = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let node = server.block_on(node());
        let idle_tasks = Cell::new(started_tasks(&server));

        server.block_on(async {
            let (_, submitted) = post(&node, &transfer(0, 1)).await;
            let receipt = format!("/v1/transactions/{}?waitMilliseconds=30000", submitted["id"].as_str().unwrap());
            assert_eq!(get(&node, &receipt).await.0, 200);
        });
        Self { node, server, clients, idle_tasks, failures: RefCell::default() }
    }

    /// Waits until no request is left. The server may still be reading one that it has rejected.
    async fn idle(&self) {
        while self.server.metrics().num_alive_tasks() > self.idle_tasks.get() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    fn wait_until_idle(&self) {
        self.server.block_on(async { tokio::time::timeout(HANG_TIMEOUT, self.idle()).await }).unwrap();
    }

    /// Starts another server.
    fn serve(&self, server: impl Future<Output: Send> + Send + 'static) {
        self.wait_until_idle();
        self.server.spawn(server);
        self.idle_tasks.set(started_tasks(&self.server));
    }

    /// Runs a client, and checks that the server's allocations are bounded.
    fn measure<T: Send + 'static>(
        &self,
        case: &str,
        size: Size,
        client: impl Future<Output = T> + Send + 'static,
    ) -> T {
        self.wait_until_idle();
        let serve = async {
            let outcome = self.clients.spawn(client).await.unwrap();
            self.idle().await;
            outcome
        };
        let serve = async { tokio::time::timeout(HANG_TIMEOUT, serve).await };

        let mut outcome = None;
        let allocated = allocation_counter::measure(|| outcome = self.server.block_on(serve).ok()).bytes_total;

        let limit = ALLOCATED_BASE_BYTES_MAX
            + ALLOCATED_PER_BYTE_MAX * size.bytes as u64
            + ALLOCATED_PER_RESULT_BYTES_MAX * size.results as u64;
        self.check((1..=limit).contains(&allocated), format!("{case} allocates {allocated} bytes, not 1 to {limit}"));
        outcome.unwrap_or_else(|| unreachable!("{case}: the request or one of its tasks does not end"))
    }

    /// Like an assertion that fails at the end of the test, so that one run reports all methods.
    fn check(&self, holds: bool, failure: String) {
        if !holds {
            self.failures.borrow_mut().push(failure);
        }
    }
}

impl Drop for MeasuredNode {
    fn drop(&mut self) {
        let failures = self.failures.take();
        assert!(failures.is_empty() || std::thread::panicking(), "{failures:#?}");
    }
}
