//! The origins of the customer model, and the batches that they have in flight.

use std::collections::BTreeMap;
use std::ops::Range;

use bizra_ledger::testing::MemoryChain;
use bizra_ledger::{Clearance, Executed, OriginGuard, is_predictable};
use bizra_transaction::{Address, AnyTransaction};
use bytes::Bytes;

use crate::drafts::{Draft, key_of};
use crate::random::Random;

/// The numbers of the origins.
pub(super) const HONEST: Range<usize> = 0..3;
pub(super) const HOSTILE: usize = 3;

/// The blocks until an honest batch is ordered. The hostile origin's are ordered in the next block.
const DELAY_MIN: u64 = 2;
const DELAY_MAX: u64 = 4;

/// A transaction in a batch.
pub(super) struct Sent {
    pub(super) origin: usize,
    sender: Address,
    pub(super) bytes: Bytes,
}

#[derive(Default)]
struct HonestOrigin {
    guard: OriginGuard,
    /// What it has sent since the last block.
    batch: Vec<Sent>,
    /// The height that orders its last batch.
    last_due: u64,
}

pub(super) struct Origins {
    honest: [HonestOrigin; HONEST.end],
    hostile_batch: Vec<Sent>,
    /// The transactions that each later height orders.
    due: BTreeMap<u64, Vec<Sent>>,
    /// The number of each sender's transactions in the honest origins' batches.
    in_flight: BTreeMap<Address, u64>,
    are_reordered: bool,
}

impl Origins {
    pub(super) fn new(are_reordered: bool) -> Self {
        let honest = Default::default();
        Self { honest, hostile_batch: Vec::new(), due: BTreeMap::new(), in_flight: BTreeMap::new(), are_reordered }
    }

    /// True if leaders let an origin's batches overtake each other.
    pub(super) fn are_reordered(&self) -> bool {
        self.are_reordered
    }

    pub(super) fn is_any_cautious(&self) -> bool {
        self.honest.iter().any(|origin| origin.guard.is_cautious())
    }

    pub(super) fn has_in_flight(&self, sender: Address) -> bool {
        self.in_flight.get(&sender).is_some_and(|count| *count > 0)
    }

    /// Submits a transaction to an honest origin. Returns true if that sends it.
    pub(super) fn offer(&mut self, origin: usize, draft: &Draft, chain: &MemoryChain) -> bool {
        let HonestOrigin { guard, batch, .. } = &mut self.honest[origin];
        let clearance = guard.clearance(&draft.sender);
        if clearance == Clearance::Withheld {
            return false;
        }
        let bytes = draft.encode(chain);
        if clearance == Clearance::IfSafe && !is_safe(&bytes, chain) {
            return false;
        }

        guard.note_sent(draft.sender);
        batch.push(Sent { origin, sender: draft.sender, bytes });
        *self.in_flight.entry(draft.sender).or_default() += 1;
        true
    }

    /// Lets the hostile origin order a transaction in the next block, before all others.
    pub(super) fn rush(&mut self, draft: &Draft, chain: &MemoryChain) {
        self.hostile_batch.push(Sent { origin: HOSTILE, sender: draft.sender, bytes: draft.encode(chain) });
    }

    /// Ends the current batches, and returns the transactions of the block at `height`.
    pub(super) fn take_due(&mut self, random: &mut Random, height: u64) -> Vec<Sent> {
        for origin in &mut self.honest {
            let due = height - 1 + random.between(DELAY_MIN, DELAY_MAX);
            origin.last_due = if self.are_reordered { due } else { due.max(origin.last_due) };
            self.due.entry(origin.last_due).or_default().append(&mut origin.batch);
        }

        let mut block = std::mem::take(&mut self.hostile_batch);
        block.extend(self.due.remove(&height).unwrap_or_default());
        block
    }

    /// Tells the honest origins about the block that has ordered these transactions.
    pub(super) fn note_executed(&mut self, sent: &[Sent], executed: &Executed, allowance_of: impl Fn(usize) -> i64) {
        let mut skipped = executed.skipped.iter().map(|(place, ..)| *place).peekable();
        for (place, &Sent { origin, sender, .. }) in sent.iter().enumerate() {
            let is_skipped = skipped.next_if_eq(&place).is_some();
            let Some(HonestOrigin { guard, .. }) = self.honest.get_mut(origin) else { continue };
            if is_skipped {
                guard.note_lost(sender);
            } else {
                guard.note_included(sender);
            }
            *self.in_flight.entry(sender).or_default() -= 1;
        }

        for (number, origin) in self.honest.iter_mut().enumerate() {
            origin.guard.set_allowance(allowance_of(number));
        }
    }
}

/// True if the next block would include the transaction, and only a change of its sender's account can prevent that.
fn is_safe(bytes: &[u8], chain: &MemoryChain) -> bool {
    let Ok(transaction) = AnyTransaction::decode_any(bytes) else { return false };
    let registry = chain.registry();
    let sender = transaction.sender;
    let account = chain.account(sender);

    let is_privileged = registry.is_privileged(sender);
    let minimum_fee = registry.policy().minimum_fee;
    let is_paid = if transaction.terms.fee >= minimum_fee {
        account.balance >= minimum_fee
    } else {
        is_privileged && registry.allowances().admits_exemption(sender)
    };

    is_paid
        && transaction.terms.nonce == account.nonce
        && transaction.terms.expiry_height > chain.height()
        && transaction.signers().contains(&key_of(sender, chain))
        && is_predictable(&transaction, chain.height(), is_privileged)
}
