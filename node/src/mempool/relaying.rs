//! What passes between the admission of a node that orders nothing and whoever hands its transactions to validators.

use bizra_transaction::{Address, TraceId, TransactionId};
use bytes::Bytes;

use super::admission::Rejection;

/// What a node does with the transactions of clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It is a validator and orders them.
    Orders,
    /// It checks them and hands them to validators.
    Relays,
    /// It is not where the chain is, and could not judge them.
    Refuses,
}

/// A transaction that has passed this node's checks and needs a validator to admit it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outgoing {
    /// Its id.
    pub id: TransactionId,
    /// Whose it is.
    pub sender: Address,
    /// Its nonce.
    pub nonce: u64,
    /// Under which trace it was submitted.
    pub trace: TraceId,
    /// Encoded and signed.
    pub bytes: Bytes,
}

/// What validators say of a transaction, in the end.
pub type Answer = (TransactionId, Result<(), Rejection>);
