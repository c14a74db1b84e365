//! The mempool validates and admits signed transactions and tracks them until they are finalized. Their encoding is
//! defined in `bizra-transaction`.
//!
//! The inputs are encoded client transactions ([`TransactionPool`]), payloads of other validators ([`PayloadVerifier`])
//! and the outcome of each finalized block ([`TransactionPool::on_finalized`]). The outputs are [`PackedBatch`]es for
//! consensus, or [`Outgoing`] transactions for validators if this node is not one, and receipts for waiting clients.
//! This module owns no storage and reads the ledger through `LedgerReader`.

mod admission;
mod answers;
mod backlog;
mod batcher;
mod events;
mod metrics;
mod pending;
mod pool;
mod relaying;
mod senders;
mod sequencer;
mod signatures;
mod verify;

pub use admission::{Admission, Rejection, VoteDomains};
pub use batcher::PackedBatch;
pub use events::{Naming, Overflowed, StreamEvent, StreamEvents};
pub use metrics::TransactionMetrics;
pub use pending::FinalityWaiter;
pub use pool::{Outlets, PoolClosed, REQUEST_TRANSACTIONS_MAX, StreamSubmitter, TransactionPool};
pub use relaying::{Answer, Outgoing, Role};
pub use verify::{PayloadError, PayloadVerifier};
