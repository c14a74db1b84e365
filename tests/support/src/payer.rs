//! Pays from many accounts. Each repeats its payment until it is confirmed, and only then starts the next one.
//!
//! The payer shares no code with the SDKs, so that it can judge the nodes independently.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tokio::task::{JoinError, JoinHandle};

/// How one account signs and delivers its payments.
pub trait Transport: Send + 'static {
    /// What all attempts of one payment have in common.
    type Payment: Send + Sync;

    /// Waits until the next payment is due. `None` stops the account.
    fn prepare(&mut self) -> impl Future<Output = Option<Self::Payment>> + Send;

    /// Sends a payment that has failed `failures` times.
    fn attempt(&mut self, payment: &Self::Payment, failures: u32) -> impl Future<Output = Attempt> + Send;
}

/// The result of one attempt.
pub enum Attempt {
    /// The transfers with these nonces are confirmed.
    Confirmed(std::ops::Range<u64>),
    /// The attempt failed for this reason, and is repeated after this delay.
    Failed(String, Duration),
    /// The payment can never succeed, so the account stops.
    Rejected(String),
}

/// The statistics of all accounts.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tally {
    /// Transfers that were confirmed.
    pub applied: u64,
    /// Longest time from a first attempt to its confirmation.
    pub longest_wait: Duration,
    /// Attempts that had to be repeated.
    pub failures: u64,
}

/// What the accounts have seen.
#[derive(Default)]
struct Record {
    nonces: Vec<u64>,
    last_failure: String,
    rejections: Vec<String>,
    running: usize,
    tally: Tally,
    /// For each account: when it first attempted its current payment.
    trying_since: Vec<Option<Instant>>,
    is_stopping: bool,
}

/// The running accounts. Dropping the payer aborts them.
pub struct Payer {
    record: Arc<Mutex<Record>>,
    accounts: Vec<JoinHandle<()>>,
}

impl Payer {
    /// Starts one task for each account on the current runtime.
    pub fn start<T: Transport>(accounts: impl ExactSizeIterator<Item = T>) -> Self {
        let running = accounts.len();
        let record =
            Record { nonces: vec![0; running], running, trying_since: vec![None; running], ..Record::default() };
        let record = Arc::new(Mutex::new(record));
        let accounts = accounts.enumerate().map(|(index, one)| tokio::spawn(pay(index, one, Arc::clone(&record))));
        let accounts = accounts.collect();
        Self { record, accounts }
    }

    /// Returns each account's nonce after its last confirmed transfer.
    pub fn nonces(&self) -> Vec<u64> {
        self.record.lock().unwrap().nonces.clone()
    }

    /// Returns the reason of the most recent failure.
    pub fn last_failure(&self) -> String {
        self.record.lock().unwrap().last_failure.clone()
    }

    /// Returns the reason of each permanent rejection.
    pub fn rejections(&self) -> Vec<String> {
        self.record.lock().unwrap().rejections.clone()
    }

    /// Returns the number of accounts that have not stopped.
    pub fn running(&self) -> usize {
        self.record.lock().unwrap().running
    }

    /// Returns the statistics since the last reset, including the wait of accounts that are still waiting.
    pub fn tally(&self) -> Tally {
        let record = self.record.lock().unwrap();
        let waiting = record.trying_since.iter().flatten().map(Instant::elapsed).max().unwrap_or_default();
        Tally { longest_wait: record.tally.longest_wait.max(waiting), ..record.tally }
    }

    /// Resets the statistics.
    pub fn reset(&self) {
        let mut record = self.record.lock().unwrap();
        record.tally = Tally::default();
        for since in record.trying_since.iter_mut().flatten() {
            *since = Instant::now();
        }
    }

    /// Makes each account stop after its current payment.
    pub fn stop(&self) {
        self.record.lock().unwrap().is_stopping = true;
    }

    /// Like [`Self::stop`], and waits for the accounts.
    pub async fn finish(&mut self) -> Result<(), JoinError> {
        self.stop();
        while let Some(account) = self.accounts.pop() {
            account.await?;
        }
        Ok(())
    }

    /// Stops all accounts immediately.
    pub fn abort(&self) {
        self.accounts.iter().for_each(JoinHandle::abort);
    }
}

impl Drop for Payer {
    fn drop(&mut self) {
        self.abort();
    }
}

async fn pay<T: Transport>(account: usize, mut transport: T, record: Arc<Mutex<Record>>) {
    'payments: while let Some(payment) = transport.prepare().await {
        if record.lock().unwrap().is_stopping {
            break;
        }
        record.lock().unwrap().trying_since[account] = Some(Instant::now());
        for failures in 0.. {
            let attempt = transport.attempt(&payment, failures).await;
            let delay = {
                let mut record = record.lock().unwrap();
                match attempt {
                    Attempt::Confirmed(nonces) => {
                        let waited = record.trying_since[account].take().unwrap().elapsed();
                        record.tally.longest_wait = record.tally.longest_wait.max(waited);
                        record.tally.applied += nonces.end - nonces.start;
                        record.nonces[account] = nonces.end;
                        break;
                    }
                    Attempt::Failed(reason, delay) => {
                        record.tally.failures += 1;
                        record.last_failure = reason;
                        delay
                    }
                    Attempt::Rejected(reason) => {
                        record.rejections.push(reason);
                        break 'payments;
                    }
                }
            };
            tokio::time::sleep(delay).await;
        }
    }
    record.lock().unwrap().running -= 1;
}
