//! Payments at a fixed rate over REST, as wallets behind a gateway make them: each is sent, always as the same bytes, until it is taken.

use std::{
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use bizra_edge::Client;
use bizra_transaction::{Address, ChainId, Transfer};
use ed25519_zebra::{SigningKey, VerificationKeyBytes};
use http::Method;
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use crate::scene::{Scene, SceneError};

/// Accounts that pay, each one payment after the other.
const PAYERS: u16 = 50;
/// Whom all of them pay, and nobody else does.
const RECIPIENT: Address = Address([0xee; 32]);
/// What each payer has: enough for hours.
const BALANCE: u64 = 100_000_000;
/// Payments may be ordered up to there. The chain is new.
const EXPIRY_HEIGHT: u64 = 90_000;
/// Pause after an answer that may be another one in a moment.
const PAUSE: Duration = Duration::from_millis(50);
/// Time between two questions.
const QUESTIONS: Duration = Duration::from_millis(100);

/// What payers and readers have met.
#[derive(Clone, Debug, Default)]
pub struct Tally {
    /// Payments that were answered with 202.
    pub taken: u64,
    /// Attempts that had to be repeated.
    pub repeated: u64,
    /// Answers that no payer deserves; each ends one.
    pub refused: Vec<String>,
    /// Queries that got a response.
    pub queries_served: u64,
    /// Queries that failed or timed out.
    pub queries_failed: u64,
    /// Longest time in which no question was answered.
    pub blind: Duration,
    /// Longest time from the first attempt to 202.
    pub longest: Duration,
}

/// Payers and a reader at work until this is dropped.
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
    /// Begins to pay so many times a second, through these addresses in turn.
    pub fn start(chain_id: &str, addresses: &[SocketAddr], rate: u32) -> Result<Self, SceneError> {
        let chain = ChainId::new(chain_id).ok_or_else(|| SceneError::Unexpected(format!("{chain_id} is no chain")))?;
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

    /// Payments taken so far.
    pub fn taken(&self) -> u64 {
        self.tally().taken
    }

    /// Ends the payers after the payment that each is at, and checks with this node that every payment is final, once.
    pub async fn finish(self, scene: &Scene, node: &str) -> Result<Tally, SceneError> {
        self.stop.send_replace(true);
        for payer in self.payers {
            payer.await.map_err(|error| SceneError::Unexpected(error.to_string()))?;
        }
        self.reader.abort();
        let tally = self.tally.lock().unwrap_or_else(PoisonError::into_inner).clone();
        if !tally.refused.is_empty() {
            return Err(SceneError::Unexpected(format!("refused: {}", tally.refused.join("; "))));
        }
        scene
            .wait("every payment that was taken is final, once", 30, || async {
                let account = scene.ask(node, &format!("/v1/accounts/{RECIPIENT}")).await?;
                let all = account["balance"].as_str() == Some(&tally.taken.to_string());
                Ok(if all { Ok(()) } else { Err(format!("{} were taken: {account}", tally.taken)) })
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
        let begun = Instant::now();
        loop {
            let headers = [("content-type", "application/octet-stream")];
            match client.ask(Method::POST, "/v1/transactions", &headers, payment.clone()).await {
                Ok(answer) if answer.status == 202 => break,
                // What may be another answer in a moment says so, and a connection that ends says nothing at all.
                Ok(answer) if answer.json()["retry"] != json!(true) => {
                    note(&|tally| tally.refused.push(format!("nonce {nonce} of payer {payer}: {}", answer.body)));
                    return;
                }
                Ok(_) | Err(_) => note(&|tally| tally.repeated += 1),
            }
            tokio::time::sleep(PAUSE).await;
        }
        note(&|tally| {
            tally.taken += 1;
            tally.longest = tally.longest.max(begun.elapsed());
        });
    }
}

async fn read(address: SocketAddr, tally: Arc<Mutex<Tally>>) {
    let mut client = Client::new(address, None);
    let mut answered = Instant::now();
    loop {
        let question = client.ask(Method::GET, "/v1/chain", &[], "");
        let answer = tokio::time::timeout(Duration::from_secs(5), question).await;
        let is_answered = matches!(answer, Ok(Ok(answer)) if answer.status == 200);
        if is_answered {
            answered = Instant::now();
            tally.lock().unwrap_or_else(PoisonError::into_inner).queries_served += 1;
        } else {
            let mut tally = tally.lock().unwrap_or_else(PoisonError::into_inner);
            tally.queries_failed += 1;
            tally.blind = tally.blind.max(answered.elapsed());
            client = Client::new(address, None);
        }
        tokio::time::sleep(QUESTIONS).await;
    }
}
