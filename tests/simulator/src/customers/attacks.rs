//! The ways in which customers and a hostile member make blocks skip the transactions that they give to honest origins.

use bizra_ledger::testing::MemoryChain;
use bizra_transaction::{Address, AnyAction, AssetId, Instruction, KeyList, PartyAction};

use super::accounts::{Kind, address};
use super::origins::{HONEST, HOSTILE, Origins};
use crate::drafts::{Draft, key_of};
use crate::random::Random;

/// The blocks between two rounds.
const ROUND_BLOCKS: u64 = 5;

/// What the attackers offer to each origin in one round, which is more than half an allowance.
const ROUND_TRANSACTIONS: usize = 40_000;

/// The other parties of one of the vault's transactions.
const PARTIES: usize = 3;

/// What the vault gives to a drained account, in base units.
const REFILL: u64 = 1_000_000;

/// The fee that the vault signs, which covers any entries.
const VAULT_FEE: u64 = 1_000;

/// The hostile owner's votes in one round.
const EXEMPT_VOTES: u64 = 40;

/// What happens to the transactions of one round.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Tactic {
    /// Another transaction uses the nonce, or a copy does.
    Conflict,
    /// The senders pay their whole balances in transactions of the vault.
    Drain,
    /// The senders replace their keys in transactions of the vault.
    KeyChange,
    /// They expire after the next block.
    Expiry,
    /// They lack their first nonce.
    Gap,
    /// They are the hostile owner's votes without a fee, of which its own node orders copies.
    ExemptFlood,
}

impl Tactic {
    pub(super) const ALL: [Self; 6] =
        [Self::Conflict, Self::Drain, Self::KeyChange, Self::Expiry, Self::Gap, Self::ExemptFlood];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Conflict => "conflicts",
            Self::Drain => "drains",
            Self::KeyChange => "key changes",
            Self::Expiry => "expiries",
            Self::Gap => "gaps",
            Self::ExemptFlood => "exempt floods",
        }
    }
}

pub(super) struct Attackers {
    count: usize,
    tactics: Vec<Tactic>,
    vault_nonce: u64,
}

impl Attackers {
    pub(super) fn new(random: &mut Random) -> Self {
        let count = random.pick(&[1, 6, 60, 600]);
        // A tactic that costs fees restores the allowances, and could hide the success of another.
        let tactics = (0..random.between(1, 3)).map(|_| random.pick(&Tactic::ALL)).collect();
        Self { count, tactics, vault_nonce: 0 }
    }

    /// The accounts that the genesis must fund.
    pub(super) fn accounts(&self) -> impl Iterator<Item = Address> {
        (0..self.count).map(|number| address(Kind::Attacker, number)).chain([address(Kind::Vault, 0)])
    }

    /// Acts before the next block. Returns the tactic if that begins a round.
    pub(super) fn attack(&mut self, random: &mut Random, chain: &MemoryChain, origins: &mut Origins) -> Option<Tactic> {
        if chain.height() % ROUND_BLOCKS == ROUND_BLOCKS - 1 {
            self.refill(chain, origins);
        }
        if !chain.height().is_multiple_of(ROUND_BLOCKS) {
            return None;
        }

        let tactic = random.pick(&self.tactics);
        if tactic == Tactic::ExemptFlood {
            flood_with_votes(chain, origins);
            return Some(tactic);
        }

        // Transactions after a conflict are included, and cost their fees.
        let depth =
            if tactic == Tactic::Conflict { random.between(1, 3) } else { (ROUND_TRANSACTIONS / self.count) as u64 };
        for number in 0..self.count {
            let next = Draft::next(address(Kind::Attacker, number), chain);
            let first = match tactic {
                Tactic::Expiry => Draft { expiry_height: chain.height() + 1, ..next },
                Tactic::Gap => Draft { nonce: next.nonce + 1, ..next },
                _ => next,
            };
            offer_to_all(&first, depth, chain, origins);
        }
        self.sabotage(tactic, random, chain, origins);
        Some(tactic)
    }

    /// Orders what makes the next blocks skip the round's transactions.
    fn sabotage(&mut self, tactic: Tactic, random: &mut Random, chain: &MemoryChain, origins: &mut Origins) {
        let numbers: Vec<usize> = (0..self.count).collect();
        for group in numbers.chunks(PARTIES) {
            let mut actions = Vec::new();
            let mut signers = Vec::new();
            for &number in group {
                let account = address(Kind::Attacker, number);
                let key = key_of(account, chain);
                signers.push(key);

                match tactic {
                    Tactic::Conflict => {
                        origins.rush(&Draft { fee: random.between(1, 2), ..Draft::next(account, chain) }, chain);
                    }
                    Tactic::Drain => {
                        actions.push(pay(account, address(Kind::Vault, 0), chain.account(account).balance));
                    }
                    Tactic::KeyChange => {
                        let other = if key == account { address(Kind::SpareKey, number) } else { account };
                        signers.push(other);
                        actions.push(Instruction::SetKeys(KeyList::initial(other)).by(account));
                    }
                    Tactic::Expiry | Tactic::Gap | Tactic::ExemptFlood => {}
                }
            }
            self.send_from_vault(actions, signers, chain, origins);
        }
    }

    fn refill(&mut self, chain: &MemoryChain, origins: &mut Origins) {
        let drained: Vec<Address> = self.accounts().filter(|account| chain.account(*account).balance == 0).collect();
        for group in drained.chunks(bizra_transaction::ACTIONS_MAX) {
            let actions = group.iter().map(|account| pay(address(Kind::Vault, 0), *account, REFILL)).collect();
            self.send_from_vault(actions, Vec::new(), chain, origins);
        }
    }

    fn send_from_vault(
        &mut self,
        actions: Vec<PartyAction>,
        signers: Vec<Address>,
        chain: &MemoryChain,
        origins: &mut Origins,
    ) {
        if actions.is_empty() {
            return;
        }

        let mut draft = Draft::next(address(Kind::Vault, 0), chain);
        draft.signers.extend(signers);
        let action = AnyAction::Atomic { actions, memo: &[] };
        origins.rush(&Draft { nonce: self.vault_nonce, fee: VAULT_FEE, action, ..draft }, chain);
        self.vault_nonce += 1;
    }
}

fn pay(party: Address, recipient: Address, amount: u64) -> PartyAction {
    Instruction::Pay { asset: AssetId::COIN, recipient, amount }.by(party)
}

/// Offers each honest origin `depth` consecutive nonces, until it sends no more.
fn offer_to_all(first: &Draft, depth: u64, chain: &MemoryChain, origins: &mut Origins) {
    for origin in HONEST {
        let mut draft = first.clone();
        while draft.nonce < first.nonce + depth && origins.offer(origin, &draft, chain) {
            draft.nonce += 1;
        }
    }
}

fn flood_with_votes(chain: &MemoryChain, origins: &mut Origins) {
    let first = Draft::vote(address(Kind::Owner, HOSTILE), chain);
    offer_to_all(&first, ROUND_TRANSACTIONS as u64, chain, origins);
    for nonce in first.nonce..first.nonce + EXEMPT_VOTES {
        origins.rush(&Draft { nonce, ..first.clone() }, chain);
    }
}
