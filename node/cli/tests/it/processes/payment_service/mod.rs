//! `wallet serve` in front of a real node.

mod clients;
mod guards;
mod keys;

use std::net::{Ipv4Addr, SocketAddr};
use std::process::Command;

use bizra_test_support::http::{self, Answer, Client};
use bizra_test_support::{free_port, wait};
use serde_json::{Value, json};

use crate::common::devnet::Devnet;
use crate::common::process::{Process, command};

const RECIPIENT: &str = "bizra132yw8ht5p8cetl2jmvknewjawt9xwzdlrk2pyxlnwjyqrdq0dawq5dznpm";

/// A devnet with the files of a payment service, and that service once it is started.
struct Setup {
    service: Option<Process>,
    port: u16,
    monitoring_port: u16,
    token: String,
    devnet: Devnet,
}

impl Setup {
    fn new(validators: u16) -> Self {
        let mut devnet = Devnet::make(validators, &["--service-account", "--accounts=1"]);
        devnet.nodes().for_each(|node| devnet.run(node));
        devnet.nodes().for_each(|node| devnet.wait_ready(node));

        let token = std::fs::read_to_string(devnet.path("service.token")).unwrap().trim().to_owned();
        Self { service: None, port: free_port(), monitoring_port: free_port(), token, devnet }
    }

    /// A devnet of one validator, and a running service with these options.
    fn serving(options: &[&str]) -> Self {
        let mut setup = Self::new(1);
        setup.start(options);
        setup
    }

    fn command(&self, options: &[&str]) -> Command {
        let mut serve = command(&["wallet", "serve", "--node", &self.devnet.url(0)]);
        serve.args(["--key", &self.devnet.path("service.key"), "--token-file", &self.devnet.path("service.token")]);
        serve.arg(format!("--listen={}", self.address()));
        serve.arg(format!("--monitoring-listen=127.0.0.1:{}", self.monitoring_port)).args(options);
        serve
    }

    /// Starts the service. An earlier one is killed.
    fn start(&mut self, options: &[&str]) {
        self.start_with(self.command(options));
    }

    fn start_with(&mut self, mut serve: Command) {
        self.service = None;
        self.service = Some(Process::logged(&mut serve, self.devnet.path("service.log")));
        wait("the service to start", || http::is_ok(self.monitoring_port, "/livez").then_some(()));
    }

    fn stop(&mut self) {
        self.service.take().unwrap().stop();
    }

    fn address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.port).into()
    }

    fn url(&self) -> String {
        format!("http://{}", self.address())
    }

    fn client(&self) -> Client {
        Client::new(self.address(), Some(&self.token))
    }

    async fn get(&self, path: &str) -> Answer {
        self.client().get(path).await
    }

    async fn post(&self, path: &str, headers: &[(&str, &str)], body: &Value) -> Answer {
        self.client().ask(::http::Method::POST, path, headers, body.to_string()).await.unwrap()
    }

    async fn request(&self, key: &str, body: &Value) -> Answer {
        self.post("/v1/payments", &[("idempotency-key", key)], body).await
    }

    async fn pay(&self, key: &str, amount: u64) -> Answer {
        self.request(key, &payment(amount)).await
    }

    async fn cancel(&self, key: &str) -> Answer {
        self.post(&format!("/v1/payments/{key}/cancel"), &[], &json!({})).await
    }

    /// The recipient's balance.
    fn received(&self) -> u64 {
        let account = self.devnet.json(0, &format!("/v1/accounts/{RECIPIENT}")).unwrap();
        account["balance"].as_str().unwrap().parse().unwrap()
    }
}

fn payment(amount: u64) -> Value {
    json!({"recipient": RECIPIENT, "asset": 0, "amount": amount.to_string()})
}

fn pay_action(amount: u64) -> Value {
    json!({"kind": "Pay", "asset": 0, "recipient": RECIPIENT, "amount": amount.to_string()})
}

/// Returns the body of a successful response.
#[track_caller]
fn success(answer: &Answer) -> Value {
    assert_eq!(answer.status, 200, "{}", answer.body);
    answer.json()
}

/// Checks an error, and returns its explanation.
#[track_caller]
fn problem(answer: &Answer, status: u16, title: &str) -> String {
    let body = answer.json();
    assert_eq!((answer.status, &body["title"]), (status, &json!(title)), "{body}");
    assert_eq!(answer.header("content-type"), "application/problem+json");
    assert_eq!(body["retry"], matches!(status, 429 | 503), "{body}");
    body["detail"].as_str().unwrap().to_owned()
}
