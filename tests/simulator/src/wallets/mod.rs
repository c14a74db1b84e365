//! The wallet model: wallets with separate stores pay and cancel the same IDs of one account (A10).
//!
//! Blocks are executed by the production ledger, and the [wallets](wallet) follow the rules of tags. Meanwhile, stores are
//! deleted, copied and restored, sponsors and the account's key change, transactions are delayed and lost, a stranger tries
//! to append the account's tags, and the [node](network) lies about everything that a proof does not cover.
//!
//! The oracle checks that:
//! - no ID is paid twice, by the recipients' balances;
//! - all answers for an ID are equal, and agree with those balances;
//! - every wallet finishes once the faults end.

mod network;
mod wallet;

use std::collections::BTreeMap;

use bizra_ledger::testing::{Genesis, MemoryChain};
use bizra_proto::parameters::Parameters;
use bizra_proto::policy::{Admission, Policy};
use bizra_simplex::Protocol;
use bizra_transaction::{Address, AnyAction, Instruction, KeyList, Tag, TagLink};

use crate::drafts::{Draft, key_of};
use crate::random::Random;
use network::Network;
use wallet::{Answer, Store, Wallet, Wish};

const WALLETS: usize = 4;
const IDS: u64 = 60;
const FAULTY_BLOCKS: u64 = 300;
/// The blocks in which the wallets must finish once the faults have ended.
const CALM_BLOCKS: u64 = 600;

const ACCOUNT: Address = Address([0x61; 32]);
const SPONSORS: [Address; 2] = [Address([0x62; 32]), Address([0x63; 32])];
const STRANGER: Address = Address([0x64; 32]);
/// The balance of each of these at the genesis, in base units.
const BALANCE: u64 = 1 << 20;

/// The results of one or more runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// How often each event has happened.
    pub events: BTreeMap<&'static str, u64>,
    /// Each violation with its seed.
    pub violations: Vec<(u64, String)>,
}

impl Summary {
    /// Returns each count with its name. A campaign in which one is zero has not tested that case.
    pub fn counts(&self) -> Vec<(&'static str, u64)> {
        let names =
            ["applied", "failed", "canceled", "repeated", "stores replaced", "keys changed", "TagStale", "TagRefused"];
        names.map(|name| (name, self.events.get(name).copied().unwrap_or(0))).into()
    }

    fn count(&mut self, event: &'static str) {
        *self.events.entry(event).or_default() += 1;
    }
}

/// Runs the wallets for each seed.
pub fn run(seeds: std::ops::Range<u64>) -> Summary {
    let mut summary = Summary::default();
    for seed in seeds {
        if let Err(violation) = Run::new(seed, &mut summary).and_then(Run::finish) {
            summary.violations.push((seed, violation));
        }
    }
    summary
}

/// The recipient of an ID, whom nobody else pays.
fn recipient(id: u64) -> Address {
    let mut bytes = [0x65; 32];
    bytes[1..9].copy_from_slice(&id.to_be_bytes());
    Address(bytes)
}

/// The amount of an ID, in base units. Every fifth exceeds the account's balance.
fn amount(id: u64) -> u64 {
    if id.is_multiple_of(5) { 2 * BALANCE } else { id }
}

fn tag(id: u64) -> Tag {
    Tag::of(ACCOUNT, &id.to_string())
}

struct Run<'a> {
    random: Random,
    network: Network,
    wallets: Vec<Wallet>,
    /// Earlier states of the stores.
    backups: Vec<Store>,
    answers: BTreeMap<u64, Answer>,
    /// The IDs that a caller has tried to cancel.
    canceled: Vec<u64>,
    summary: &'a mut Summary,
}

impl<'a> Run<'a> {
    fn new(seed: u64, summary: &'a mut Summary) -> Result<Self, String> {
        let genesis = Genesis {
            balances: [ACCOUNT, STRANGER].into_iter().chain(SPONSORS).map(|account| (account, BALANCE)).collect(),
            parameters: Parameters { protocol_version: Protocol::LATEST.version().0, ..Parameters::default() },
            policy: Policy { admission: Admission::Approval, minimum_fee: 1 },
            ..Genesis::default()
        };
        let chain = MemoryChain::new(genesis).map_err(|error| error.to_string())?;

        let mut random = Random::new(seed);
        Ok(Self {
            network: Network::new(chain, random.number()),
            wallets: (0..WALLETS).map(|_| Wallet::new(ACCOUNT, Store::default(), random.number())).collect(),
            random,
            backups: vec![Store::default()],
            answers: BTreeMap::new(),
            canceled: Vec::new(),
            summary,
        })
    }

    fn finish(mut self) -> Result<(), String> {
        for _ in 0..FAULTY_BLOCKS {
            self.call();
            self.disturb();
            self.advance()?;
        }

        self.network.calm_down();
        for _ in 0..CALM_BLOCKS {
            self.advance()?;
        }

        for receipt in self.network.chain.receipts().values() {
            self.summary.count(receipt.failure.map_or("", bizra_ledger::Failure::reason));
        }
        if !self.wallets.iter().all(Wallet::is_idle) {
            return Err("a wallet has not finished although the faults have ended".to_owned());
        }
        self.check_balances()
    }

    /// Lets a wallet pay or cancel an ID, which another may have done before.
    fn call(&mut self) {
        let id = self.random.between(1, IDS);
        let wish = if self.random.chance(150) { Wish::Cancel } else { Wish::Pay };
        if wish == Wish::Cancel {
            self.canceled.push(id);
        }
        let wallet = self.random.index(WALLETS);
        self.wallets[wallet].call(id, wish);
    }

    fn disturb(&mut self) {
        let wallet = self.random.index(WALLETS);
        if self.random.chance(100) {
            self.backups.push(self.wallets[wallet].store.clone());
        }

        // The store becomes an empty one, or an earlier state of any. Its pending transactions stay on their way.
        if self.random.chance(60) {
            let store = self.backups[self.random.index(self.backups.len())].clone();
            let sender = self.random.pick(&[ACCOUNT, SPONSORS[0], SPONSORS[1]]);
            self.wallets[wallet] = Wallet::new(sender, store, self.random.number());
            self.summary.count("stores replaced");
        }

        if self.random.chance(15) {
            self.change_key();
        }
        if self.random.chance(50) {
            let previous = self.network.chain.tags(ACCOUNT).head;
            let link = TagLink { account: ACCOUNT, previous, tag: tag(self.random.between(1, IDS)) };
            self.network.send(&Draft { tag: Some(link), ..Draft::next(STRANGER, &self.network.chain) });
        }
    }

    fn change_key(&mut self) {
        let chain = &self.network.chain;
        let key = recipient(self.random.number());
        let Ok(keys) = KeyList::new(1, vec![key]) else { unreachable!("one key is a valid list") };

        let action = AnyAction::Atomic { actions: vec![Instruction::SetKeys(keys).by(ACCOUNT)], memo: &[] };
        let draft = Draft { signers: vec![key_of(ACCOUNT, chain), key], action, ..Draft::next(ACCOUNT, chain) };
        self.network.send(&draft);
        self.summary.count("keys changed");
    }

    /// Gives each wallet a turn, and executes a block.
    fn advance(&mut self) -> Result<(), String> {
        let answers: Vec<_> = self.wallets.iter_mut().flat_map(|wallet| wallet.turn(&mut self.network)).collect();
        for (id, answer) in answers {
            self.note(id, answer)?;
        }
        self.network.execute_block()
    }

    fn note(&mut self, id: u64, answer: Answer) -> Result<(), String> {
        if answer == Answer::Canceled && !self.canceled.contains(&id) {
            return Err(format!("ID {id} is canceled, although no caller has asked for that"));
        }

        match self.answers.insert(id, answer) {
            Some(first) if first != answer => return Err(format!("ID {id} was {first:?}, and is now {answer:?}")),
            Some(_) => self.summary.count("repeated"),
            None => self.summary.count(answer.name()),
        }
        Ok(())
    }

    fn check_balances(&self) -> Result<(), String> {
        for id in 1..=IDS {
            let paid = self.network.chain.account(recipient(id)).balance;
            let is_correct = match self.answers.get(&id) {
                Some(Answer::Applied) => paid == amount(id),
                Some(Answer::Failed | Answer::Canceled) => paid == 0,
                // Its store was lost before an answer.
                None => paid == 0 || paid == amount(id),
            };
            if !is_correct {
                return Err(format!("ID {id} is {:?}, and has paid {paid} for {}", self.answers.get(&id), amount(id)));
            }
        }
        Ok(())
    }
}
