//! Single calls to a node or a gateway. Each has a deadline, and is repeated only if the caller uses [`retry`].

use std::sync::Arc;
use std::time::{Duration, Instant};

use bizra_proto::metadata::MIN_HEIGHT;
use bizra_proto::transport::endpoint;
use bizra_proto::v1;
use bizra_proto::v1::ledger_client::LedgerClient;
use bizra_transaction::{Address, ChainId, TransactionId};
use bytes::Bytes;
use tonic::{Code, Response, Status};

use crate::connection::{Credentials, Remote, node_url, tls_hint};
use crate::error::ClientError;
use crate::height::{confirmed, request_at};
use crate::proxy;
use crate::route::Route;

/// The longest wait for a receipt in one call.
const WAIT_MAX: Duration = Duration::from_secs(20);
/// The deadline of a call, including that wait.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// How long [`retry`] repeats a call that fails.
pub(crate) const RETRY_TIME: Duration = Duration::from_secs(10);
/// The pause before a failed call is repeated.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// The outcome of a finalized transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Receipt {
    /// The transaction's ID.
    pub id: TransactionId,
    /// Height of the block that executed it.
    pub height: u64,
    /// Its position in that block.
    pub index: u32,
    /// Why it failed, or `None` if it was applied.
    pub failure: Option<String>,
    /// Index, from 0, of the action at which an atomic transaction failed. An offline receipt does not have it.
    pub failed_action: Option<u32>,
    /// The signed transaction. Empty if the node does not store it.
    pub transaction: Bytes,
}

impl Receipt {
    pub(crate) fn of(id: TransactionId, receipt: v1::Receipt, transaction: Bytes) -> Self {
        let v1::Receipt { height, index, failure, failed_action, .. } = receipt;
        Self {
            id,
            height,
            index,
            failure: Some(failure).filter(|failure| !failure.is_empty()),
            failed_action,
            transaction,
        }
    }
}

/// A connection to a node or a gateway. After a failure it connects to the next listed address, and is cheap to clone.
#[derive(Clone, Debug)]
pub struct Client {
    pub(crate) route: Arc<Route>,
    pub(crate) credentials: Credentials,
}

impl Client {
    /// Connects to the first reachable node of a comma-separated list. Sends the token in `BIZRA_TOKEN`, if set.
    /// Uses the proxy in `HTTPS_PROXY` or `HTTP_PROXY`, except for loopback addresses and the hosts in `NO_PROXY`.
    pub async fn connect(addresses: &str) -> Result<Self, ClientError> {
        Self::connect_with(addresses, Credentials::of_environment()?).await
    }

    /// Like [`Self::connect`], with these credentials.
    pub async fn connect_with(addresses: &str, credentials: Credentials) -> Result<Self, ClientError> {
        let urls = addresses.split(',').map(node_url).collect::<Result<Vec<_>, _>>()?;
        let mut failures = Vec::new();
        for (index, url) in urls.iter().enumerate() {
            match proxy::connect(&endpoint(url).map_err(ClientError::Settings)?).await {
                Ok(channel) => return Ok(Self { route: Arc::new(Route::new(urls, index, channel)), credentials }),
                Err(cause) => failures.push(format!("cannot reach a node at {url}: {cause}{}", tls_hint(&cause))),
            }
        }
        Err(ClientError::Unreachable(failures.join("; ")))
    }

    /// The channel, for the generated client of any service.
    pub fn channel(&self) -> Remote {
        Remote::new(self.route.channel(), self.credentials.clone())
    }

    /// The generated client of the `Ledger` service, for calls that have no method here.
    pub fn ledger(&self) -> LedgerClient<Remote> {
        LedgerClient::new(self.channel())
    }

    /// Returns the chain's identity, parameters and height.
    pub async fn chain(&self) -> Result<v1::GetChainResponse, ClientError> {
        self.call(self.ledger().get_chain(v1::GetChainRequest {})).await
    }

    /// Returns an account as of the node's last finalized block.
    pub async fn account(&self, address: Address) -> Result<v1::GetAccountResponse, ClientError> {
        self.account_at(address, 0).await
    }

    /// Returns an account at a height. 0 means the node's last finalized block.
    pub async fn account_at(&self, address: Address, height: u64) -> Result<v1::GetAccountResponse, ClientError> {
        self.account_as_of(address, (height > 0).then_some(height)).await
    }

    /// Returns an account at a height, by default the last finalized one. Height 0 is the genesis.
    pub async fn account_as_of(
        &self,
        address: Address,
        height: Option<u64>,
    ) -> Result<v1::GetAccountResponse, ClientError> {
        let read = || async {
            let request = request_at(height, |height| v1::GetAccountRequest { address: address.0.to_vec(), height });
            let found = self.call(self.ledger().get_account(request)).await?;
            confirmed(height, found.height).map(|_| found)
        };

        // A node that is not current accepts connections, so `connect` does not skip it.
        for _ in 1..self.route.urls.len() {
            match read().await {
                Err(error) if error.code() == Some(Code::Unavailable) => {}
                result => return result,
            }
        }
        read().await
    }

    /// Returns an owner's validator, stake and votes at a height, by default the last finalized one.
    pub async fn validator(
        &self,
        owner: Address,
        height: Option<u64>,
    ) -> Result<v1::GetValidatorResponse, ClientError> {
        let request = request_at(height, |height| v1::GetValidatorRequest { owner: owner.0.to_vec(), height });
        let found = self.call(self.ledger().get_validator(request)).await?;
        confirmed(height, found.height).map(|_| found)
    }

    /// Like [`Self::account`], after the node has had a moment to reach `height`.
    pub async fn recent_account(&self, address: Address, height: u64) -> Result<v1::GetAccountResponse, ClientError> {
        let mut request = tonic::Request::new(v1::GetAccountRequest { address: address.0.to_vec(), height: 0 });
        request.metadata_mut().insert(MIN_HEIGHT, height.into());
        match self.call(self.ledger().get_account(request)).await {
            // The height may belong to another chain.
            Err(error) if error.code() == Some(Code::FailedPrecondition) => self.account(address).await,
            result => result,
        }
    }

    /// Submits up to 1,024 signed transactions, and returns the admission result of each.
    pub async fn submit(&self, transactions: Vec<Bytes>) -> Result<Vec<v1::Admission>, ClientError> {
        let count = transactions.len();
        let admissions = self.call(self.ledger().submit(v1::SubmitRequest { transactions })).await?.admissions;
        if admissions.len() != count {
            let found = admissions.len();
            return Err(ClientError::InvalidResponse(format!("{found} results for {count} transactions")));
        }
        Ok(admissions)
    }

    /// Waits up to `wait` for a transaction's receipt. Fails with the code `NotFound` if there is none by then.
    pub async fn receipt(&self, id: TransactionId, wait: Duration) -> Result<Receipt, ClientError> {
        let start = Instant::now();
        loop {
            let wait_milliseconds = wait.saturating_sub(start.elapsed()).min(WAIT_MAX).as_millis() as u32;
            let request = v1::GetTransactionRequest { transaction_id: id.0.to_vec(), wait_milliseconds };
            let found = match self.call(self.ledger().get_transaction(request)).await {
                Err(error) if error.code() == Some(Code::NotFound) && start.elapsed() < wait => continue,
                found => found?,
            };

            let receipt = found.receipt.filter(|receipt| receipt.transaction_id == id.0);
            let receipt =
                receipt.ok_or_else(|| ClientError::InvalidResponse(format!("a receipt that is not for {id}")))?;
            return Ok(Receipt::of(id, receipt, found.transaction.into()));
        }
    }

    /// Awaits a call until its deadline.
    pub(crate) async fn call<T>(
        &self,
        request: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, ClientError> {
        let response = self.watch(request).await?;
        self.route.note_rate_limit(response.metadata());
        Ok(response.into_inner())
    }

    /// Awaits a response or a stream's next message until the deadline of a call, and leaves a connection that fails.
    pub(crate) async fn watch<T>(&self, request: impl Future<Output = Result<T, Status>>) -> Result<T, ClientError> {
        let generation = self.route.generation();
        within_deadline(request).await.inspect_err(|error| self.fail_over_if_unavailable(generation, error))
    }

    /// Moves to the next address if the node of this generation cannot serve clients.
    pub(crate) fn fail_over_if_unavailable(&self, generation: usize, error: &ClientError) {
        if matches!(error, ClientError::Unreachable(_)) || error.code() == Some(Code::Unavailable) {
            self.route.fail_over(generation);
        }
    }

    /// Returns the ID in a response of [`Self::chain`].
    pub fn chain_id(chain: &v1::GetChainResponse) -> Result<ChainId, ClientError> {
        let invalid = || ClientError::InvalidResponse(format!("an invalid chain ID {:?}", chain.chain_id));
        ChainId::new(&chain.chain_id).ok_or_else(invalid)
    }
}

/// Awaits a response or a stream's next message until the deadline of a call.
pub(crate) async fn within_deadline<T>(request: impl Future<Output = Result<T, Status>>) -> Result<T, ClientError> {
    let late = |_| ClientError::Unreachable(format!("the node did not respond within {} s", CALL_TIMEOUT.as_secs()));
    Ok(tokio::time::timeout(CALL_TIMEOUT, request).await.map_err(late)??)
}

/// Repeats a query for a few seconds while its failures are transient. Use it for concurrent queries, because a busy
/// node refuses those that wait too long behind the same client's others.
pub async fn retry<T, F>(query: impl Fn() -> F) -> Result<T, ClientError>
where
    F: Future<Output = Result<T, ClientError>>,
{
    let start = Instant::now();
    loop {
        match query().await {
            Err(error) if error.is_transient() && start.elapsed() < RETRY_TIME => tokio::time::sleep(RETRY_PAUSE).await,
            result => return result,
        }
    }
}
