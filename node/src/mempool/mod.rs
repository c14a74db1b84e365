//! Signed transactions on their way to an order: their stateless validity, and their admission. The encoding is in
//! `bizra-transaction`.
//!
//! What enters: encoded transactions of clients ([`TransactionPool`]), payloads of other validators
//! ([`PayloadVerifier`]), and the outcome of each finalised block ([`TransactionPool::on_finalized`]). What leaves:
//! [`PackedBatch`]es for consensus, or [`Outgoing`] transactions for validators if the node is none, and receipts for whoever
//! waits. Owns no storage; reads the ledger through `LedgerReader`.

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
