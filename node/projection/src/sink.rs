//! The [`Sink`] trait that every store implements, and the types that stores share.

use std::future::Future;
use std::time::Duration;

use bizra_ledger::events::{Event, EventData, WholeBlock};
use bizra_simplex::types::Digest;

/// The last block that a store holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// Its height; 0 for the genesis.
    pub height: u64,
    /// Its digest; unknown for the genesis.
    pub hash: Option<Digest>,
}

impl Position {
    /// Before the first block.
    pub const GENESIS: Self = Self { height: 0, hash: None };
}

/// Why a store operation failed.
#[derive(Debug, thiserror::Error)]
pub enum SinkError {
    /// A transient failure, such as a broken connection or a server restart. A retry may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// Another projection wrote to the store or replaced its tables.
    #[error("another projection is writing to the same store; resuming from its position")]
    Overtaken,
    /// A permanent failure that requires manual action.
    #[error("{0}")]
    Refused(String),
}

impl From<crate::tls::TlsError> for SinkError {
    fn from(error: crate::tls::TlsError) -> Self {
        Self::Refused(error.to_string())
    }
}

impl SinkError {
    /// Adds a cause to the message.
    pub(crate) fn because(self, cause: Option<String>) -> Self {
        match (self, cause) {
            (Self::Unavailable(what), Some(cause)) => Self::Unavailable(format!("{what}: {cause}")),
            (Self::Refused(what), Some(cause)) => Self::Refused(format!("{what}: {cause}")),
            (error, _) => error,
        }
    }
}

/// Derives the events of a block. A block that is inconsistent with its record is a permanent failure for every store.
pub(crate) fn events(whole: &WholeBlock) -> Result<Vec<Event>, SinkError> {
    whole.events().map_err(|error| {
        let height = whole.block.height;
        let remedy = "if the nodes are newer than bizra-projection, upgrade it";
        SinkError::Refused(format!("block {height} is inconsistent with its event record: {error:?}; {remedy}"))
    })
}

/// The total size of a block's batch payloads.
pub(crate) fn payload_bytes(whole: &WholeBlock) -> usize {
    whole.batches.iter().map(|batch| batch.payload.len()).sum()
}

/// Runs an operation on a store, and abandons it if it takes too long. Abandoning a write is as safe as a crash.
pub(crate) async fn within<T>(
    timeout: Duration,
    operation: impl Future<Output = Result<T, SinkError>>,
) -> Result<T, SinkError> {
    let silent = |_| Err(SinkError::Unavailable(format!("the store did not respond within {} s", timeout.as_secs())));
    tokio::time::timeout(timeout, operation).await.unwrap_or_else(silent)
}

/// Summary data of a block. A chain's heights and times stay below 2^63.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockStats {
    /// Its height.
    pub height: i64,
    /// Its digest.
    pub hash: Digest,
    /// Digest of its parent.
    pub parent: Digest,
    /// Block time, in milliseconds since the Unix epoch.
    pub time_milliseconds: i64,
    /// The epoch that it belongs to.
    pub epoch: i64,
    /// The proposer's index in the epoch's validator set.
    pub proposer: i32,
    /// The view of the epoch in which it was proposed.
    pub view: i64,
    /// Number of views skipped before it. Earlier versions of the node did not record it.
    pub skipped_views: Option<i64>,
    /// Highest protocol version that the proposer supported.
    pub signalled_version: i64,
    /// Transactions that it executed, failed ones included.
    pub transactions: i32,
    /// Number of failed transactions.
    pub failed: i32,
    /// Number of transactions that were ordered but skipped, such as duplicates.
    pub skipped: i32,
    /// Number of batches.
    pub batches: i32,
    /// Total size of the batch payloads, in bytes.
    pub bytes: i64,
}

impl BlockStats {
    /// Summarizes a block and its events.
    pub(crate) fn of(whole: &WholeBlock, events: &[Event]) -> Self {
        // `BlockFinalized`, which has the counts, is always the last event.
        let (transactions, failed, skipped) = match events.last().map(|event| &event.data) {
            Some(EventData::BlockFinalized { transactions, failed, skipped, .. }) => (*transactions, *failed, *skipped),
            _ => (0, 0, 0),
        };
        let block = &whole.block;
        Self {
            height: block.height.0.cast_signed(),
            hash: whole.hash,
            parent: block.parent,
            time_milliseconds: block.time_milliseconds.cast_signed(),
            epoch: block.epoch.0.cast_signed(),
            proposer: block.proposer.0.into(),
            view: block.view.0.cast_signed(),
            skipped_views: whole.record.skipped_views.map(u64::cast_signed),
            signalled_version: block.signals.0.into(),
            transactions: transactions.cast_signed(),
            failed: failed.cast_signed(),
            skipped: skipped.cast_signed(),
            batches: (whole.batches.len() as u32).cast_signed(),
            bytes: (payload_bytes(whole) as u64).cast_signed(),
        }
    }
}

/// The last block of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tip {
    /// Its height.
    pub height: u64,
    /// Its digest.
    pub hash: Digest,
    /// Block time, in milliseconds since the Unix epoch.
    pub time_milliseconds: u64,
    /// The node's last finalized height when it sent the block.
    pub finalized_height: u64,
}

impl From<&WholeBlock> for Tip {
    fn from(whole: &WholeBlock) -> Self {
        Self {
            height: whole.block.height.0,
            hash: whole.hash,
            time_milliseconds: whole.block.time_milliseconds,
            finalized_height: whole.finalized_height,
        }
    }
}

impl From<Tip> for Position {
    fn from(tip: Tip) -> Self {
        Self { height: tip.height, hash: Some(tip.hash) }
    }
}

/// An account's balance and nonce, as computed by a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sample {
    /// The account.
    pub address: [u8; 32],
    /// Base units.
    pub balance: u64,
    /// Transactions of the account that were included.
    pub nonce: u64,
}

/// An open store.
pub trait Sink: Send + 'static {
    /// The store's representation of a run of blocks.
    type Rows: Send + 'static;

    /// The last block that it holds.
    fn position(&self) -> Position;

    /// Converts consecutive blocks of this chain to rows. Runs while the previous rows are being written.
    fn rows(chain_id: &str, blocks: &[WholeBlock]) -> Result<Self::Rows, SinkError>;

    /// Atomically writes the rows of the blocks after the current position, together with the new position. Returns the
    /// number of rows written.
    fn write(&mut self, rows: Self::Rows, last: Tip) -> impl Future<Output = Result<u64, SinkError>> + Send;

    /// The last error that the client library has retried on its own, which may explain a failed write.
    fn retried_error(&self) -> Option<String> {
        None
    }

    /// Performs periodic maintenance, such as dropping old data.
    fn maintain(&mut self) -> impl Future<Output = Result<(), SinkError>> + Send {
        async { Ok(()) }
    }

    /// Returns some accounts as of the current position, for comparison with a node. Empty if the store has no
    /// balances.
    fn sample(&mut self) -> impl Future<Output = Result<Vec<Sample>, SinkError>> + Send {
        async { Ok(Vec::new()) }
    }
}
