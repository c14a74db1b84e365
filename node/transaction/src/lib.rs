//! The ledger's signed transaction: its encoding, identifiers and operations. Signers (clients, and the operator on
//! behalf of a validator's owner) and the nodes that execute transactions share this code.
//!
//! Codes such as E3 in the comments refer to the rules in `docs/protocol.md` in the repository.

mod action;
mod address;
mod amount;
mod asset;
mod authorization;
mod ballot;
mod codec;
mod fee;
mod format2;
mod identifier;
mod instruction;
mod invalid;
mod keys;
mod operation;
mod signing_rules;
mod tag;
mod unsigned;

pub use action::{Action, AnyAction, Debit};
pub use address::AddressError;
pub use amount::{Amount, AmountError, format_decimal, parse_decimal};
pub use asset::{AssetCode, AssetDefinition, AssetId, DECIMALS_MAX, Powers, Roles, SUPPLY_MAX};
pub use authorization::NodeAuthorization;
pub use ballot::Ballot;
pub use codec::{
    AnyTransaction, DecodeError, MEMO_MAX_BYTES, TRANSACTION_MAX_BYTES, TRANSACTION_MIN_BYTES, Terms, Transaction,
    Transfer,
};
pub use fee::{EXEMPTION_ALLOWANCE_MIN, FeeClass, OwnerStatus, allowance_covers_exemption};
pub use format2::{ACTIONS_MAX, Envelope, FORMAT_2_MAX_BYTES, PARTIES_MAX, SIGNERS_MAX, weight};
pub use identifier::{Address, ChainId, OPAQUE_CHAIN, TraceId, TransactionId};
pub use instruction::{Instruction, PartyAction};
pub use invalid::InvalidTransaction;
pub use keys::{KEYS_MAX, KeyList};
pub use operation::{Equivocation, KeyProof, Operation, Verify, verify};
pub use signing_rules::{RECORD_UNITS, SigningRules};
pub use tag::{Tag, TagHead, TagLink};
pub use unsigned::{UnsignedTransaction, WrongSignature};
