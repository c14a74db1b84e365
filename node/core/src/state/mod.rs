//! The ledger state: accounts, receipts and totals. It changes only by executing finalized blocks in height order.
//!
//! This module owns the column families `Accounts`, `State`, `History`, `Transactions` and `Ledger`. Its input is
//! finalized blocks with their batch bodies, passed to [`Ledger::execute`] on the executor thread. The resulting writes
//! are readable at once, and reach the disk when the [`Sealer`] computes the next checkpoint. Its output is one
//! [`BlockOutcome`] per block, and reads through [`LedgerReader`].

mod accounts;
mod activity;
mod checkpoint;
mod conservation;
mod genesis;
mod history;
mod ledger;
mod legacy;
mod metrics;
mod outcomes;
mod proof;
mod pruning;
mod reader;
mod rebuild;
mod record;
mod restart;
mod sealing;
mod snapshot;
mod state_entries;
#[cfg(test)]
mod state_tests;
mod tags;
mod unsealed;

pub use activity::ActiveBlocks;
pub use bizra_ledger::{
    Account, BlockOutcome, BlockSummary, Effect, Failure, InclusionProof, Moment, OwnerState, ProofError, Receipt,
    Skip, Skipped, checkpoint_of, merkle,
};
pub use conservation::{Conservation, ConservationError, verify_conservation};
pub use ledger::{Ledger, LedgerError};
pub use metrics::LedgerMetrics;
pub use outcomes::{AttestedBlock, OutcomeTree, RecentOutcomes};
pub use pruning::{forget_history, forget_receipts, prune_ledger};
pub use reader::{AtHeight, LedgerReader, Totals};
pub use rebuild::{Difference, Since, compare_ledgers, rebuild, rebuildable};
pub use record::TransactionRecord;
pub use restart::{LedgerRestart, RestartError};
pub use sealing::{BlockChanges, CommitmentError, Sealer, verify_commitment};
pub use snapshot::{Section, SnapshotItem, cutoffs_since, put_items, read_snapshot, recent_block, seal_snapshot};
pub use tags::{AppendedTag, TagPage};
