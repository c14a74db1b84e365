//! The ledger's logic, without a database: the payload layout, block execution ([`execute`]), receipts, the resulting
//! [`events`], and the commitments that a light client verifies.
//!
//! The crate does no I/O. It accesses storage through [`State`] and verifies signatures through [`BlockEnvironment`]. The
//! node executes blocks on `RocksDB`, and the simulator on a disk model.
//!
//! Codes such as E3 in the comments refer to the rules in `docs/protocol.md` in the repository.

mod account_keys;
mod account_limit;
mod accounts;
mod allowance;
mod asset;
mod atomic;
mod block;
mod commitment;
mod effect;
pub mod events;
mod execution;
mod failure;
mod fee;
mod legacy;
pub mod merkle;
mod payload;
mod proof;
mod receipt;
mod rejection;
pub mod retry;
mod stored;
mod summary;
mod tags;
#[cfg(feature = "testing")]
pub mod testing;
mod validator;
mod xof;

pub use account_keys::{decode_keys, is_authorized};
pub use account_limit::{ACCOUNTS_MAX, decode_count};
pub use accounts::{Account, BlockAccounts, Slot, Touched};
pub use allowance::{ALLOWANCE_MAX, Allowances, Clearance, OriginGuard, is_predictable};
pub use asset::{Asset, Holding};
pub use block::{BlockEnvironment, BlockOutcome, Executed, Ordered, Origin, Skipped, State, Sums, execute};
pub use commitment::{LATTICE_BYTES, LtHash};
pub use effect::{Effect, Moment, of_set};
pub use execution::{ExecutionContext, Skip, Step, StepAction, Verdict, apply};
pub use failure::Failure;
pub use fee::fee_due;
pub use legacy::transactions::RECEIPT_BLOCKS;
pub use payload::{Entry, LayoutError, PAYLOAD_TRANSACTIONS_MAX, Payload, PayloadBuilder};
pub use proof::{InclusionProof, ProofError};
pub use receipt::Receipt;
pub use rejection::RejectionReason;
pub use stored::{Fields, StorageError};
pub use summary::{BlockSummary, checkpoint_of, covered, decode_checkpoint, encode_checkpoint};
pub use tags::TagList;
pub use validator::{
    Ballots, CutoffOutcome, Domain, EarlyCutoffs, Entries, EntryKey, LeaderRecord, Member, OperationContext,
    OperationError, OwnerState, Probation, ProofChecks, RECENT_BLOCKS, Registry, Report, SETS_MAX, SideEffects, Stake,
    StakeTotals, Standing, Unbonding, Validator, ValidatorSetRecord, ValidatorStatus, decode_capacity, decode_policy,
    decode_turns, is_reported,
};
