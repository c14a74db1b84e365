//! Transactions that are applied exactly once. `docs/development/wallet.md` specifies the behavior of all SDKs.
//!
//! Two tasks do the work: [`intake`] signs and stores new requests, and [`delivery`] delivers what the store holds.
//! Callers only wait for them, so dropping a call never leaves a nonce half used.
//!
//! - A *record* is what the store holds for one payment ID.
//! - A *version* is one signed transaction of a record. A renewal or a cancellation adds a version with the same nonce.
//! - A record is *open* while it is being delivered, *finished* once it has an outcome, and *parked* if its delivery
//!   has stopped without an outcome.
//! - A *round* submits the open records in the order of their nonces, and takes the step that [`bizra_ledger::retry`]
//!   decides for each.
//! - A *replay* delivers finished records again, after a restore from a backup has made their nonces unused.

mod builder;
mod chain;
mod delivery;
mod exclusive;
mod intake;
mod issuer;
mod journal;
mod private_file;
mod reason;
mod record;
mod recovery;
mod request;
mod sender;
mod status;
mod steps;
mod store;
mod waiters;

use std::fmt;
use std::sync::{Arc, Once};
use std::time::{Duration, Instant};

use tokio::sync::{Mutex, Notify, mpsc, oneshot};
use tokio::task::JoinSet;

pub use builder::{WalletBuilder, WalletOptions};
pub use journal::{FileJournal, Journal, JournalEntry};
pub use request::{Payment, Request, sponsored};
pub use status::{Blocker, PayError, PaymentState, PaymentStatus, StoredPayment, UnknownNonces};
pub use store::{Store, StoreError};

use crate::atomic::payment_action;
use crate::client::{Client, Receipt};
use crate::signer::Signer;
use intake::{Call, CallKind};
use reason::Reason;

/// The most payments that are signed, or sent, together.
const GROUP_MAX: usize = 1_000;
/// The most concurrent requests to signers.
const SIGNING_MAX: usize = 128;

/// What the user has allowed a wallet to do on its own. [`WalletBuilder`] describes each.
#[derive(Clone, Copy, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent options")]
struct Policy {
    trusts_node: bool,
    trusts_agreement: bool,
    keeps_refused: bool,
    is_exclusive: bool,
    sends_only_requested: bool,
    /// True if IDs outlive the wallet, or need not.
    is_id_safe: bool,
}

/// The warnings that a wallet logs only once.
struct Warnings {
    unknown_nonces: Once,
    id_without_store: Once,
}

/// What a wallet's tasks share.
struct Shared {
    chain: chain::Chain,
    issuer: issuer::Issuer,
    store: Store,
    policy: Policy,
    waiters: waiters::Waiters,
    warnings: Warnings,
    /// Tells the delivery task that a call waits.
    wake: Notify,
}

/// Makes the payments of one account, and delivers them until it is closed or its last clone is dropped. It logs with
/// `tracing`. Several wallets of one account must share a [`Store`].
#[derive(Clone)]
pub struct Wallet {
    shared: Arc<Shared>,
    calls: mpsc::UnboundedSender<Call>,
    tasks: Arc<Mutex<JoinSet<()>>>,
}

impl Wallet {
    /// Opens a wallet without a store or a sponsor.
    pub async fn open(client: Client, signer: Signer, options: WalletOptions) -> Result<Self, PayError> {
        Self::builder(client, signer).options(options).open().await
    }

    /// Begins to configure a wallet.
    pub fn builder(client: Client, signer: Signer) -> WalletBuilder {
        WalletBuilder::new(client, signer)
    }

    fn start(shared: Shared) -> Self {
        let shared = Arc::new(shared);
        let (calls, received) = mpsc::unbounded_channel();

        let mut tasks = JoinSet::new();
        tasks.spawn(intake::run(shared.clone(), received));
        tasks.spawn(delivery::run(shared.clone()));
        Self { shared, calls, tasks: Arc::new(Mutex::new(tasks)) }
    }

    /// Makes a payment, and returns its `Applied` receipt. Concurrent calls are sent together.
    pub async fn pay(&self, payment: Payment) -> Result<Receipt, PayError> {
        let Payment { to, asset, amount, memo, fee, id, timeout } = payment;
        let mut request = Request::from(payment_action(self.shared.issuer.account, asset, to, amount, &memo));
        request.fee = fee;
        request.id = id;
        request.timeout = timeout;
        request.keyless = Some(to).filter(|to| !to.is_public_key());
        self.execute(request).await
    }

    /// Like [`Self::pay`], for any actions.
    pub async fn execute(&self, request: Request) -> Result<Receipt, PayError> {
        if request.id.is_some() && !self.shared.policy.is_id_safe {
            self.shared.warnings.id_without_store.call_once(|| {
                tracing::warn!("this wallet has no store, so an ID that is repeated after a restart is paid again");
            });
        }

        let id = request.id.clone().map_or_else(random_id, Ok)?;
        self.call(&id, request.timeout, CallKind::Execute(request)).await
    }

    /// Waits for the outcome of an earlier request.
    pub async fn wait(&self, id: &str, timeout: Option<Duration>) -> Result<Receipt, PayError> {
        self.call(id, timeout, CallKind::Wait).await
    }

    /// Tries to stop a payment, and returns its final status, which is `Applied` if it was too late. An unused ID can
    /// never be paid afterward.
    pub async fn cancel(&self, id: &str, timeout: Option<Duration>) -> Result<PaymentStatus, PayError> {
        match self.call(id, timeout, CallKind::Cancel).await {
            Ok(_) | Err(PayError::NotApplied { .. }) => {
                self.status(id).await?.ok_or_else(|| PayError::unknown(id, waiters::NOT_STORED))
            }
            Err(error) => Err(error),
        }
    }

    /// Returns what the store knows about an ID, without contacting a node.
    pub async fn status(&self, id: &str) -> Result<Option<PaymentStatus>, PayError> {
        let mut status = self.shared.store.status(self.shared.issuer.account, id).await?;
        if let Some(PaymentStatus { state: PaymentState::Open(blocker), .. }) = &mut status {
            *blocker = self.shared.waiters.blocker();
        }
        Ok(status)
    }

    /// The wallet's connection.
    pub fn client(&self) -> &Client {
        &self.shared.chain.client
    }

    /// Stops the delivery and releases the journal. Calls that wait fail with `OutcomeUnknown`. Open payments stay in the
    /// store for other wallets.
    pub async fn close(&self) {
        self.tasks.lock().await.shutdown().await;
        self.shared.waiters.clear();
        self.shared.store.close_journal().await;
    }

    async fn call(&self, id: &str, timeout: Option<Duration>, kind: CallKind) -> Result<Receipt, PayError> {
        self.shared.store.check_id(id)?;

        let (reply, outcome) = oneshot::channel();
        // A closed wallet drops the reply.
        let _ = self.calls.send(Call { id: id.to_owned(), kind, reply, made: Instant::now() });

        match tokio::time::timeout(timeout.unwrap_or(Duration::MAX), outcome).await {
            Ok(outcome) => outcome.unwrap_or_else(|_| Err(PayError::unknown(id, "the wallet is closed"))),
            Err(_) => Err(self.timeout_error(id)),
        }
    }

    fn timeout_error(&self, id: &str) -> PayError {
        match self.shared.waiters.blocker() {
            Some(blocker) => PayError::unknown(id, format_args!("the timeout expired after {blocker}")),
            None => PayError::unknown(id, "the timeout expired"),
        }
    }
}

impl fmt::Debug for Wallet {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("Wallet").field(&self.shared.issuer.account).finish()
    }
}

fn random_id() -> Result<String, PayError> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|error| PayError::NotApplied {
        reason: Reason::NotSigned.name().to_owned(),
        detail: error.to_string(),
    })?;
    Ok(hex::encode(bytes))
}
