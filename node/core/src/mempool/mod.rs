//! The mempool validates and admits signed transactions and tracks them until they are finalized. Their encoding is
//! defined in `bizra-transaction`.
//!
//! The inputs are encoded client transactions ([`TransactionPool`]), payloads of other validators ([`PayloadVerifier`])
//! and the outcome of each finalized block ([`TransactionPool::on_finalized`]). The outputs are [`PackedBatch`]es for
//! consensus, or [`Outgoing`] transactions for validators if this node is not one, and receipts for waiting clients.
//! This module owns no storage and reads the ledger through `LedgerReader`.
//!
//! A transaction passes `intake` (fair rounds and backpressure), `admission` (checks), `sequencer` (nonce order),
//! `pending` (tracking, with the fair `queue` in front of consensus) and `outflow` (the owner's allowance). `settlement`
//! drops it if no receipt arrives.
//!
//! An admitted transaction is *pending* until it has a receipt or is dropped. Some transactions wait on the way:
//!
//! - A *held* transaction arrived before the one with the preceding nonce, and waits in `sequencer`.
//! - A *queued* transaction is pending, and waits in `queue` until consensus has room for it and `outflow` allows it.
//! - A *parked* transaction is pending, but a block skipped it because its nonce was not next yet.
//! - A *doubted* transaction is pending, but may never get a receipt. `settlement` compares it with the ledger.

mod admission;
mod backlog;
mod batcher;
mod events;
mod intake;
mod key_cache;
mod metrics;
mod outcome;
mod outflow;
mod pending;
mod pool;
mod queue;
mod rejection;
mod relaying;
mod replies;
mod senders;
mod sequencer;
mod settlement;
mod signatures;
mod tracking;
mod verify;

pub use admission::{Admission, VoteDomains};
pub use batcher::PackedBatch;
pub use events::{Naming, Overflowed, StreamEvent, StreamEvents};
pub use key_cache::{KeyCache, KeyPreloader};
pub use metrics::TransactionMetrics;
pub use outflow::OwnExecution;
pub use pending::FinalityWaiter;
pub use pool::{PoolClosed, PoolSetup, REQUEST_TRANSACTIONS_MAX, StreamSubmitter, TransactionPool};
pub use rejection::Rejection;
pub use relaying::{Answer, Outgoing, Relayed, Role};
pub(crate) use tracking::{Outcome, Tracker};
pub use verify::{PayloadError, PayloadVerifier};
