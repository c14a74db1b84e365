//! The senders and recipients of a run.

use std::hash::{BuildHasher as _, RandomState};

/// Which accounts pay each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Pattern {
    /// The accounts take turns, and each pays the next one.
    Ring,
    /// Each transfer has a random sender and a random recipient.
    Random,
}

impl Pattern {
    /// The most transfers that one account sends in a run.
    pub(super) fn transfers_max(self, transfers: u64, accounts: u64) -> u64 {
        let mean = transfers.div_ceil(accounts);
        match self {
            Self::Ring => mean,
            // By Chernoff's bound, an account exceeds this with a probability below 10^-27.
            Self::Random => mean.saturating_mul(2).saturating_add(64),
        }
    }
}

/// Chooses the accounts of each transaction.
#[derive(Clone)]
pub(super) struct Parties {
    pattern: Pattern,
    random: RandomState,
    accounts: u32,
    /// The numbers of the accounts that take part, in ascending order.
    pub(super) numbers: Vec<u32>,
}

impl Parties {
    /// All of the accounts take part.
    pub(super) fn all(pattern: Pattern, accounts: u32) -> Self {
        Self { pattern, random: RandomState::new(), accounts, numbers: (0..accounts).collect() }
    }

    /// Leaves out the accounts that the first `transfers` do not use. Deriving and reading a million accounts would take
    /// longer than a short run.
    pub(super) fn limit_to(&mut self, transfers: u64) {
        if transfers < self.accounts.into() {
            let used = (0..transfers).flat_map(|transfer| [0, 1].map(|party| self.number(transfer, party)));
            self.numbers = used.collect();
            self.numbers.sort_unstable();
            self.numbers.dedup();
        }
    }

    /// Returns the position of a party in [`Self::numbers`]. Party 0 is the sender, and the others are recipients.
    pub(super) fn position(&self, transfer: u64, party: u8) -> usize {
        let number = self.number(transfer, party);
        if self.numbers.len() == self.accounts as usize {
            return number as usize;
        }
        self.numbers.binary_search(&number).unwrap_or(0)
    }

    fn number(&self, transfer: u64, party: u8) -> u32 {
        let number = match self.pattern {
            Pattern::Ring => transfer + u64::from(party),
            Pattern::Random => self.random.hash_one((transfer, party)),
        };
        (number % u64::from(self.accounts.max(1))) as u32
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn random_transfers_use_every_pair_of_accounts_within_the_required_balance() {
        let (mut counts, parties) = ([[0; 10]; 10], Parties::all(Pattern::Random, 10));
        for transfer in 0..10_000 {
            counts[parties.position(transfer, 0)][parties.position(transfer, 1)] += 1;
        }
        let most = Pattern::Random.transfers_max(10_000, 10);
        assert!(counts.iter().all(|sent| !sent.contains(&0) && sent.iter().sum::<u64>() <= most), "{counts:?}");
    }

    #[test]
    fn leaving_out_unused_accounts_changes_no_transfer() {
        let pairs = |parties: &Parties| -> Vec<[u32; 2]> {
            (0..100).map(|transfer| [0, 1].map(|party| parties.numbers[parties.position(transfer, party)])).collect()
        };
        let mut parties = Parties::all(Pattern::Random, 10_000);
        let before = pairs(&parties);
        parties.limit_to(100);
        assert!(parties.numbers.len() <= 200);
        assert_eq!(pairs(&parties), before);
    }
}
