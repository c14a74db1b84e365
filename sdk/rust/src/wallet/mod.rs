//! Payments that are applied exactly once. `docs/sdks.md` describes the behavior, which all SDKs share.
//!
//! One task owns the nonces, the journal and the open payments. Callers only wait for it, so dropping a call never
//! leaves a nonce half used.

mod journal;
mod step;
mod worker;

use std::time::Duration;

use bizra_transaction::{Address, AssetId};
use tokio::sync::{mpsc, oneshot};

pub use journal::{FileJournal, Journal, JournalEntry};

use crate::client::{Client, Receipt};
use crate::error::ClientError;
use crate::signer::Signer;
use worker::{Request, Worker};

/// A transfer to make.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Payment {
    /// The recipient.
    pub to: Address,
    /// The coin or an issued asset.
    pub asset: AssetId,
    /// In base units.
    pub amount: u64,
    /// At most 512 bytes, visible to everyone.
    pub memo: Vec<u8>,
    /// In base units of the coin. Defaults to the chain's minimum.
    pub fee: Option<u64>,
    /// The application's name for the payment. A wallet never pays twice for one ID.
    pub id: Option<String>,
    /// How long to wait for the outcome. Defaults to no limit.
    pub timeout: Option<Duration>,
}

impl Payment {
    /// A payment of the coin, without a memo or an ID.
    pub fn new(to: Address, amount: u64) -> Self {
        Self { to, asset: AssetId::COIN, amount, memo: Vec::new(), fee: None, id: None, timeout: None }
    }
}

/// Why a payment did not return an `Applied` receipt.
#[derive(Clone, Debug, thiserror::Error)]
pub enum PayError {
    /// The payment was not applied and never will be. Unless nothing was signed, this rests on one node's word.
    #[error("the payment was not applied: {reason}: {detail}")]
    NotApplied {
        /// A stable name, such as `InsufficientBalance`.
        reason: String,
        /// A description for people.
        detail: String,
    },
    /// The payment may have been applied, or may still be.
    #[error("the outcome of the payment is unknown: {cause}; pay again with the ID {id:?}, and never with a new one")]
    OutcomeUnknown {
        /// The payment's ID.
        id: String,
        /// What happened.
        cause: String,
    },
    /// The ID belongs to a payment with another recipient, asset, amount or memo.
    #[error("the ID {0:?} belongs to a different payment; use a new ID")]
    IdInUse(String),
    /// The wallet could not read its journal.
    #[error("cannot use the journal: {0}")]
    Journal(String),
    /// The wallet could not read its account, and signed nothing.
    #[error(transparent)]
    Client(#[from] ClientError),
}

impl PayError {
    fn not_applied(reason: &str, detail: impl std::fmt::Display) -> Self {
        Self::NotApplied { reason: reason.to_owned(), detail: detail.to_string() }
    }

    fn unknown(id: &str, cause: impl std::fmt::Display) -> Self {
        Self::OutcomeUnknown { id: id.to_owned(), cause: cause.to_string() }
    }
}

/// The settings of a [`Wallet`].
#[derive(Default)]
pub struct WalletOptions {
    /// Stores each signed transaction before it is sent, so that IDs survive a crash.
    pub journal: Option<Box<dyn Journal>>,
    /// Signs a payment with a new nonce if the node states that another transaction used its nonce. Set this only for a
    /// node that you operate, because a lying node could then make you pay twice.
    pub trust_node: bool,
    /// The account that pays, if it has changed its keys. Defaults to the signer's address.
    pub account: Option<Address>,
    /// Further keys that sign every payment, for an account with a threshold above 1.
    pub co_signers: Vec<Signer>,
}

/// Makes the payments of one account. Use one wallet for each account; clones share it.
#[derive(Clone, Debug)]
pub struct Wallet {
    requests: mpsc::UnboundedSender<Request>,
}

impl Wallet {
    /// Reads the journal and the account. Unfinished payments of the journal are sent with the next payment.
    pub async fn open(client: Client, signer: Signer, options: WalletOptions) -> Result<Self, PayError> {
        let (requests, received) = mpsc::unbounded_channel();
        tokio::spawn(Worker::open(client, signer, options).await?.run(received));
        Ok(Self { requests })
    }

    /// Makes a payment, and returns its `Applied` receipt. Concurrent calls are sent together.
    pub async fn pay(&self, payment: Payment) -> Result<Receipt, PayError> {
        let id = payment.id.clone().map_or_else(random_id, Ok)?;
        let (timeout, (reply, outcome)) = (payment.timeout.unwrap_or(Duration::MAX), oneshot::channel());
        // If the worker has stopped, the reply is dropped.
        let _ = self.requests.send(Request { id: id.clone(), payment, reply });
        match tokio::time::timeout(timeout, outcome).await {
            Ok(Ok(outcome)) => outcome,
            Ok(Err(_)) => Err(PayError::unknown(&id, "the wallet stopped after a journal error; open it again")),
            Err(_) => Err(PayError::unknown(&id, "the timeout expired")),
        }
    }
}

fn random_id() -> Result<String, PayError> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|error| PayError::not_applied("NotSigned", error))?;
    Ok(hex::encode(bytes))
}
