//! Decides which admitted transactions may enter this validator's own batches, so that its peers never restrict it.
//!
//! All of them pass the [`Outflow`]. It keeps customers from using up the owner's allowance (D9). While the validators
//! are short of space, it also keeps any one owner from using up this validator's part of their reserve (D10).

use std::time::Instant;

use ahash::HashMap;
use bizra_chain::Batch;
use bizra_driver::{DailyLimit, RESERVE_BYTES_PER_DAY};
use bizra_ledger::{Clearance, OriginGuard, Payload};
use bizra_simplex::VALIDATORS_MAX;
use bizra_simplex::types::Millis;
use bizra_transaction::{Address, AnyTransaction};

use crate::state::BlockOutcome;

/// One owner's part of this validator's part of the reserve, which is about a hundred votes.
const OWNER_RESERVE_BYTES_PER_DAY: u64 = RESERVE_BYTES_PER_DAY / VALIDATORS_MAX as u64;

/// What a block has done with this validator's own batches.
#[derive(Debug, Default)]
pub struct OwnExecution {
    /// The senders of the included transactions.
    included: Vec<Address>,
    /// The senders of the skipped ones.
    skipped: Vec<Address>,
}

impl OwnExecution {
    /// Selects the results of the batches for which `is_own` holds. `batches` are those of the executed block.
    pub fn of(outcome: &BlockOutcome, batches: &[Batch], is_own: impl Fn(&Batch) -> bool) -> Self {
        let mut own = Self::default();
        let mut first_position = 0;
        for batch in batches {
            let Ok(payload) = Payload::parse(&batch.payload) else { continue };
            if is_own(batch) {
                for (position, sender) in (first_position..).zip(senders(payload)) {
                    let is_skipped =
                        outcome.skipped.binary_search_by_key(&position, |skipped| skipped.position).is_ok();
                    if is_skipped { own.skipped.push(sender) } else { own.included.push(sender) }
                }
            }
            first_position += payload.count() as u32;
        }
        own
    }
}

/// Returns the sender of each transaction in a verified payload.
pub(super) fn senders(payload: Payload<'_>) -> impl Iterator<Item = Address> {
    payload.entries().filter_map(|entry| Some(AnyTransaction::decode_any(entry.transaction).ok()?.sender))
}

/// What must hold before a transaction enters a batch, apart from its admission.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Condition {
    /// Nothing.
    None,
    /// It would still be admitted.
    Admissible,
    /// It would still be admitted, and it is safe (D9).
    Safe,
}

/// The limits on this validator's own batches.
pub(super) struct Outflow {
    pub(super) guard: OriginGuard,
    /// The validators with free space are no quorum.
    pub(super) is_short_of_space: bool,
    /// What each owner has sent while that was so.
    reserve: HashMap<Address, DailyLimit<OWNER_RESERVE_BYTES_PER_DAY>>,
    started: Instant,
}

impl Default for Outflow {
    fn default() -> Self {
        let guard = OriginGuard::default();
        Self { guard, is_short_of_space: false, reserve: HashMap::default(), started: Instant::now() }
    }
}

impl Outflow {
    /// Returns the condition on a sender's next transaction, or `None` if it must wait.
    pub(super) fn condition(&self, sender: &Address) -> Option<Condition> {
        match self.guard.clearance(sender) {
            Clearance::Granted if self.is_short_of_space => Some(Condition::Admissible),
            Clearance::Granted => Some(Condition::None),
            Clearance::IfSafe => Some(Condition::Safe),
            Clearance::Withheld => None,
        }
    }

    /// Takes a transaction's bytes from its sender's part of the reserve, if they fit or space is not short.
    pub(super) fn take_space(&mut self, sender: Address, bytes: usize, now: Instant) -> bool {
        if !self.is_short_of_space {
            return true;
        }

        let now = Millis(now.saturating_duration_since(self.started).as_millis() as u64);
        self.reserve.retain(|_, limit| !limit.is_empty(now));

        let limit = self.reserve.entry(sender).or_default();
        let fits = limit.allows(now, bytes);
        if fits {
            limit.charge(now, bytes);
        }
        fits
    }

    /// Records a block's results, and the owner's allowance after it.
    pub(super) fn note_executed(&mut self, own: OwnExecution, allowance: i64) {
        for sender in own.included {
            self.guard.note_included(sender);
        }
        for sender in own.skipped {
            self.guard.note_lost(sender);
        }
        self.guard.set_allowance(allowance);
    }
}
