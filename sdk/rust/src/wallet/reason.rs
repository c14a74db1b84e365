//! The reasons that the wallet itself gives for a payment. Callers and stores get their names.

use bizra_ledger::RejectionReason;

/// Why a payment is not applied, or not yet.
#[derive(Clone, Copy, Debug)]
pub(super) enum Reason {
    /// The wallet has found a cause for which a node rejects a transaction.
    Rejected(RejectionReason),
    /// The caller canceled the ID.
    Canceled,
    /// The sender does not exist, or cannot pay a fee. This is never an outcome.
    CannotSend,
    /// No key belongs to the recipient's address.
    InvalidRecipient,
    /// The transaction could not be built or signed.
    NotSigned,
    /// The transaction is admitted, but not known to be final.
    Pending,
    /// A call to a node, the store or a signer failed.
    RequestFailed,
}

impl Reason {
    /// The stable name, which all SDKs share.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Rejected(reason) => reason.name(),
            Self::Canceled => "Canceled",
            Self::CannotSend => "CannotSend",
            Self::InvalidRecipient => "InvalidRecipient",
            Self::NotSigned => "NotSigned",
            Self::Pending => "Pending",
            Self::RequestFailed => "RequestFailed",
        }
    }
}
