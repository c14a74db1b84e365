//! Measures how long a restore takes, for two chains whose sizes differ by a factor of ten.
//!
//! The chains are opaque, which makes them several times faster to produce. A restore verifies the validators'
//! signatures but never those of transactions, so it does the same work as for a signed chain.

use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use bizra_client::Client;
use bizra_test_support::devnet::{Devnet, Launcher};
use bizra_test_support::random::Random;
use bizra_test_support::s3::S3;
use bizra_test_support::{Progress, wait_for_count};
use bizra_transaction::{Address, AnyAction, ChainId, OPAQUE_CHAIN, Terms, UnsignedTransaction};
use bytes::Bytes;
use serde_json::{Value, json};

use super::{backup_url, start, wait_for_backup};
use crate::nodes::output_of;
use crate::{Arguments, write};

const TRANSFERS_PER_ACCOUNT: u64 = 8;
/// The most that a request may hold.
const TRANSFERS_PER_REQUEST: u64 = 1_024;
const RESTORE_SECONDS_MAX: f64 = 300.0;
/// The time may exceed its proportion to the data by this factor, because of noise.
const NOISE_FACTOR: f64 = 1.2;

/// Returns true if the larger restore is fast enough, and no slower per transaction than the smaller.
pub(crate) fn measure(arguments: &Arguments, accounts: u64) -> Result<bool> {
    let bucket = S3::start_at(Ipv4Addr::LOCALHOST);
    let [small, large] =
        [restore(&arguments.node, &bucket, accounts / 10)?, restore(&arguments.node, &bucket, accounts)?];
    let seconds = |result: &Value, from: &str| result[from]["seconds"].as_f64().unwrap_or(f64::INFINITY);
    let growth = seconds(&large, "genesis") / seconds(&small, "genesis");
    println!("  ten times the data takes {growth:.1} times as long");
    write(&arguments.out, "restore", &json!({"small": small, "large": large, "growth": growth}))?;
    let slowest = seconds(&large, "genesis").max(seconds(&large, "snapshot"));
    Ok(growth <= 10.0 * NOISE_FACTOR && slowest <= RESTORE_SECONDS_MAX)
}

fn restore(node: &Path, bucket: &S3, accounts: u64) -> Result<Value> {
    let mut network = start(node, Launcher::new(node).validators(1).args(["--opaque"]), Some(bucket));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let genesis_hash = runtime.block_on(produce(&network, accounts)).context("the load failed")?;
    wait_for_backup(&network, 0);
    let url = backup_url(&network);
    network.stop(0);
    drop(network);
    let mut result = json!({"accounts": accounts, "transactions": accounts * TRANSFERS_PER_ACCOUNT});
    for from in ["genesis", "snapshot"] {
        let mut verify = Command::new(node);
        verify.args(["backup", "verify", &url, "--genesis-hash", &genesis_hash, "--from", from, "--output", "json"]);
        let output = output_of(verify.envs(bucket.settings("reader", "reader")))?;
        let restored: Value = serde_json::from_slice(&output).context("`backup verify` printed no JSON")?;
        let seconds = restored["seconds"].as_f64().unwrap_or_default();
        let executed = &restored["transactions"];
        println!("  {accounts} accounts, from the {from}: {executed} transactions executed in {seconds:.1} s");
        result[from] = restored;
    }
    Ok(result)
}

fn address(index: u64) -> Address {
    Address(random_bytes(&mut Random::new(index)))
}

fn random_bytes<const N: usize>(random: &mut Random) -> [u8; N] {
    std::array::from_fn(|_| random.below(256) as u8)
}

/// Funds the accounts, then makes each pay random others. Returns the genesis hash.
async fn produce(network: &Devnet, accounts: u64) -> Result<String> {
    let funder = bizra_client::Signer::from_key_file(network.folder().join("account.key"))?.address();
    let client = Client::connect(&network.url(0)).await?;
    let chain = ChainId::new(OPAQUE_CHAIN).context("invalid chain ID")?;

    let mut random = Random::new(u64::MAX);
    let mut reported = Instant::now();
    for round in 0..TRANSFERS_PER_ACCOUNT {
        for first in (0..accounts).step_by(TRANSFERS_PER_REQUEST as usize) {
            let expiry_height = client.chain().await?.finalized_height + 50_000;
            let mut transfers = Vec::new();
            for index in first..accounts.min(first + TRANSFERS_PER_REQUEST) {
                let (sender, nonce, recipient, amount) = match round {
                    0 => (funder, index, address(index), 1_000),
                    _ => (address(index), round - 1, address(random.below(accounts)), 1),
                };
                // A 256-byte transfer. Random bytes stand for the signature, because they compress as little.
                let action = AnyAction::Transfer { recipient, amount, memo: &[0; 60] };
                let unsigned =
                    UnsignedTransaction::new(sender, &Terms { chain, nonce, fee: 1, expiry_height }, &action)?;
                let body = &unsigned.message()[unsigned.message().len() - 192..];
                transfers.push([body, &random_bytes::<64>(&mut random)].concat().into());
            }
            submit_all(&client, transfers).await?;
            if reported.elapsed() > Duration::from_secs(30) {
                reported = Instant::now();
                println!("  submitted {} of {} transfers", round * accounts + first, TRANSFERS_PER_ACCOUNT * accounts);
            }
        }
        wait_for_count("receipts", (round + 1) * accounts, || network.count(0, "bizra_ledger_receipts_total"));
    }
    Ok(client.chain().await?.genesis_hash)
}

/// Resends transfers until all are admitted.
async fn submit_all(client: &Client, mut transfers: Vec<Bytes>) -> Result<(), bizra_client::ClientError> {
    let mut progress = Progress::new("the admission of transfers");
    while !transfers.is_empty() {
        let admissions = client.submit(transfers.clone()).await?;
        let mut rejections = admissions.iter().map(|admission| &admission.rejection);
        progress.observe((transfers.len(), rejections.clone().find(|reason| !reason.is_empty()).cloned()));
        transfers.retain(|_| rejections.next().is_some_and(|reason| !reason.is_empty()));
    }
    Ok(())
}
