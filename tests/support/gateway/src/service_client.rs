//! An application of the payment service, with the input and the output of an SDK's `worker` program.

use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, Sender};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bizra_test_support::http::{Answer, Client};
use http::Method;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::json;
use tokio::runtime::Builder;
use tokio::sync::Semaphore;

pub(crate) const TOKEN: &str = "a-token-that-only-the-tests-know";
/// The default of `--max-requests`.
const REQUESTS_MAX: usize = 2_000;
const RETRY_PAUSE: Duration = Duration::from_millis(500);

struct Pool {
    address: SocketAddr,
    permits: Semaphore,
    idle: Mutex<Vec<Client>>,
}

/// Requests the payment of each line until the input ends, and then abandons the unanswered ones.
pub(crate) fn run(address: SocketAddr, input: &Receiver<String>, output: &Sender<String>) {
    // Each request in progress has its own connection.
    let files = getrlimit(Resource::Nofile);
    let raised = Rlimit { current: files.maximum, ..files };
    setrlimit(Resource::Nofile, raised).unwrap();

    let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let pool = Arc::new(Pool { address, permits: Semaphore::new(REQUESTS_MAX), idle: Mutex::default() });
    for lines in input {
        for line in lines.lines().map(str::to_owned) {
            let (pool, output) = (pool.clone(), output.clone());
            runtime.spawn(async move { output.send(pool.pay(&line).await) });
        }
    }
}

impl Pool {
    /// Repeats a request until its response is final.
    async fn pay(&self, line: &str) -> String {
        let [id, recipient, amount] = line.split(' ').collect::<Vec<_>>()[..] else { panic!("cannot read {line:?}") };
        let body = json!({"recipient": recipient, "asset": 0, "amount": amount, "memo": id}).to_string();

        let _permit = self.permits.acquire().await.unwrap();
        let idle = self.idle.lock().unwrap().pop();
        let mut client = idle.unwrap_or_else(|| Client::new(self.address, Some(TOKEN)));
        loop {
            let answer = client.ask(Method::POST, "/v1/payments", &[("idempotency-key", id)], body.clone()).await;
            if let Some(outcome) = answer.ok().as_ref().and_then(outcome) {
                self.idle.lock().unwrap().push(client);
                return format!("{id} {outcome}");
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

/// Returns `None` if the request must be repeated. An error without an outcome becomes its title.
fn outcome(answer: &Answer) -> Option<String> {
    let body = answer.json();
    let text = |field: &str| body[field].as_str().unwrap_or_default();
    match answer.status {
        200 => Some(format!("Applied {} {}", text("transaction"), body["height"])),
        402 => Some(format!("NotApplied {}", text("title"))),
        429 | 503 => None,
        _ => Some(text("title").to_owned()),
    }
}
