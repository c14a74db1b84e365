//! What a wallet reports about a payment.

use std::fmt;

use bizra_transaction::{Address, AnyAction, AnyTransaction, TransactionId};

use super::reason::Reason;
use super::record::Record;
use super::store::StoreError;
use crate::client::Receipt;
use crate::error::ClientError;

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
    #[error(
        "the outcome of the payment is unknown: {cause}; repeat the request with the ID {id:?}, and never with a new one"
    )]
    OutcomeUnknown {
        /// The payment's ID.
        id: String,
        /// What happened.
        cause: String,
    },
    /// The ID belongs to a payment with other actions or another memo.
    #[error("the ID {0:?} belongs to a different payment; use a new ID")]
    IdInUse(String),
    /// The wallet could not use its journal or store.
    #[error("cannot use the journal or store: {0}")]
    Journal(String),
    /// The wallet could not read its account, and signed nothing. Repeat the call with the same ID.
    #[error(transparent)]
    Client(#[from] ClientError),
}

impl PayError {
    pub(super) fn unknown(id: &str, cause: impl fmt::Display) -> Self {
        Self::OutcomeUnknown { id: id.to_owned(), cause: cause.to_string() }
    }

    /// True if this is the `OutcomeUnknown` for a new ID whose sender does not exist, or cannot pay a fee.
    pub fn cannot_send(&self) -> bool {
        matches!(self, Self::OutcomeUnknown { cause, .. } if cause.starts_with(Reason::CannotSend.name()))
    }

    /// True if this is the `OutcomeUnknown` with which a wallet refuses a new ID because of [`UnknownNonces`].
    pub fn is_unknown_nonces(&self) -> bool {
        matches!(self, Self::OutcomeUnknown { cause, .. } if cause.starts_with(UnknownNonces::NAME))
    }
}

/// Nonces that the sender has used, of which the store lacks at least the first.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct UnknownNonces {
    /// The store's [name](super::Store::name).
    pub store: String,
    /// The lowest nonce that the store does not know.
    pub first: u64,
    /// The sender's latest nonce.
    pub last: u64,
    /// True if wallets refuse new IDs until [`Wallet::accept_nonces`](super::Wallet::accept_nonces) is called.
    pub is_exclusive: bool,
}

impl UnknownNonces {
    const NAME: &str = "UnknownNonces";
}

impl fmt::Display for UnknownNonces {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { ref store, first, last, is_exclusive } = *self;
        let finding = if first == last {
            format!("nonce {first}, which the store does not know")
        } else {
            format!("nonces {first} to {last}, and the store does not know all of them")
        };
        let remedy = if is_exclusive {
            let command = format!("bizra tx accept-nonces --through {last}");
            format!("Compare the account's statement with your IDs, then run `{command}` for the store {store}")
        } else {
            "A forgotten ID is paid again; set `exclusive` to refuse new IDs in this case".to_owned()
        };

        let cause = "It may have lost payments, or another program uses the key";
        write!(formatter, "{}: the sender has used {finding}. {cause}. {remedy}", Self::NAME)
    }
}

impl std::error::Error for UnknownNonces {}

impl From<StoreError> for PayError {
    fn from(error: StoreError) -> Self {
        Self::Journal(error.to_string())
    }
}

/// What the store knows about an ID.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PaymentStatus {
    /// The outcome, or why there is none.
    pub state: PaymentState,
    /// The sender's nonce, unless nothing was signed.
    pub nonce: Option<u64>,
    /// The transactions that were signed with that nonce, oldest first.
    pub transactions: Vec<TransactionId>,
}

/// A request and its status, as they were read from a store.
#[derive(Clone, Debug)]
pub struct StoredPayment(pub(super) Record);

impl StoredPayment {
    /// The caller's ID.
    pub fn id(&self) -> &str {
        &self.0.id
    }

    /// The account to which the ID belongs. It differs from the sender if the payment has a sponsor.
    pub fn account(&self) -> Address {
        self.0.account
    }

    /// The sender's nonce, unless nothing was signed.
    pub fn nonce(&self) -> Option<u64> {
        self.0.nonce
    }

    /// The first transaction, which states the request. An ID that was canceled before its use has none.
    pub fn request(&self) -> Option<AnyTransaction<'_>> {
        self.0.requested()
    }

    /// True if a cancellation is stored. Only the status shows whether it came in time.
    pub fn is_canceled(&self) -> bool {
        self.0.cancel_reason().is_some()
    }

    /// The outcome, the nonce and the transactions.
    pub fn status(&self) -> PaymentStatus {
        self.0.status()
    }

    /// False if this action, including its memo, would get [`PayError::IdInUse`] under the same ID.
    pub fn matches(&self, action: AnyAction<'_>) -> bool {
        self.0.matches(action, None)
    }
}

/// The state of a payment. `Applied` and `NotApplied` never change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PaymentState {
    /// It is being delivered. The value is what held it up in this wallet's last attempt.
    Open(Option<Blocker>),
    /// It was applied.
    Applied(Receipt),
    /// It was not applied and never will be.
    NotApplied {
        /// A stable name, such as `InsufficientBalance` or `Canceled`.
        reason: String,
        /// A description for people.
        detail: String,
        /// The receipt, if the ledger executed the payment and it failed.
        receipt: Option<Receipt>,
    },
    /// Its nonce is used, and no node has told by which transaction. Waiting for the ID asks again.
    Unknown,
}

/// What holds up a sender's open payments.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Blocker {
    /// The nonce that must be used first, if the cause is a transaction.
    pub nonce: Option<u64>,
    /// The ID that has this nonce, if the store has one.
    pub id: Option<String>,
    /// The node's last rejection, `Pending` for an admitted transaction, or `RequestFailed`.
    pub reason: String,
    /// A description for people.
    pub detail: String,
}

impl fmt::Display for Blocker {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}: {}", self.reason, self.detail)?;
        match (self.nonce, &self.id) {
            (Some(nonce), Some(id)) => write!(formatter, " (nonce {nonce}, ID {id:?})"),
            (Some(nonce), None) => write!(formatter, " (nonce {nonce})"),
            (None, _) => Ok(()),
        }
    }
}
