//! What a store must be able to do.

use std::future::Future;
use std::path::Path;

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

/// Why a store did not do what it was asked.
#[derive(Debug, thiserror::Error)]
pub enum SinkError {
    /// It may do it later: connections break, servers restart.
    #[error("{0}")]
    Unavailable(String),
    /// Another projection wrote into the store, or took its place.
    #[error("another projection is writing to the same store; resuming from its position")]
    Overtaken,
    /// It will not do it until a person changes something.
    #[error("{0}")]
    Refused(String),
}

/// The events of a block. One that contradicts its record no store will ever take.
pub(crate) fn events(whole: &WholeBlock) -> Result<Vec<Event>, SinkError> {
    let refused = |error| {
        SinkError::Refused(format!("block {} is inconsistent with its event record: {error:?}", whole.block.height))
    };
    whole.events().map_err(refused)
}

/// The file with a store's authorities, if it is there. To be asked for each connection: on Kubernetes it may come after the first.
pub(crate) fn authorities(file: Option<&Path>) -> Option<&Path> {
    file.filter(|file| file.exists())
}

/// What there is to say of a block as such. Heights and times of a chain stay below 2^63.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockFacts {
    /// Its height.
    pub height: i64,
    /// Its digest.
    pub hash: Digest,
    /// That of the block before.
    pub parent: Digest,
    /// Its time, milliseconds since 1970.
    pub time_milliseconds: i64,
    /// The epoch that it belongs to.
    pub epoch: i64,
    /// Its leader, by the index among the members of the epoch.
    pub proposer: i32,
    /// The view of the epoch in which it became final.
    pub view: i64,
    /// Views given up before it; earlier versions of the node did not keep it.
    pub skipped_views: Option<i64>,
    /// The highest version of the protocol that its leader could go by.
    pub signalled_version: i64,
    /// Transactions that it executed, failed ones included.
    pub transactions: i32,
    /// Those that changed nothing.
    pub failed: i32,
    /// Those that were ordered again, and left out.
    pub skipped: i32,
    /// Batches.
    pub batches: i32,
    /// Bytes of their transactions.
    pub bytes: i64,
}

impl BlockFacts {
    /// Of a block and its events.
    pub(crate) fn of(whole: &WholeBlock, events: &[Event]) -> Self {
        // Nothing comes behind the event that counts them.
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
            bytes: (whole.batches.iter().map(|batch| batch.payload.len()).sum::<usize>() as u64).cast_signed(),
        }
    }
}

/// The last of some blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tip {
    /// Its height.
    pub height: u64,
    /// Its digest.
    pub hash: Digest,
    /// Its time, milliseconds since 1970.
    pub time_milliseconds: u64,
    /// The last finalised height when the node sent it.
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

/// An account's figures, as a store has added them up.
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
    /// What blocks come to in it.
    type Rows: Send + 'static;

    /// The last block that it holds.
    fn position(&self) -> Position;

    /// What consecutive blocks of this chain come to. Worked out ahead, while others are written.
    fn rows(chain_id: &str, blocks: &[WholeBlock]) -> Result<Self::Rows, SinkError>;

    /// Writes what the blocks after that position came to, and the new position with it, all or nothing. Returns how many rows that were.
    fn write(&mut self, rows: Self::Rows, last: Tip) -> impl Future<Output = Result<u64, SinkError>> + Send;

    /// What has to be done from time to time: dropping what is too old.
    fn maintain(&mut self) -> impl Future<Output = Result<(), SinkError>> + Send {
        async { Ok(()) }
    }

    /// Some accounts as of the position, to be compared with what a node says; none if there are no sums in the store.
    fn sample(&mut self) -> impl Future<Output = Result<Vec<Sample>, SinkError>> + Send {
        async { Ok(Vec::new()) }
    }
}
