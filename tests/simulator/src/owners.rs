//! Validator owners and their requests: to join, leave, rotate a key, change stake report an equivocation or vote. Every
//! request is a real transaction, chosen from the state of the oracle's ledger. Byzantine validators stay below a third
//! of the power, whichever requests take effect and in whichever order.

use std::collections::BTreeMap;

use bizra_ledger::{Probation, Validator, ValidatorSetRecord, ValidatorStatus};
use bizra_proto::policy::{Admission, Policy};
use bizra_simplex::SignedVote;
use bizra_transaction::{Ballot, Equivocation, KeyProof, Operation};

use crate::accounts::{FUNDED_HOSTILE, address, ballot, operation};
use crate::assets::TRADER_REQUESTS;
use crate::hostile::HOSTILE_REQUESTS;
use crate::hostile_owner::HOSTILE_CHANGES;
use crate::ledger::{Ledger, STAKE_PER_POWER, name_of};
use crate::queue::Scheduled;
use crate::random::Random;
use crate::schedule::{key_of, node_of};
use crate::world::World;

/// The average number of owner requests in an era.
const REQUESTS_PER_ERA: u64 = 8;

/// The number of blocks after which an unexecuted request expires.
const EXPIRY_BLOCKS: u64 = 24;

/// The power limit that honest owners approve for each other. No stake reaches it.
const GENEROUS_LIMIT: u64 = 1 << 20;

/// The owners' state.
#[derive(Default)]
pub(crate) struct Owners {
    /// The pending request of each owner: its expiry height, its nonce, and the lowest power that may result.
    pending: BTreeMap<usize, (u64, u64, u64)>,
    /// An equivocation that an owner may report.
    equivocation: Option<(SignedVote, SignedVote)>,
    /// The height up to which requests have been generated.
    height: u64,
}

/// Returns the power of an owner's validator in the latest set, and the power that the owner has requested.
fn power(ledger: &Ledger, latest: &ValidatorSetRecord, owner: usize) -> (u64, u64) {
    let now = latest.of_owner(&address(owner)).map_or(0, |member| member.power);
    let wanted = ledger
        .validator(owner)
        .filter(|known| known.status == ValidatorStatus::Active)
        .map_or(0, |known| known.granted_power + ledger.stake(owner).reserved / STAKE_PER_POWER);
    (now, wanted)
}

impl World {
    /// Generates the requests of owners, hostile accounts and traders at random for each newly executed block.
    pub(crate) fn orders(&mut self) {
        let owners = self.scenario.schedule.blocks().map(|blocks| 1_000 * REQUESTS_PER_ERA / blocks);
        let changes = self.scenario.hostile_owner.map(|_| HOSTILE_CHANGES);
        let hostile = self.scenario.hostile_accounts.then_some(HOSTILE_REQUESTS);
        let traders = self.scenario.hostile_accounts.then_some(TRADER_REQUESTS);
        let expulsions = (self.scenario.expels && owners.is_some()).then(|| self.expulsion_votes());
        while self.owners.height < self.oracle.ledger().height() {
            self.owners.height += 1;
            for (per_thousand, request) in [
                (owners, Scheduled::Order),
                (changes, Scheduled::HostileChange),
                (expulsions, Scheduled::Expulsion),
                (hostile, Scheduled::HostileRequest),
                (traders, Scheduled::TraderRequest),
            ] {
                if per_thousand.is_some_and(|per_thousand| self.random.chance(per_thousand)) {
                    let delay = self.random.between(1, 100);
                    self.schedule(delay, request);
                }
            }
        }
    }

    /// Chooses a validator to submit to. A Byzantine one may drop the request.
    pub(crate) fn entry_node(&mut self) -> Option<usize> {
        let validators: Vec<usize> = (0..self.nodes.len()).filter(|node| self.nodes[*node].is_validator()).collect();
        (!validators.is_empty()).then(|| self.random.pick(&validators))
    }

    /// True if the node's current epoch has ballots. Otherwise, a real node would not admit them.
    pub(crate) fn takes_ballots(&self, node: usize) -> bool {
        self.nodes[node].driver.as_ref().is_some_and(|driver| driver.core().config().protocol.rules().has_ballots())
    }

    /// Stores conflicting votes that an owner may report.
    pub(crate) fn may_report(&mut self, first: SignedVote, second: SignedVote) {
        self.owners.equivocation = Some((first, second));
    }

    /// Lets a random owner vote or make a request.
    pub(crate) fn order(&mut self) {
        let owner = self.random.index(self.nodes.len());
        let Some(node) = self.entry_node().filter(|_| !self.healed && self.is_idle(owner)) else { return };
        if let Some(vote) = self.vote(owner).filter(|_| self.takes_ballots(node)) {
            self.say(owner, || format!("votes {vote:?}"));
            self.submit(owner, node, u64::MAX, |nonce, until| ballot(owner, nonce, until, &vote));
        } else if let Some((wanted, least)) = self.choose(owner) {
            self.say(owner, || format!("orders {wanted:?}"));
            self.submit(owner, node, least, |nonce, until| operation(owner, nonce, until, &wanted));
        }
    }

    /// Lets an owner rotate its validator to the key that it already has. This needs a proof check and changes nothing.
    pub(crate) fn confirm_key(&mut self, node: usize) {
        let owner = self.random.index(self.nodes.len());
        let ledger = self.oracle.ledger();
        let key = ledger.validator(owner).and_then(|validator| validator.consensus_key);
        let Some(proof) = key.and_then(|key| proof_of(ledger, owner, node_of(key))) else { return };
        if self.is_idle(owner) {
            let rotation = Operation::RotateConsensusKey(proof);
            self.submit(owner, node, u64::MAX, |nonce, until| operation(owner, nonce, until, &rotation));
        }
    }

    /// True if the owner has no request that may still be executed.
    pub(crate) fn is_idle(&mut self, owner: usize) -> bool {
        let ledger = self.oracle.ledger();
        self.owners
            .pending
            .retain(|owner, (until, nonce, _)| ledger.height() <= *until && ledger.account(*owner).nonce == *nonce);
        !self.owners.pending.contains_key(&owner)
    }

    /// Submits the transaction that `sign` makes from a nonce and an expiry height. `least` is the lowest power that may
    /// result.
    pub(crate) fn submit(&mut self, owner: usize, node: usize, least: u64, sign: impl FnOnce(u64, u64) -> Vec<u8>) {
        let ledger = self.oracle.ledger();
        let (nonce, until) = (ledger.account(owner).nonce, ledger.height() + EXPIRY_BLOCKS);
        self.owners.pending.insert(owner, (until, nonce, least));
        self.inject_at(node, &sign(nonce, until));
    }

    /// Sometimes chooses a ballot for a member's owner. Honest owners approve each other, and Byzantine owners approve a
    /// hostile account.
    fn vote(&mut self, owner: usize) -> Option<Ballot> {
        let ledger = self.oracle.ledger();
        ledger.latest()?.of_owner(&address(owner)).filter(|_| self.random.chance(600))?;
        let approve =
            |candidate: usize| Ballot::ApproveValidator { owner: address(candidate), power_max: GENEROUS_LIMIT };
        let policy = ledger.policy();
        if policy.admission == Admission::Stake {
            let approval = Policy { admission: Admission::Approval, ..policy };
            return self.scenario.adopts_approval.then_some(Ballot::UpdatePolicy(approval));
        }
        if self.nodes[owner].adversary.is_some() {
            return self.random.chance(300).then(|| approve(FUNDED_HOSTILE.start));
        }
        let limited = |candidate: &usize| ledger.standing(*candidate).power_limit < GENEROUS_LIMIT;
        (0..self.nodes.len()).rfind(limited).map(approve)
    }

    /// Chooses an owner's request, and returns it with the lowest power that may result.
    fn choose(&mut self, owner: usize) -> Option<(Operation, u64)> {
        let Self { random, oracle, owners, nodes, .. } = self;
        let ledger = oracle.ledger();
        let is_bad = |node: usize| nodes[node].adversary.is_some();
        let latest = ledger.latest()?;
        let (now, wanted) = power(ledger, latest, owner);
        let stake = ledger.stake(owner);
        // The upper bound of the Byzantine power, and the lower bound of the honest power.
        let byzantine_power: u64 = (0..nodes.len())
            .filter(|owner| is_bad(*owner))
            .map(|owner| {
                let (now, wanted) = power(ledger, latest, owner);
                now.max(wanted)
            })
            .sum();
        // A validator on probation may be removed without a request.
        let proven = |owner: usize| match ledger.standing(owner).probation {
            Probation::None => power(ledger, latest, owner).0,
            Probation::Serving | Probation::Failed => 0,
        };
        let least = |owner: usize| {
            let (now, wanted) = (proven(owner), power(ledger, latest, owner).1);
            owners.pending.get(&owner).map_or(u64::MAX, |(.., least)| *least).min(now).min(wanted)
        };
        let others: u64 = (0..nodes.len()).filter(|other| !is_bad(*other) && *other != owner).map(least).sum();
        let is_safe = |left: u64| is_bad(owner) || others + left.min(proven(owner)) > 2 * byzantine_power;
        let validator = ledger.validator(owner);
        // Most requests should fit eventually. One that would reach a third of the power waits forever (E3, E4).
        let total = latest.total_power();
        let units = |random: &mut Random| match validator {
            None => random.between(total / 6, total / 4).max(1),
            Some(_) if random.chance(150) => random.between(1, total / 4),
            Some(_) => random.between(1, 2),
        };
        let more = |random: &mut Random| Operation::ReserveStake {
            // A Byzantine validator stakes only so that it can be slashed, not to gain power.
            amount: if is_bad(owner) { 20_u64.saturating_sub(stake.reserved) } else { units(random) * STAKE_PER_POWER },
        };
        if let Some((first, second)) = owners.equivocation.take_if(|_| random.chance(200)) {
            let set = ledger.set(first.vote.epoch.0)?;
            let public_key = set.members.get(usize::from(first.signer.0))?.consensus_key;
            let (first, second) = ((first.vote, first.signature), (second.vote, second.signature));
            return Some((Operation::ReportEquivocation(Equivocation { public_key, first, second }), now.min(wanted)));
        }
        // Stake before the equivocation is detected, so that there is something to slash.
        if is_bad(owner) && stake.reserved == 0 && validator.is_some() {
            return Some((more(random), 0));
        }
        let Some(Validator { status, granted_power, .. }) = validator else {
            let ready = stake.reserved >= STAKE_PER_POWER || is_bad(owner);
            let wanted = if ready { Operation::RegisterValidator { name: name_of(owner) } } else { more(random) };
            return Some((wanted, 0));
        };
        // One node stays free for rotations.
        let active =
            |owner: &usize| ledger.validator(*owner).is_some_and(|known| known.status == ValidatorStatus::Active);
        let worth = granted_power + stake.reserved / STAKE_PER_POWER;
        let crowded = (0..nodes.len()).filter(active).count() + 1 >= nodes.len();
        match status {
            ValidatorStatus::Jailed => Some((Operation::DeregisterValidator, 0)),
            ValidatorStatus::Inactive => match random.below(8) {
                0 if !is_bad(owner) && is_safe(0) => Some((Operation::DeregisterValidator, 0)),
                1 if 4 * worth < total => Some((more(random), 0)),
                _ if crowded => None,
                _ => {
                    let proof = Self::proof(random, ledger, owner, nodes.len(), is_bad)?;
                    Some((Operation::ActivateValidator(proof), 0))
                }
            },
            ValidatorStatus::Active => match random.below(8) {
                0 | 1 if is_safe(0) && (crowded || random.chance(300)) => Some((Operation::DeactivateValidator, 0)),
                2..=4 if !is_bad(owner) => {
                    let proof = Self::proof(random, ledger, owner, nodes.len(), is_bad)?;
                    Some((Operation::RotateConsensusKey(proof), wanted))
                }
                5 if 4 * worth <= total => Some((more(random), wanted)),
                6 if stake.reserved > 0 => {
                    let amount = random.between(0, stake.reserved);
                    let left = wanted.saturating_sub(amount.div_ceil(STAKE_PER_POWER));
                    is_safe(left).then_some((Operation::ReleaseStake { amount }, left))
                }
                7 if !stake.unbonding.is_empty() => Some((Operation::ReleaseStake { amount: 0 }, wanted)),
                _ => None,
            },
        }
    }

    /// Chooses a key for an owner's validator. It belongs to a node that is honest if the owner's is, and is usually
    /// unused.
    fn proof(
        random: &mut Random,
        ledger: &Ledger,
        owner: usize,
        nodes: usize,
        is_bad: impl Fn(usize) -> bool,
    ) -> Option<KeyProof> {
        let node = if is_bad(owner) {
            owner
        } else {
            let used = |node: &usize| {
                let key = Some(key_of(*node).0);
                let active = |known: &Validator| known.status == ValidatorStatus::Active;
                (0..nodes)
                    .filter_map(|other| ledger.validator(other).filter(active))
                    .any(|known| known.consensus_key == key)
            };
            let free: Vec<usize> = (0..nodes).filter(|node| !is_bad(*node) && !used(node)).collect();
            // Occasionally choose a key that is in use, which the ledger must reject.
            if free.is_empty() || random.chance(30) {
                (0..nodes).find(|node| !is_bad(*node))?
            } else {
                random.pick(&free)
            }
        };
        proof_of(ledger, owner, node)
    }
}

/// Returns a node's proof that its key belongs to an owner.
pub(crate) fn proof_of(ledger: &Ledger, owner: usize, node: usize) -> Option<KeyProof> {
    let (height, block) = (ledger.height(), ledger.last_block()?);
    let signature = ledger.sign(node, &KeyProof::message(address(owner), height, block))?;
    Some(KeyProof { public_key: key_of(node).0, height, block, signature })
}
