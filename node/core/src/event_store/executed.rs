//! Reads the transactions that a block executed, with their outcomes. Unlike events, this decodes and hashes none.

use std::iter::repeat_n;

use bizra_ledger::events::{Position, Verdict};
use bizra_ledger::{Effect, Failure, Moment, Payload};
use bytes::Bytes;

use super::store::{EventError, EventLog};
use crate::storage::StorageError;

/// A transaction that a block executed.
#[derive(Clone, Debug)]
pub struct ExecutedTransaction {
    /// The height and the index, as in its receipt.
    pub position: Position,
    /// Unix time of its block.
    pub time_milliseconds: u64,
    /// The transaction.
    pub encoded: Bytes,
    /// `None` if it was applied.
    pub failure: Option<Failure>,
    /// The fee that it paid, in base units, unless that is the one that it signed.
    pub paid_fee: Option<u64>,
    /// What the sender paid for new entries, in base units.
    pub entry_charge: u64,
}

impl EventLog {
    /// The transactions of a block, in order. Returns `None` if this node does not have the block.
    pub fn executed(&self, height: u64) -> Result<Option<Vec<ExecutedTransaction>>, StorageError> {
        match self.read_executed(height) {
            Ok(transactions) => Ok(Some(transactions)),
            Err(EventError::Storage(error)) => Err(error),
            Err(_) => Ok(None),
        }
    }

    fn read_executed(&self, height: u64) -> Result<Vec<ExecutedTransaction>, EventError> {
        let (block, record) = self.decoded(height)?;
        let mut verdicts = record.runs.iter().flat_map(|(verdict, count)| repeat_n(*verdict, *count as usize));

        let mut transactions = Vec::new();
        for digest in &block.header.batches {
            let body = self.batch(height, *digest)?.payload;
            let payload = Payload::parse(&body)
                .map_err(|error| StorageError::Corrupt(format!("batch {digest} of block {height}: {error}")))?;

            for (entry, verdict) in payload.entries().zip(&mut verdicts) {
                let failure = match verdict {
                    Verdict::Skipped => continue,
                    Verdict::Applied => None,
                    Verdict::Failed(failure) => Some(failure),
                };
                transactions.push(ExecutedTransaction {
                    position: Position { height, index: transactions.len() as u32 },
                    time_milliseconds: block.header.time_milliseconds,
                    encoded: body.slice_ref(entry.transaction),
                    failure,
                    paid_fee: (failure.is_some() && !record.charges_failures).then_some(0),
                    entry_charge: 0,
                });
            }
        }

        for (moment, effect) in &record.effects {
            let Moment::With(index) = moment else { continue };
            let Some(transaction) = transactions.get_mut(*index as usize) else { continue };
            match effect {
                Effect::FeePaid { amount } => transaction.paid_fee = Some(*amount),
                Effect::EntriesCharged { amount } => transaction.entry_charge = *amount,
                _ => {}
            }
        }
        Ok(transactions)
    }
}
