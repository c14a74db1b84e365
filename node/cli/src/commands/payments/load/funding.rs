//! Ensures that every load account can pay, and funds accounts from the sponsor if one is given.

use std::path::Path;
use std::time::Duration;

use bizra_client::{Client, retry};
use bizra_node::api::ADDRESSES_MAX;
use bizra_proto::v1::accounts_client::AccountsClient;
use bizra_proto::v1::{AccountState, GetAccountsRequest, GetChainResponse, ListTagsRequest};
use bizra_transaction::{AnyAction, TagHead};
use bytes::Bytes;
use ed25519_zebra::SigningKey;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::accounts::report;
use super::signing::Target;
use super::stream::{self as submission, Scheduled};
use crate::output::progress;
use crate::signing::owner_key;
use crate::signing::owner_key::OwnerKey;
use crate::termination::CliError;

/// Groups of accounts that are read at a time.
const GROUPS_AT_ONCE: usize = 4;
/// Calls in flight for a group whose accounts must be read individually.
const READS_PER_GROUP: usize = 16;
/// Funding transfers sent before waiting for their receipts, which keeps the sponsor's nonces in order.
pub(super) const TRANSFERS_AT_ONCE: usize = 500;
const EXPIRY_BLOCKS: u64 = 100_000;
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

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

async fn read_accounts(client: &Client, keys: &[SigningKey]) -> Result<Vec<AccountState>, CliError> {
    let reads: Vec<_> = keys.chunks(ADDRESSES_MAX).map(|keys| read_group(client, keys)).collect();
    let mut groups = stream::iter(reads).buffered(GROUPS_AT_ONCE);
    let mut accounts = Vec::with_capacity(keys.len());
    while let Some(group) = groups.try_next().await? {
        accounts.extend(group);
        report("read", accounts.len(), keys.len());
    }
    Ok(accounts)
}

async fn read_group(client: &Client, keys: &[SigningKey]) -> Result<Vec<AccountState>, CliError> {
    let addresses = keys.iter().map(|key| owner_key::address(key).0.to_vec()).collect();
    let mut service = AccountsClient::new(client.channel());
    if let Ok(Ok(response)) = timeout(RESPONSE_TIMEOUT, service.get_accounts(GetAccountsRequest { addresses })).await {
        return Ok(response.into_inner().accounts);
    }
    // Older nodes lack that service, and a proxy may not route it. These calls report any other cause.
    let reads: Vec<_> = keys.iter().map(|key| retry(|| client.account(owner_key::address(key)))).collect();
    let accounts = stream::iter(reads).buffered(READS_PER_GROUP);
    Ok(accounts.map_ok(|account| AccountState { balance: account.balance, nonce: account.nonce }).try_collect().await?)
}

/// Returns the head of each account's tags. Only an account that has sent a transaction can have any.
pub(super) async fn read_heads(client: &Client, keys: &[SigningKey], nonces: &[u64]) -> Result<Vec<TagHead>, CliError> {
    let read = async |key: &SigningKey, nonce: u64| -> Result<TagHead, CliError> {
        if nonce == 0 {
            return Ok(TagHead::default());
        }
        let request = ListTagsRequest { address: owner_key::address(key).0.to_vec(), from: u64::MAX };
        let head = AccountsClient::new(client.channel()).list_tags(request).await?.into_inner().head;
        head.try_into().map(TagHead).map_err(|_| CliError::Failed("the node returned an invalid head".to_owned()))
    };
    let reads: Vec<_> = keys.iter().zip(nonces).map(|(key, nonce)| read(key, *nonce)).collect();
    stream::iter(reads).buffered(READS_PER_GROUP).try_collect().await
}

async fn fund(
    client: &Client,
    chain: &GetChainResponse,
    sponsor: &SigningKey,
    underfunded: &[(&SigningKey, &AccountState)],
    needed: u64,
) -> Result<(), CliError> {
    let target = Target::of(chain)?;
    let expiry_height = chain.finalized_height.saturating_add(EXPIRY_BLOCKS);
    let mut nonce = client.account(owner_key::address(sponsor)).await?.nonce;
    for group in underfunded.chunks(TRANSFERS_AT_ONCE) {
        let mut transfers = Vec::with_capacity(group.len());
        for (key, account) in group {
            let amount = needed.saturating_sub(account.balance);
            let recipient = owner_key::address(key);
            let transfer = AnyAction::Transfer { recipient, amount, memo: &[] };
            transfers.push(target.sign(sponsor, &transfer, nonce, expiry_height)?);
            nonce += 1;
        }
        apply_all(client, transfers).await?;
    }
    Ok(())
}

/// Submits transactions of one sender in order, and fails unless all are applied.
pub(super) async fn apply_all(client: &Client, transactions: Vec<Bytes>) -> Result<(), CliError> {
    let transfers: Vec<_> = transactions.into_iter().map(|bytes| Scheduled { due: Duration::ZERO, bytes }).collect();
    let count = transfers.len() as u64;
    let (sender, schedule) = mpsc::channel(1);
    // The channel has capacity for this one message.
    let _ = sender.try_send(transfers);
    drop(sender);

    let outcome = submission::run(client.channel(), schedule, tokio::time::Instant::now(), RESPONSE_TIMEOUT).await;
    if outcome.applied < count {
        return Err(CliError::Failed(format!(
            "only {} of {count} funding transfers were applied: {}",
            outcome.applied,
            outcome.failure_summary()
        )));
    }
    Ok(())
}
