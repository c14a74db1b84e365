//! Clients that send transfers continuously over gRPC, like wallets. Each waits until its transfers are finalized
//! before it sends more, and fails over to another address after an error.

use std::{ops::Range, time::Duration};

use anyhow::{Result, bail};
use bizra_proto::v1::{
    GetAccountRequest, GetChainRequest, GetTransactionRequest, SubmitRequest, ledger_client::LedgerClient,
};
use bizra_test_support::payer::{Attempt, Payer, Transport};
use bizra_transaction::{Address, ChainId, TransactionId, Transfer};
use ed25519_zebra::{SigningKey, VerificationKeyBytes};
use serde_json::{Value, json};
use tonic::{
    Status,
    transport::{Channel, Endpoint},
};

use crate::scenario::Scenario;

/// Number of concurrent clients.
const CLIENTS: u8 = 8;
/// Number of transfers in a batch.
const TRANSFERS: u64 = 5;
/// Each client's genesis balance, which lasts for hours.
const BALANCE: u64 = 100_000_000;
/// Timeout of a request, after which the client fails over.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// Delay after a failure.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Transfers expire after one to two times this many blocks.
const EXPIRY_BLOCKS: u64 = 10_000;

fn key(client: u8) -> SigningKey {
    SigningKey::from([client.wrapping_add(1); 32])
}

fn address(key: &SigningKey) -> Address {
    Address(VerificationKeyBytes::from(key).into())
}

/// The accounts of the clients, as a Network's `spec.genesis.accounts` lists them.
pub fn accounts() -> Value {
    let account = |client| json!({ "address": address(&key(client)).to_string(), "balance": BALANCE.to_string() });
    (0..CLIENTS).map(account).collect()
}

/// Starts clients of these gRPC addresses, which are tried in turn. A transfer counts once it is applied.
pub fn start(targets: &[String]) -> Payer {
    let client = |number: u8| Client { number, targets: targets.to_vec(), turn: number.into(), connection: None };
    Payer::start((0..CLIENTS).map(client))
}

/// Checks that this validator has every transfer for which a client has a receipt.
pub async fn check_receipts(payer: &Payer, scenario: &Scenario, validator: &str) -> Result<()> {
    for (client, acknowledged) in (0..CLIENTS).zip(payer.nonces()) {
        let address = address(&key(client));
        let path = format!("/v1/accounts/{address}");
        let is_served = || async { scenario.query(validator, &path).await.map(|_| Ok(())) };
        scenario.wait("the node is current", 30, is_served).await?;
        let account = scenario.query(validator, &path).await?;
        if account["nonce"].as_u64().is_none_or(|nonce| nonce < acknowledged) {
            bail!("{validator} reports {account}, but a client has receipts up to nonce {acknowledged}");
        }
    }
    Ok(())
}

struct Client {
    number: u8,
    targets: Vec<String>,
    turn: usize,
    connection: Option<Connection>,
}

/// A connection, which lasts until an error occurs, and the terms of the next batch.
struct Connection {
    ledger: LedgerClient<Channel>,
    key: SigningKey,
    next: Transfer<'static>,
}

impl Transport for Client {
    /// Each attempt signs its batch, because the nonce is read again after a failure.
    type Payment = ();

    fn prepare(&mut self) -> impl Future<Output = Option<()>> {
        std::future::ready((!self.targets.is_empty()).then_some(()))
    }

    async fn attempt(&mut self, (): &(), _: u32) -> Attempt {
        let target = self.targets[self.turn % self.targets.len()].clone();
        match self.send_batch(&target).await {
            Ok(nonces) => Attempt::Confirmed(nonces),
            Err(failure) => {
                self.turn += 1;
                Attempt::Failed(format!("{target}: {failure}"), RETRY_DELAY)
            }
        }
    }
}

async fn connect(client: u8, target: &str) -> Result<Connection, Status> {
    let endpoint = Endpoint::from_shared(target.to_owned()).map_err(|error| Status::internal(error.to_string()))?;
    let endpoint = endpoint.connect_timeout(REQUEST_TIMEOUT).tcp_nodelay(true);
    let channel = endpoint.connect().await.map_err(|error| Status::unavailable(error.to_string()))?;
    let mut ledger = LedgerClient::new(channel);
    let key = key(client);
    let recipient = address(&self::key(client.wrapping_add(1) % CLIENTS));
    let chain = with_timeout(ledger.get_chain(GetChainRequest {})).await?;
    let id = ChainId::new(&chain.chain_id).ok_or_else(|| Status::internal("the node reports an invalid chain ID"))?;
    let request = GetAccountRequest { address: address(&key).0.to_vec(), height: 0 };
    let nonce = with_timeout(ledger.get_account(request)).await?.nonce;
    // Rounding keeps the expiry height stable across most retries, so a retried transfer has the same ID and counts
    // once.
    let expiry_height = (chain.finalized_height / EXPIRY_BLOCKS + 2) * EXPIRY_BLOCKS;
    let next = Transfer { chain: id, nonce, fee: 1, expiry_height, recipient, amount: 1, memo: &[] };
    Ok(Connection { ledger, key, next })
}

impl Client {
    /// Sends a batch, and returns its nonces once it is finalized.
    async fn send_batch(&mut self, target: &str) -> Result<Range<u64>, Status> {
        let Connection { mut ledger, key, next } = match self.connection.take() {
            Some(connection) => connection,
            None => connect(self.number, target).await?,
        };
        let nonces = next.nonce..next.nonce + TRANSFERS;
        let sign = |nonce| Transfer { nonce, ..next }.sign(&key).map_err(|error| Status::internal(error.to_string()));
        let transactions = nonces.clone().map(sign).collect::<Result<Vec<_>, _>>()?;
        let last = transactions.last().map_or_default(|encoded| TransactionId::of(encoded).0.to_vec());
        submit(&mut ledger, transactions).await?;
        let wait_milliseconds = u32::try_from(REQUEST_TIMEOUT.as_millis()).unwrap_or(u32::MAX);
        let query = GetTransactionRequest { transaction_id: last, wait_milliseconds };
        let found = with_timeout(ledger.get_transaction(query)).await?;
        let failure = found.receipt.map_or_else(|| "no receipt".to_owned(), |receipt| receipt.failure);
        if !failure.is_empty() {
            return Err(Status::aborted(failure));
        }
        self.connection = Some(Connection { ledger, key, next: Transfer { nonce: nonces.end, ..next } });
        Ok(nonces)
    }
}

async fn submit(ledger: &mut LedgerClient<Channel>, transactions: Vec<bytes::Bytes>) -> Result<(), Status> {
    let response = with_timeout(ledger.submit(SubmitRequest { transactions })).await?;
    let rejected = response.admissions.into_iter().find(|admission| !admission.rejection.is_empty());
    rejected.map_or(Ok(()), |admission| Err(Status::aborted(format!("{}: {}", admission.rejection, admission.message))))
}

async fn with_timeout<T>(response: impl Future<Output = Result<tonic::Response<T>, Status>>) -> Result<T, Status> {
    let timeout = REQUEST_TIMEOUT + Duration::from_millis(500);
    match tokio::time::timeout(timeout, response).await {
        Ok(response) => response.map(tonic::Response::into_inner),
        Err(_) => Err(Status::deadline_exceeded("the request timed out")),
    }
}
