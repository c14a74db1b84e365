//! The customer model: hostile customers and one hostile member try to use up the allowances of three honest members.
//!
//! Blocks are executed by the production ledger, and each honest origin has the production [guard](origins). The origins
//! admit whatever they get, which gives the attackers more than a mempool does. Consensus is reduced to a delay for each
//! batch, which leaders may choose so that an origin's batches overtake each other.
//!
//! The oracle checks that:
//! - every allowance is what D8 says, and no honest one falls below half, apart from its owner's own votes (D9);
//! - a steady customer keeps its rate, and the honest owners' exempt votes take effect;
//! - no transaction pays more than its fee allows, although those votes raise the price of an entry (A9).

mod accounts;
mod attacks;
mod origins;

use std::num::NonZeroU64;

use bizra_ledger::testing::{Genesis, MemoryChain};
use bizra_ledger::{Effect, Executed, Failure, LeaderRecord, Member, Moment, Ordered, Origin};
use bizra_proto::capacity::Capacity;
use bizra_proto::parameters::Parameters;
use bizra_proto::policy::{Admission, Policy};
use bizra_simplex::Protocol;
use bizra_simplex::types::ValidatorIndex;
use bizra_transaction::{Address, AnyAction, AnyTransaction, Instruction, TraceId};

use crate::allowance_audit::{AllowanceAudit, EXEMPTION, FULL};
use crate::drafts::Draft;
use crate::random::Random;
use accounts::{Kind, address};
use attacks::{Attackers, Tactic};
use origins::{HONEST, HOSTILE, Origins};

const BLOCKS: u64 = 200;

const POLICY: Policy = Policy { admission: Admission::Approval, minimum_fee: 1 };

/// The balance of every account at the genesis, in base units.
const BALANCE: u64 = 1 << 40;

/// The steady customer's payments in each block, in the runs that have one.
const STEADY_RATE: u64 = 40;

/// The honest owners vote for this price of an entry, from this height on.
const VOTED_PRICE: u64 = 5;
const VOTE_HEIGHT: u64 = 100;

/// What a key list costs at the price of 1.
const KEY_LIST_UNITS: u64 = 8;

/// The results of one or more runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Transactions of honest origins that blocks skipped.
    pub skipped: u64,
    /// Blocks after which an honest origin was cautious.
    pub cautious_blocks: u64,
    /// Transactions that failed because their fee did not cover a raised price.
    pub capped: u64,
    /// The rounds of each tactic.
    pub rounds: [u64; Tactic::ALL.len()],
    /// The most that an honest owner's allowance has lacked.
    pub honest_use_max: i64,
    /// Each violation with its seed.
    pub violations: Vec<(u64, String)>,
}

impl Summary {
    /// Returns each count with its name. A campaign in which one is zero has not tested that case.
    pub fn counts(&self) -> Vec<(&'static str, u64)> {
        let outcomes = [("skipped", self.skipped), ("cautious blocks", self.cautious_blocks), ("capped", self.capped)];
        outcomes.into_iter().chain(Tactic::ALL.map(Tactic::name).into_iter().zip(self.rounds)).collect()
    }
}

/// Runs one attack for each seed.
pub fn run(seeds: std::ops::Range<u64>) -> Summary {
    let mut summary = Summary::default();
    for seed in seeds {
        if let Err(violation) = Run::new(seed, &mut summary).and_then(Run::finish) {
            summary.violations.push((seed, violation));
        }
    }
    summary
}

fn owner(origin: usize) -> Address {
    address(Kind::Owner, origin)
}

struct Run<'a> {
    random: Random,
    chain: MemoryChain,
    origins: Origins,
    attackers: Attackers,
    audit: AllowanceAudit,
    /// The steady customer's payments in each block, and the nonce of the next one that it sends.
    steady_rate: u64,
    steady_nonce: u64,
    summary: &'a mut Summary,
}

impl<'a> Run<'a> {
    fn new(seed: u64, summary: &'a mut Summary) -> Result<Self, String> {
        let mut random = Random::new(seed);
        let attackers = Attackers::new(&mut random);
        let origins = Origins::new(random.chance(300));
        // Honest payments restore the allowances, which could hide a slow loss.
        let steady_rate = random.pick(&[0, STEADY_RATE]);

        let founder = |origin: usize| {
            let leader_record = LeaderRecord::default();
            let consensus_key = [origin as u8; 32];
            (Member { owner: owner(origin), name: format!("v{origin}"), consensus_key, power: 1, leader_record }, 0)
        };
        let funded = attackers.accounts().chain([address(Kind::Steady, 0), address(Kind::Payer, 0)]);
        let genesis = Genesis {
            founders: HONEST.chain([HOSTILE]).map(founder).collect(),
            balances: funded.map(|account| (account, BALANCE)).collect(),
            parameters: Parameters { protocol_version: Protocol::LATEST.version().0, ..Parameters::default() },
            policy: POLICY,
            ..Genesis::default()
        };
        let chain = MemoryChain::new(genesis).map_err(|error| error.to_string())?;
        let audit = AllowanceAudit::default();
        Ok(Self { random, chain, origins, attackers, audit, steady_rate, steady_nonce: 0, summary })
    }

    fn finish(mut self) -> Result<(), String> {
        for _ in 0..BLOCKS {
            self.send_honest_transactions();
            if let Some(tactic) = self.attackers.attack(&mut self.random, &self.chain, &mut self.origins) {
                self.summary.rounds[tactic as usize] += 1;
            }
            self.execute()?;
        }

        let paid = self.chain.account(address(Kind::Steady, 0)).nonce;
        let offered = self.steady_rate * BLOCKS;
        if !self.origins.are_reordered() && paid * 10 < offered * 9 {
            return Err(format!("D9: the steady customer has made {paid} of {offered} payments"));
        }
        if self.chain.registry().capacity().entry_price.get() != VOTED_PRICE {
            return Err("D8: the honest owners' vote has not taken effect".to_owned());
        }
        Ok(())
    }

    fn send_honest_transactions(&mut self) {
        let Self { random, chain, origins, .. } = self;

        // After a skip, the mempool proposes a sender's transactions again.
        let steady = address(Kind::Steady, 0);
        if !origins.has_in_flight(steady) {
            self.steady_nonce = chain.account(steady).nonce;
        }
        while self.steady_nonce < self.steady_rate * (chain.height() + 1)
            && origins.offer(0, &Draft { nonce: self.steady_nonce, ..Draft::next(steady, chain) }, chain)
        {
            self.steady_nonce += 1;
        }

        let payer = address(Kind::Payer, 0);
        if !origins.has_in_flight(payer) {
            let recipient = address(Kind::Newcomer, chain.height() as usize);
            let action = AnyAction::Transfer { recipient, amount: 1, memo: &[] };
            origins.offer(
                1,
                &Draft { action, fee: random.between(1, VOTED_PRICE + 1), ..Draft::next(payer, chain) },
                chain,
            );
        }

        let capacity = Capacity { entry_price: NonZeroU64::MIN.saturating_add(VOTED_PRICE - 1), ..Capacity::DEFAULT };
        for origin in HONEST.filter(|_| chain.height() >= VOTE_HEIGHT) {
            if chain.account(owner(origin)).nonce == 0 && !origins.has_in_flight(owner(origin)) {
                origins.offer(origin, &Draft { capacity: Some(capacity), ..Draft::vote(owner(origin), chain) }, chain);
            }
        }
    }

    /// Executes a block with the batches that are due, and checks it.
    fn execute(&mut self) -> Result<(), String> {
        let block = self.chain.next_block();
        let sent = self.origins.take_due(&mut self.random, block.height.0);
        let trace = TraceId::default();
        let with_owner = sent.iter().map(|sent| {
            let origin = Origin { epoch: block.epoch, index: ValidatorIndex(sent.origin as u16) };
            (owner(sent.origin), Ordered { batch: 0, origin, offset: 0, trace, bytes: &sent.bytes })
        });
        let with_owner: Vec<_> = with_owner.collect();
        let ordered: Vec<_> = with_owner.iter().map(|(_, ordered)| *ordered).collect();

        let executed = self.chain.execute_ordered(&block, &ordered).map_err(|error| error.to_string())?;
        let allowances = self.chain.registry().allowances();
        let violation = self.audit.block(block.height.0, POLICY.minimum_fee, &with_owner, &executed, allowances);
        violation.map_or(Ok(()), Err)?;

        self.origins.note_executed(&sent, &executed, |origin| allowances.of(owner(origin)));
        self.summary.skipped +=
            executed.skipped.iter().filter(|(place, ..)| sent[*place].origin != HOSTILE).count() as u64;
        self.summary.cautious_blocks += u64::from(self.origins.is_any_cautious());

        self.check_honest_allowances()?;
        self.check_fees(&ordered, &executed)
    }

    fn check_honest_allowances(&mut self) -> Result<(), String> {
        for origin in HONEST {
            let used = FULL - self.chain.registry().allowances().of(owner(origin));
            let used_by_votes = EXEMPTION * self.chain.account(owner(origin)).nonce.cast_signed();
            self.summary.honest_use_max = self.summary.honest_use_max.max(used);
            if used > FULL / 2 + used_by_votes {
                return Err(format!(
                    "D9: customers have used {used} of an honest allowance by {}",
                    self.chain.height()
                ));
            }
        }
        Ok(())
    }

    /// Checks each transaction that was charged for entries. They are accounts, which cost nothing at the price of 1, and
    /// key lists.
    fn check_fees(&mut self, ordered: &[Ordered<'_>], executed: &Executed) -> Result<(), String> {
        let is_capped =
            |(receipt, _): &&(bizra_ledger::Receipt, usize)| receipt.failure == Some(Failure::EntryChargeUnpaid);
        self.summary.capped += executed.receipts.iter().filter(is_capped).count() as u64;

        for (moment, effect) in &executed.effects {
            let (Moment::With(index), Effect::EntriesCharged { amount }) = (moment, effect) else { continue };
            let (_, place) = executed.receipts[*index as usize];
            let transaction = AnyTransaction::decode_any(ordered[place].bytes).map_err(|error| error.to_string())?;
            let key_lists = match &transaction.action {
                AnyAction::Atomic { actions, .. } => {
                    actions.iter().filter(|action| matches!(action.instruction, Instruction::SetKeys(_))).count()
                }
                _ => 0,
            };

            let cap = transaction.terms.fee;
            if POLICY.minimum_fee + amount > cap + KEY_LIST_UNITS * key_lists as u64 {
                return Err(format!("A9: a transaction with the fee {cap} has paid {amount} for entries"));
            }
        }
        Ok(())
    }
}
