//! The validator registry: which validators vote in each epoch, with how much stake, and under which parameters.
//!
//! These are pure rules over the ledger's state entries. The ledger calls them while it executes blocks, and stores
//! their changes. The inputs are owners' [`Operation`](bizra_transaction::Operation)s, the proposers and equivocation
//! reports of blocks, and each epoch's cut-off. The outputs are [`ValidatorSetRecord`]s.
//!
//! An *owner* is the account that registers a validator. A *member* is a validator in the set of an epoch. A *turn* is
//! a view that a member leads.

#[cfg(test)]
mod admission_tests;
mod budgets;
mod cut_off;
mod early;
#[cfg(test)]
mod early_tests;
mod entry;
mod legacy;
mod next_set;
mod owner;
mod proof_checks;
mod record;
mod registry;
mod reports;
mod reputation;
mod restart;
mod stake;
mod standing;
mod versions;
mod voting;

pub use cut_off::CutoffOutcome;
pub use early::{EarlyCutoffs, SETS_MAX};
pub use entry::{Domain, Entries, EntryKey};
pub use owner::OwnerState;
pub use proof_checks::ProofChecks;
pub use record::{Member, Stake, Unbonding, Validator, ValidatorSetRecord, ValidatorStatus};
pub use registry::{OperationContext, OperationError, RECENT_BLOCKS, Registry, SideEffects, StakeTotals};
pub use reports::Report;
pub use reports::is_reported;
pub use reputation::LeaderRecord;
pub use reputation::decode_turns;
pub use standing::{Probation, Standing};
pub use voting::{Ballots, decode_capacity, decode_policy};
