//! Keeps customers from using up the allowance of an honest origin's owner (D9).
//!
//! A transaction is *in flight* from when the origin packs it until a block executes that batch, even if another origin's
//! copy has a receipt sooner. Any customer can make its own transactions in flight be skipped, so the origin counts all
//! of them as lost. Once that leaves half of the allowance or less, the origin is *cautious*, and sends only two kinds:
//!
//! - A *safe* transaction is its sender's only one in flight, the next block would include it, and it
//!   [`is_predictable`]. It is skipped only after an included transaction has changed the sender's account, which has
//!   added one to the allowance.
//! - Any other transaction takes a *credit*. A sender earns two for each of its transactions that is included, because
//!   that one was counted as lost, and has added one instead.
//!
//! Customers can therefore make an origin cautious, but cannot bring its allowance below half.

use ahash::HashMap;
use bizra_simplex::planted::{Bug, planted};
use bizra_transaction::{Address, AnyAction, AnyTransaction, Operation};

use super::ALLOWANCE_MAX;

/// The most transactions in flight. The maximum can swallow what their conflicts add, so that all of them are a loss.
const IN_FLIGHT_MAX: i64 = ALLOWANCE_MAX / 2;

/// An origin is cautious while the transactions in flight leave no more than this.
const CAUTIOUS_FROM: i64 = ALLOWANCE_MAX / 2;

/// It then stays cautious until the allowance is above this.
const CAUTIOUS_UNTIL: i64 = ALLOWANCE_MAX / 4 * 3;

/// A safe transaction is valid for at least this many more blocks.
const SAFE_EXPIRY_BLOCKS: u64 = 256;

/// True if no cause but a change of the sender's account makes a block skip a transaction that the block after `height`
/// would include. A member's or an approved owner is `is_privileged`, and has its own proof checks.
pub fn is_predictable(transaction: &AnyTransaction<'_>, height: u64, is_privileged: bool) -> bool {
    let expires_soon = transaction.terms.expiry_height < height.saturating_add(SAFE_EXPIRY_BLOCKS);
    let needs_proof_checks = matches!(&transaction.action, AnyAction::Operation(operation) if is_checked(operation));
    (!expires_soon || planted(Bug::ExpiryRisked)) && (!needs_proof_checks || is_privileged)
}

fn is_checked(operation: &Operation) -> bool {
    match operation {
        Operation::RegisterValidator { .. }
        | Operation::ActivateValidator(_)
        | Operation::RotateConsensusKey(_)
        | Operation::ReportEquivocation(_) => true,
        Operation::ReserveStake { .. }
        | Operation::ReleaseStake { .. }
        | Operation::DeregisterValidator
        | Operation::DeactivateValidator
        | Operation::UpdateParameters(_) => false,
    }
}

/// Whether an origin may send a sender's next transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Clearance {
    /// It may.
    Granted,
    /// It may if the transaction is safe, as of the last block that the guard has seen or a later one.
    IfSafe,
    /// The transaction waits for a later block.
    Withheld,
}

#[derive(Clone, Copy, Debug, Default)]
struct Sender {
    in_flight: u32,
    /// A safe transaction borrows one, which makes this negative.
    credits: i64,
}

impl Sender {
    fn is_known(self) -> bool {
        self.in_flight > 0 || self.credits > 0
    }
}

/// The transactions that one origin has in flight, and the allowance that covers them.
#[derive(Debug)]
pub struct OriginGuard {
    allowance: i64,
    in_flight: i64,
    is_cautious: bool,
    /// The senders with transactions in flight or with credits.
    senders: HashMap<Address, Sender>,
}

impl Default for OriginGuard {
    fn default() -> Self {
        Self { allowance: ALLOWANCE_MAX, in_flight: 0, is_cautious: false, senders: HashMap::default() }
    }
}

impl OriginGuard {
    /// True while the origin sends only safe transactions and those that have a credit.
    pub fn is_cautious(&self) -> bool {
        self.is_cautious
    }

    /// Decides about a sender's next transaction.
    pub fn clearance(&self, sender: &Address) -> Clearance {
        if self.in_flight >= self.allowance.min(IN_FLIGHT_MAX) {
            return Clearance::Withheld;
        }
        if !self.is_cautious {
            return Clearance::Granted;
        }

        let Sender { in_flight, credits } = self.senders.get(sender).copied().unwrap_or_default();
        if credits > 0 {
            Clearance::Granted
        } else if in_flight == 0 {
            Clearance::IfSafe
        } else {
            Clearance::Withheld
        }
    }

    /// Records that the origin has packed a transaction.
    pub fn note_sent(&mut self, sender: Address) {
        let sender = self.senders.entry(sender).or_default();
        sender.in_flight += 1;
        sender.credits -= i64::from(self.is_cautious);
        self.in_flight += 1;
        self.review();
    }

    /// Records that a block has included a transaction in flight.
    pub fn note_included(&mut self, sender: Address) {
        self.end_flight(sender, if self.is_cautious { 2 } else { 0 });
    }

    /// Records that a block has skipped a transaction in flight, or that no block will order it.
    pub fn note_lost(&mut self, sender: Address) {
        self.end_flight(sender, 0);
    }

    /// Records the allowance after a block. The block's transactions must have been noted.
    pub fn set_allowance(&mut self, allowance: i64) {
        self.allowance = allowance;
        self.review();
    }

    fn end_flight(&mut self, address: Address, earned: i64) {
        // A process knows only the transactions that it has packed or found on its disk.
        let Some(sender) = self.senders.get_mut(&address).filter(|sender| sender.in_flight > 0) else { return };
        sender.in_flight -= 1;
        sender.credits += earned;
        self.in_flight -= 1;

        if !sender.is_known() {
            self.senders.remove(&address);
        }
    }

    /// The allowance that remains if every transaction in flight is skipped.
    fn left(&self) -> i64 {
        self.allowance.saturating_sub(self.in_flight)
    }

    fn review(&mut self) {
        let was_cautious = self.is_cautious;
        let is_recovering = was_cautious && self.allowance <= CAUTIOUS_UNTIL;
        self.is_cautious = (self.left() <= CAUTIOUS_FROM || is_recovering) && !planted(Bug::NeverCautious);

        if was_cautious && !self.is_cautious {
            self.senders.retain(|_, sender| {
                sender.credits = 0;
                sender.is_known()
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SENDER: Address = Address([1; 32]);
    const OTHER: Address = Address([2; 32]);

    /// Sends as many of a sender's transactions as the guard allows, and returns their number.
    fn send_all(guard: &mut OriginGuard, sender: Address) -> i64 {
        let mut sent = 0;
        while guard.clearance(&sender) != Clearance::Withheld {
            guard.note_sent(sender);
            sent += 1;
        }
        sent
    }

    fn cautious() -> OriginGuard {
        let mut guard = OriginGuard::default();
        guard.set_allowance(CAUTIOUS_FROM);
        guard
    }

    #[test]
    fn a_sender_whose_transactions_are_all_skipped_wastes_half_and_then_has_one_in_flight() {
        let mut guard = OriginGuard::default();
        let sent = send_all(&mut guard, SENDER);
        assert_eq!(sent, ALLOWANCE_MAX / 2);

        (0..sent).for_each(|_| guard.note_lost(SENDER));
        guard.set_allowance(ALLOWANCE_MAX - sent);
        assert_eq!(guard.clearance(&SENDER), Clearance::IfSafe);
        assert_eq!(send_all(&mut guard, SENDER), 1);
        assert_eq!(guard.clearance(&OTHER), Clearance::IfSafe);
    }

    #[test]
    fn a_payout_of_a_thousand_takes_eleven_round_trips_at_a_cautious_origin() {
        let mut guard = cautious();
        let mut total = 0;
        for _ in 0..11 {
            let sent = send_all(&mut guard, SENDER);
            total += sent;
            (0..sent).for_each(|_| guard.note_included(SENDER));
            guard.set_allowance(CAUTIOUS_FROM + total);
        }
        assert_eq!(total, 1_024);
    }

    #[test]
    fn credits_end_with_the_caution() {
        let mut guard = cautious();
        for _ in 0..100 {
            guard.note_sent(SENDER);
            guard.note_included(SENDER);
        }
        guard.note_sent(SENDER);
        assert_eq!(guard.clearance(&SENDER), Clearance::Granted);

        guard.set_allowance(ALLOWANCE_MAX);
        assert!(!guard.is_cautious());
        guard.set_allowance(CAUTIOUS_FROM);
        assert_eq!(guard.clearance(&SENDER), Clearance::Withheld);
    }

    #[test]
    fn nothing_is_sent_that_the_allowance_does_not_cover() {
        let mut guard = OriginGuard::default();
        guard.set_allowance(1);
        assert_eq!(send_all(&mut guard, SENDER), 1);
        assert_eq!(send_all(&mut guard, OTHER), 0);
    }
}
