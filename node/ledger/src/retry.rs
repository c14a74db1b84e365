//! The retry rule, as the decisions of a node ([`Evidence::standing`]) and of a client ([`Payment::next`]).
//!
//! Resending the same bytes is always safe, and so is signing again with the same nonce. A node states that a
//! transaction was not applied and never will be only if its own ledger proves it. A client moves a payment to another
//! nonce only when enough nodes have stated that for every transaction that it signed for the payment.

use std::collections::BTreeSet;

use bizra_simplex::planted::{Bug, planted};

/// What a node's own ledger holds about one transaction. The fields must be read in this order, so that a block or a
/// pruning step between two reads cannot produce a false proof.
#[derive(Clone, Copy, Debug)]
pub struct Evidence {
    /// A height that the node has executed.
    pub height: u64,
    /// The nonce of the sender's account.
    pub account_nonce: u64,
    /// True if the node has a receipt for the transaction.
    pub has_receipt: bool,
    /// The node has the receipt of every transaction of the sender that used this nonce or a higher one.
    pub receipts_from_nonce: u64,
}

/// What a node can prove about a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// It has a receipt.
    Executed,
    /// It was not applied so far, but a later block may apply it.
    Open,
    /// Another transaction used its nonce. It was not applied and never will be.
    Superseded,
    /// The chain passed its expiry height, and its nonce is unused. It was not applied and never will be.
    Expired,
    /// Its nonce was used in a block that the node does not have, possibly by this transaction.
    Unknown,
}

impl Evidence {
    /// Returns the standing of the transaction with this nonce and expiry height.
    pub fn standing(&self, nonce: u64, expiry_height: u64) -> Standing {
        let is_expired = expiry_height <= self.height;
        if planted(Bug::ExpiryBeforeReceipt) && is_expired {
            Standing::Expired
        } else if self.has_receipt {
            Standing::Executed
        } else if nonce >= self.account_nonce {
            if is_expired { Standing::Expired } else { Standing::Open }
        } else if nonce >= self.receipts_from_nonce || planted(Bug::HistoryAssumed) {
            Standing::Superseded
        } else {
            Standing::Unknown
        }
    }
}

/// What a node's response claims about a transaction. The node may be lying.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Claim {
    /// It has a receipt and took effect.
    Applied,
    /// It has a `Failed` receipt, or another transaction used its nonce.
    Void,
    /// It expired, and its nonce is unused.
    Expired,
    /// The response does not settle the outcome.
    Undecided,
}

impl Claim {
    /// Interprets the reason of a rejection.
    pub fn of_rejection(reason: &str) -> Self {
        match reason {
            "NonceTooLow" => Self::Void,
            "NonceTaken" if planted(Bug::PendingRivalWins) => Self::Void,
            "Expired" => Self::Expired,
            _ => Self::Undecided,
        }
    }
}

/// What a client does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NextStep {
    /// Resend the same bytes, preferably to another node.
    Resend,
    /// Sign the payment with the same nonce and a later expiry height, and call [`Payment::add_version`].
    Extend,
    /// The payment was applied.
    Applied,
    /// The payment was not applied and never will be. It may be signed with another nonce, as a new [`Payment`].
    NotApplied,
}

/// The nodes that have made each claim about one signed transaction.
#[derive(Clone, Debug, Default)]
struct Version {
    applied: BTreeSet<usize>,
    not_applied: BTreeSet<usize>,
    is_expired: bool,
}

/// A client's knowledge of one payment at one nonce. Each transaction that it signed for the payment is a version.
#[derive(Clone, Debug)]
pub struct Payment {
    witnesses: usize,
    versions: Vec<Version>,
}

impl Payment {
    /// Starts with version 0. The client believes a claim that `faulty_max + 1` different nodes have made.
    pub fn new(faulty_max: usize) -> Self {
        let witnesses = if planted(Bug::OneNodeBelieved) { 1 } else { faulty_max.saturating_add(1) };
        Self { witnesses, versions: vec![Version::default()] }
    }

    /// Notes that the client has signed another version with the same nonce.
    pub fn add_version(&mut self) {
        self.versions.push(Version::default());
    }

    /// Notes a node's claim about a version.
    pub fn record(&mut self, version: usize, node: usize, claim: Claim) {
        let Some(version) = self.versions.get_mut(version) else { return };
        version.is_expired |= claim == Claim::Expired;
        match claim {
            Claim::Applied => version.applied.insert(node),
            Claim::Void | Claim::Expired => version.not_applied.insert(node),
            Claim::Undecided => false,
        };
    }

    /// Returns the step that the claims so far allow.
    pub fn next(&self) -> NextStep {
        let is_void = |version: &Version| version.not_applied.len() >= self.witnesses;
        let last = self.versions.last();
        if self.versions.iter().any(|version| version.applied.len() >= self.witnesses) {
            NextStep::Applied
        } else if self.versions.iter().all(is_void) || planted(Bug::EarlierVersionIgnored) && last.is_some_and(is_void)
        {
            NextStep::NotApplied
        } else if last.is_some_and(|last| last.is_expired) {
            NextStep::Extend
        } else {
            NextStep::Resend
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_claims_only_what_its_ledger_proves() {
        let complete = Evidence { height: 200, account_nonce: 5, has_receipt: false, receipts_from_nonce: 0 };
        assert_eq!(Evidence { has_receipt: true, ..complete }.standing(4, 25), Standing::Executed);
        assert_eq!(complete.standing(4, 25), Standing::Superseded);
        assert_eq!((complete.standing(5, 200), complete.standing(5, 201)), (Standing::Expired, Standing::Open));
        let joined = Evidence { receipts_from_nonce: 4, ..complete };
        assert_eq!((joined.standing(3, 25), joined.standing(4, 25)), (Standing::Unknown, Standing::Superseded));
    }

    #[test]
    fn a_new_nonce_needs_enough_nodes_for_every_version() {
        let mut payment = Payment::new(1);
        payment.record(0, 7, Claim::Expired);
        payment.record(0, 7, Claim::Void);
        assert_eq!(payment.next(), NextStep::Extend, "one node is one witness, however often it responds");
        payment.add_version();
        (0..2).for_each(|node| payment.record(1, node, Claim::Void));
        assert_eq!(payment.next(), NextStep::Resend, "the first version may have used the nonce");
        let mut applied = payment.clone();
        (0..2).for_each(|node| applied.record(0, node, Claim::Applied));
        payment.record(0, 0, Claim::Void);
        assert_eq!((applied.next(), payment.next()), (NextStep::Applied, NextStep::NotApplied));
    }
}
