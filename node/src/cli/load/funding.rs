//! Ensures that every load account can pay, and funds accounts from the sponsor if one is given.

use std::path::Path;
use std::time::Duration;

use bizra_client::Client;
use bizra_proto::v1::{GetAccountResponse, GetChainResponse};
use bizra_transaction::Transfer;
use ed25519_zebra::SigningKey;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use tokio::sync::mpsc;

use super::plan::Scheduled;
use super::stream as submission;
use crate::cli::output::progress;
use crate::cli::owner_key;
use crate::cli::owner_key::OwnerKey;
use crate::cli::termination::CliError;

/// Account reads in flight at a time.
const READS_AT_ONCE: usize = 64;
/// Funding transfers sent before waiting for their receipts, which keeps the sponsor's nonces in order.
const TRANSFERS_AT_ONCE: usize = 500;
const EXPIRY_BLOCKS: u64 = 100_000;
const RECEIPT_TIMEOUT: Duration = Duration::from_secs(30);

/// Ensures that each account holds at least `needed`, and returns the accounts' nonces.
pub(super) async fn prepare(
    client: &Client,
    chain: &GetChainResponse,
    keys: &[SigningKey],
    needed: u64,
    sponsor: Option<&Path>,
) -> Result<Vec<u64>, CliError> {
    let accounts = read_accounts(client, keys).await?;
    let underfunded: Vec<_> = keys.iter().zip(&accounts).filter(|(_, account)| account.balance < needed).collect();
    if !underfunded.is_empty() {
        let Some(sponsor) = sponsor else {
            return Err(CliError::Failed(format!(
                "{} of {} accounts hold less than {needed}; add the output of `load accounts` to the genesis, or \
                 use --sponsor-key",
                underfunded.len(),
                keys.len()
            )));
        };
        let sponsor = OwnerKey::open(sponsor)?;
        sponsor.lock().await?;
        progress(format_args!("funding {} accounts", underfunded.len()));
        fund(client, chain, &sponsor.key, &underfunded, needed).await?;
    }
    Ok(accounts.into_iter().map(|account| account.nonce).collect())
}

async fn read_accounts(client: &Client, keys: &[SigningKey]) -> Result<Vec<GetAccountResponse>, CliError> {
    let addresses: Vec<_> = keys.iter().map(owner_key::address).collect();
    let reads = addresses.into_iter().map(|address| client.account(address));
    Ok(stream::iter(reads.collect::<Vec<_>>()).buffered(READS_AT_ONCE).try_collect().await?)
}

async fn fund(
    client: &Client,
    chain: &GetChainResponse,
    sponsor: &SigningKey,
    underfunded: &[(&SigningKey, &GetAccountResponse)],
    needed: u64,
) -> Result<(), CliError> {
    let id = Client::chain_id(chain)?;
    let expiry_height = chain.finalized_height.saturating_add(EXPIRY_BLOCKS);
    let mut nonce = client.account(owner_key::address(sponsor)).await?.nonce;
    for group in underfunded.chunks(TRANSFERS_AT_ONCE) {
        let mut transfers = Vec::with_capacity(group.len());
        for (key, account) in group {
            let amount = needed.saturating_sub(account.balance);
            let recipient = owner_key::address(key);
            let transfer = Transfer { chain: id, nonce, fee: 0, expiry_height, recipient, amount, memo: &[] };
            let bytes = transfer.sign(sponsor).map_err(CliError::failed)?;
            transfers.push(Scheduled { due: Duration::ZERO, bytes });
            nonce += 1;
        }
        let count = transfers.len() as u64;
        let (sender, schedule) = mpsc::channel(1);
        // The channel has capacity for this one message.
        let _ = sender.try_send(transfers);
        drop(sender);
        let outcome = submission::run(client.channel(), schedule, tokio::time::Instant::now(), RECEIPT_TIMEOUT).await;
        if outcome.applied < count {
            return Err(CliError::Failed(format!(
                "only {} of {count} funding transfers were applied: {}",
                outcome.applied,
                outcome.failure_summary()
            )));
        }
    }
    Ok(())
}
