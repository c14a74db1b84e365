//! The ledger's signed transaction: its encoding, identifiers and operations. Signers (clients, and the operator on
//! behalf of a validator's owner) and the nodes that execute transactions share this code.

mod address;
mod authorization;
mod ballot;
mod codec;
mod identifier;
mod operation;
mod unsigned;

pub use address::AddressError;
pub use authorization::NodeAuthorization;
pub use ballot::Ballot;
pub use codec::{
    Action, AnyAction, AnyTransaction, Debit, DecodeError, MEMO_MAX_BYTES, TRANSACTION_MAX_BYTES,
    TRANSACTION_MIN_BYTES, Terms, Transaction, Transfer,
};
pub use identifier::{Address, ChainId, OPAQUE_CHAIN, TraceId, TransactionId};
pub use operation::{Equivocation, KeyProof, Operation, Verify, verify};
pub use unsigned::{UnsignedTransaction, WrongSignature};
