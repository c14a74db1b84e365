//! The ledger without its database: the layout of payloads, what a finalised block does ([`execute`]), receipts, the events that follow
//! from them ([`events`]), and the commitments by which a light client checks all that.
//!
//! Pure: what is stored is read and written through [`State`], signatures are checked through [`Surroundings`]. The node executes
//! blocks over `RocksDB`, the simulator over a model of a disk.

mod accounts;
mod block;
mod commitment;
mod effect;
pub mod events;
mod execution;
mod failure;
pub mod merkle;
mod payload;
mod receipt;
mod stored;
mod summary;
mod validator;
mod xof;

pub use accounts::{Account, BlockAccounts, Slot, Touched};
pub use block::{BlockOutcome, Executed, Ordered, Skipped, State, Sums, Surroundings, execute};
pub use commitment::{LATTICE_BYTES, LtHash};
pub use effect::{Effect, Moment, of_set};
pub use execution::{Ground, RECEIPT_BLOCKS, Skip, Step, StepAction, Verdict, apply};
pub use failure::Failure;
pub use payload::{Entry, LayoutError, PAYLOAD_TRANSACTIONS_MAX, Payload, PayloadBuilder};
pub use receipt::Receipt;
pub use stored::{Fields, StorageError};
pub use summary::{BlockSummary, checkpoint_of, covered, decode_checkpoint, encode_checkpoint};
pub use validator::{
    Conduct, Domain, Entries, EntryKey, Member, Money, Notes, OperationError, RECENT_BLOCKS, Registry, Report, Stake,
    Turn, Unbonding, Validator, ValidatorSetRecord, ValidatorStatus, decode_turns, is_reported,
};
