//! Sends payments over REST at a fixed rate, like wallets behind a gateway. Each payment is retried with identical
//! bytes until it is accepted.

use std::{
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use bizra_test_support::http::Client;
use bizra_transaction::{Address, ChainId, Transfer};
use ed25519_zebra::{SigningKey, VerificationKeyBytes};
use http::Method;
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use crate::scenario::{Scenario, ScenarioError};

/// Number of paying accounts. Each sends one payment at a time.
const PAYERS: u16 = 50;
/// The recipient of all payments. It receives no other funds.
const RECIPIENT: Address = Address([0xee; 32]);
/// Each payer's genesis balance, which lasts for hours.
const BALANCE: u64 = 100_000_000;
/// Expiry height of all payments. It can be fixed because the chain is new.
const EXPIRY_HEIGHT: u64 = 90_000;
/// Delay before a retry.
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// Interval between queries.
const QUERY_INTERVAL: Duration = Duration::from_millis(100);

/// Statistics of the payers and the reader.
#[derive(Clone, Debug, Default)]
pub struct Tally {
    /// Payments that were accepted with status 202.
    pub accepted: u64,
    /// Attempts that had to be retried.
    pub retries: u64,
    /// Permanent rejections, which must not occur. Each one stops its payer.
    pub rejected: Vec<String>,
    /// Queries that got a response.
    pub queries_served: u64,
    /// Queries that failed or timed out.
    pub queries_failed: u64,
    /// Longest time without a successful query.
    pub longest_gap: Duration,
    /// Longest time from the first attempt to 202.
    pub longest: Duration,
}

/// Handles to the running payers and the reader.
pub struct Payments {
    tally: Arc<Mutex<Tally>>,
    payers: Vec<JoinHandle<()>>,
    reader: JoinHandle<()>,
    stop: tokio::sync::watch::Sender<bool>,
}

fn key(payer: u16) -> SigningKey {
    let mut seed = [0x50; 32];
    seed[..2].copy_from_slice(&payer.to_be_bytes());
    SigningKey::from(seed)
}

/// The payers' accounts, as a Network's `spec.genesis.accounts` lists them.
pub fn accounts() -> Value {
    let address = |payer| Address(VerificationKeyBytes::from(&key(payer)).into());
    (0..PAYERS).map(|payer| json!({"address": address(payer).to_string(), "balance": BALANCE.to_string()})).collect()
}

impl Payments {
    /// Starts to send `rate` payments per second, with the payers distributed over these addresses.
    pub fn start(chain_id: &str, addresses: &[SocketAddr], rate: u32) -> Result<Self, ScenarioError> {
        let chain = ChainId::new(chain_id)
            .ok_or_else(|| ScenarioError::Unexpected(format!("{chain_id} is not a valid chain ID")))?;
        let tally = Arc::new(Mutex::new(Tally::default()));
        let (stop, stopped) = tokio::sync::watch::channel(false);
        let pace = Duration::from_secs(1) * PAYERS.into() / rate;
        let address = |turn: u16| addresses[usize::from(turn) % addresses.len()];
        let payer = |payer| tokio::spawn(pay(payer, chain, address(payer), pace, Arc::clone(&tally), stopped.clone()));
        let payers = (0..PAYERS).map(payer).collect();
        let reader = tokio::spawn(read(address(0), Arc::clone(&tally)));
        Ok(Self { tally, payers, reader, stop })
    }

    fn tally(&self) -> MutexGuard<'_, Tally> {
        self.tally.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Number of payments accepted so far.
    pub fn accepted(&self) -> u64 {
        self.tally().accepted
    }

    /// Stops each payer after its current payment, and checks on this node that every payment was finalized exactly
    /// once.
    pub async fn finish(self, scenario: &Scenario, node: &str) -> Result<Tally, ScenarioError> {
        self.stop.send_replace(true);
        for payer in self.payers {
            payer.await.map_err(|error| ScenarioError::Unexpected(error.to_string()))?;
        }
        self.reader.abort();
        let tally = self.tally.lock().unwrap_or_else(PoisonError::into_inner).clone();
        if !tally.rejected.is_empty() {
            return Err(ScenarioError::Unexpected(format!("payments were rejected: {}", tally.rejected.join("; "))));
        }
        scenario
            .wait("every accepted payment is finalized exactly once", 30, || async {
                let account = scenario.query(node, &format!("/v1/accounts/{RECIPIENT}")).await?;
                let all = account["balance"].as_str() == Some(&tally.accepted.to_string());
                Ok(if all { Ok(()) } else { Err(format!("{} were accepted: {account}", tally.accepted)) })
            })
            .await?;
        Ok(tally)
    }
}

async fn pay(
    payer: u16,
    chain: ChainId,
    address: SocketAddr,
    pace: Duration,
    tally: Arc<Mutex<Tally>>,
    stopped: tokio::sync::watch::Receiver<bool>,
) {
    let note = |what: &dyn Fn(&mut Tally)| what(&mut tally.lock().unwrap_or_else(PoisonError::into_inner));
    let mut client = Client::new(address, None);
    let mut due = tokio::time::interval(pace);
    due.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let key = key(payer);
    for nonce in 0.. {
        due.tick().await;
        if *stopped.borrow() {
            return;
        }
        let payment =
            Transfer { chain, nonce, fee: 1, expiry_height: EXPIRY_HEIGHT, recipient: RECIPIENT, amount: 1, memo: &[] };
        let Ok(payment) = payment.sign(&key) else { return };
        let started = Instant::now();
        loop {
            let headers = [("content-type", "application/octet-stream")];
            match client.ask(Method::POST, "/v1/transactions", &headers, payment.clone()).await {
                Ok(response) if response.status == 202 => break,
                // Retry if the response is marked as retryable or the connection failed.
                Ok(response) if response.json()["retry"] != json!(true) => {
                    note(&|tally| tally.rejected.push(format!("nonce {nonce} of payer {payer}: {}", response.body)));
                    return;
                }
                Ok(_) | Err(_) => note(&|tally| tally.retries += 1),
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
        note(&|tally| {
            tally.accepted += 1;
            tally.longest = tally.longest.max(started.elapsed());
        });
    }
}

async fn read(address: SocketAddr, tally: Arc<Mutex<Tally>>) {
    let mut client = Client::new(address, None);
    let mut last_success = Instant::now();
    loop {
        let query = client.ask(Method::GET, "/v1/chain", &[], "");
        let response = tokio::time::timeout(Duration::from_secs(5), query).await;
        let is_success = matches!(response, Ok(Ok(response)) if response.status == 200);
        if is_success {
            last_success = Instant::now();
            tally.lock().unwrap_or_else(PoisonError::into_inner).queries_served += 1;
        } else {
            let mut tally = tally.lock().unwrap_or_else(PoisonError::into_inner);
            tally.queries_failed += 1;
            tally.longest_gap = tally.longest_gap.max(last_success.elapsed());
            client = Client::new(address, None);
        }
        tokio::time::sleep(QUERY_INTERVAL).await;
    }
}
