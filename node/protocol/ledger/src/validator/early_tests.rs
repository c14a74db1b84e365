//! Tests of early cut-offs (E9), on a chain whose every block is executed.
#![allow(clippy::unwrap_used, clippy::panic)]

use std::collections::BTreeMap;

use bizra_proto::parameters::Parameters;
use bizra_proto::policy::{Admission, Policy};
use bizra_simplex::types::{Digest, Epoch, Signature, View};
use bizra_simplex::{Block, Protocol, Reputation};
use bizra_transaction::{Address, Ballot, KeyProof, Operation};

use super::budgets::{BUDGET_CUTOFFS, REFILL_ERAS};
use super::early::{REQUESTED_SETS_MAX, SETS_MAX};
use super::*;

#[path = "quorum_tests.rs"]
mod quorum;

const ERA_BLOCKS: u64 = 10_240;
const UNBONDING_ERAS: u64 = 2;
const PRICE: u64 = 1_000;

fn address(owner: u8) -> Address {
    Address([owner; 32])
}

/// A chain whose five genesis members have the owners 1 to 5, and a staked power of 1 each.
struct Chain {
    registry: Registry,
    entries: BTreeMap<EntryKey, Vec<u8>>,
    genesis: Parameters,
    height: u64,
    /// The heights of the early cut-offs.
    early: Vec<u64>,
    keys_made: u64,
    /// What the last operation has paid out.
    paid: u64,
}

impl Chain {
    fn new(admission: Admission) -> Self {
        Self::with(admission, Protocol::LATEST, UNBONDING_ERAS as u32)
    }

    fn with(admission: Admission, protocol: Protocol, unbonding_epochs: u32) -> Self {
        let member = |owner: u8| {
            let leader_record = LeaderRecord::default();
            (
                Member {
                    owner: address(owner),
                    name: format!("v{owner}"),
                    consensus_key: [owner; 32],
                    power: 1,
                    leader_record,
                },
                PRICE,
            )
        };
        let protocol_version = protocol.version().0;
        let genesis =
            Parameters { epoch_blocks: ERA_BLOCKS, unbonding_epochs, protocol_version, ..Parameters::default() };
        let policy = Policy { admission, minimum_fee: 0 };

        let mut entries = BTreeMap::new();
        let registry = Registry::genesis((1..=5).map(member).collect(), genesis, policy, &mut entries).unwrap();
        Self { registry, entries, genesis, height: 0, early: Vec::new(), keys_made: 0, paid: 0 }
    }

    fn latest(&self) -> &ValidatorSetRecord {
        self.registry.latest().unwrap()
    }

    fn rules(&self) -> bizra_simplex::Rules {
        Protocol::known(bizra_simplex::Version(self.latest().version)).unwrap().rules()
    }

    fn execute(&mut self, owner: u8, operation: &Operation) -> SideEffects {
        let mut notes = SideEffects::default();
        let mut turn = OperationContext {
            rules: self.rules(),
            entries: &mut self.entries,
            height: self.height,
            recent_block: &|_| Some(Digest::default()),
            domain: &|_| Digest([0xaa; 32]),
            verify: &|_, _, _| true,
            proof_checks: &mut ProofChecks::default(),
            notes: &mut notes,
        };
        let funds = 1 << 40;
        let mut balance = funds;
        let mut money = StakeTotals { staked: funds, slashed: 0 };
        self.registry.execute(operation, address(owner), &mut balance, &mut money, &mut turn).unwrap();
        self.paid = balance.saturating_sub(funds);
        notes
    }

    fn new_key(&mut self) -> KeyProof {
        self.keys_made += 1;
        let public_key = EntryKey::numbered(Domain::Keys, self.keys_made).id();
        KeyProof { public_key, height: 1, block: Digest::default(), signature: Signature([0; 64]) }
    }

    /// Requests a rotation, and returns the new key.
    fn rotate(&mut self, owner: u8) -> [u8; 32] {
        let proof = self.new_key();
        let key = proof.public_key;
        self.execute(owner, &Operation::RotateConsensusKey(proof));
        key
    }

    fn join(&mut self, owner: u8) {
        self.execute(owner, &Operation::ReserveStake { amount: PRICE });
        self.execute(owner, &Operation::RegisterValidator { name: format!("v{owner}") });
        let proof = self.new_key();
        self.execute(owner, &Operation::ActivateValidator(proof));
    }

    fn approve(&mut self, voters: impl IntoIterator<Item = u8>, owner: u8, power_max: u64) {
        for voter in voters {
            let ballot = Ballot::ApproveValidator { owner: address(owner), power_max };
            self.registry.vote(ballot, None, address(voter), &mut self.entries).unwrap();
        }
    }

    fn key_of(&self, owner: u8) -> Option<[u8; 32]> {
        self.latest().of_owner(&address(owner)).map(|member| member.consensus_key)
    }

    /// Executes empty blocks of the latest set's epoch.
    fn run(&mut self, blocks: u64) {
        for _ in 0..blocks {
            self.height += 1;
            let epoch = Epoch(self.latest().epoch);
            let rules = self.rules();
            if self.height == self.registry.next_scheduled_cutoff().unwrap() {
                self.registry.cut_off(self.height, epoch, rules, &mut self.entries).unwrap();
            } else if self.registry.cut_off_early(self.height, epoch, rules, &mut self.entries).unwrap().is_some() {
                self.early.push(self.height);
            }
        }
    }

    fn run_until(&mut self, height: u64) {
        self.run(height - self.height);
    }

    /// Lets an owner rotate its key at every opportunity.
    fn rotate_until(&mut self, owner: u8, height: u64) {
        while self.height < height {
            self.rotate(owner);
            self.run(16.min(height - self.height));
        }
    }

    /// Replaces the registry with one that is loaded from the entries, to check that they hold all of its state.
    fn reload(&mut self) {
        let loaded = Registry::load(&self.genesis, self.entries.clone().into_iter().map(Ok)).unwrap();
        assert_eq!(loaded.early_cutoffs(), self.registry.early_cutoffs());
        self.registry = loaded;
    }

    /// Lets every member of the latest set, except that of `dead`, lead its views among the first 40.
    fn lead_without(&mut self, dead: u8) {
        let set = self.latest().clone();
        let leaders = set.validator_set().unwrap();
        for view in (1..=40).map(View) {
            let proposer = leaders.leader(view);
            if set.members[usize::from(proposer.0)].owner != address(dead) {
                let block = Block { epoch: Epoch(set.epoch), view, proposer, ..Block::genesis(Digest::default(), 0) };
                self.registry.note_turns(&block, &mut self.entries).unwrap();
            }
        }
    }
}

#[test]
fn a_change_takes_effect_at_the_next_checkpoint_and_is_complete_one_short_epoch_later() {
    for admission in [Admission::Approval, Admission::Stake] {
        let mut chain = Chain::new(admission);
        chain.run(100);
        let key = chain.rotate(2);
        chain.run_until(112);
        assert_eq!((chain.latest().epoch, chain.key_of(2)), (1, Some(key)));

        chain.run_until(ERA_BLOCKS);
        assert_eq!(chain.early, [112, 144]);
        assert_eq!((chain.latest().epoch, chain.latest().cutoff), (3, ERA_BLOCKS));
        assert_eq!(chain.registry.era().unwrap(), 1);
    }
}

#[test]
fn before_version_7_a_change_waits_for_the_scheduled_cutoff() {
    let mut chain = Chain::with(Admission::Approval, Protocol::V6, 2);
    let key = chain.rotate(2);
    chain.run_until(2 * ERA_BLOCKS);
    assert_eq!((chain.key_of(2), chain.early.len()), (Some(key), 0));
    assert!(!chain.entries.contains_key(&EntryKey::single(Domain::EarlyCutoffs)));
}

#[test]
fn only_a_change_that_a_cutoff_would_make_ends_an_epoch() {
    let mut chain = Chain::new(Admission::Approval);
    chain.join(9);
    let approval = Ballot::ApproveValidator { owner: address(9), power_max: 1 };
    for voter in 1..=3 {
        chain.registry.vote(approval, None, address(voter), &mut chain.entries).unwrap();
    }
    chain.run(200);
    assert_eq!(chain.early, [0; 0], "too few owners have approved");

    chain.registry.vote(approval, None, address(4), &mut chain.entries).unwrap();
    chain.run(200);
    assert_eq!((chain.early.as_slice(), chain.key_of(9).is_some()), (&[208, 240][..], true));

    // The third departure would leave fewer than four members (E4).
    for owner in [9, 5, 4] {
        chain.execute(owner, &Operation::DeactivateValidator);
        chain.run(200);
    }
    assert_eq!((chain.early.len(), chain.latest().members.len()), (6, 4));
}

#[test]
fn no_epoch_ends_early_near_a_scheduled_cutoff_or_before_its_set_is_voting() {
    let mut chain = Chain::new(Admission::Approval);
    chain.run_until(ERA_BLOCKS - 32);
    chain.rotate(2);
    chain.run(200);
    assert_eq!(chain.early, [ERA_BLOCKS + 32], "only the cut-off that completes the change");

    chain.rotate(2);
    let rules = chain.rules();
    let ending = Epoch(chain.latest().epoch - 1);
    let cutoff = chain.registry.cut_off_early(ERA_BLOCKS + 256, ending, rules, &mut chain.entries).unwrap();
    assert!(cutoff.is_none());
}

#[test]
fn an_owner_that_keeps_changing_spends_its_budget_and_delays_no_other_member() {
    for (admission, budgets) in [(Admission::Approval, 1), (Admission::Stake, 2)] {
        let mut chain = Chain::new(admission);
        chain.rotate_until(1, ERA_BLOCKS);
        // Each rotation is paid in full, also if its cut-off completes the one before.
        assert_eq!(chain.early.len() as u64, budgets * BUDGET_CUTOFFS / 2 + 1, "{admission:?}");

        chain.reload();
        chain.early.clear();
        chain.rotate_until(1, 9 * ERA_BLOCKS);
        assert_eq!(chain.early.len(), 8, "only the cut-offs that complete a scheduled one, {admission:?}");

        let key = chain.rotate(2);
        chain.rotate_until(1, chain.height + 32);
        assert_eq!(chain.key_of(2), Some(key), "{admission:?}");
    }
}

#[test]
fn in_version_7_each_early_cutoff_takes_one_unit_of_a_budget() {
    for (admission, budgets) in [(Admission::Approval, 1), (Admission::Stake, 2)] {
        let mut chain = Chain::with(admission, Protocol::V7, 2);
        chain.rotate_until(1, ERA_BLOCKS);
        assert_eq!(chain.early.len() as u64, budgets * BUDGET_CUTOFFS, "{admission:?}");

        chain.reload();
        chain.early.clear();
        chain.rotate_until(1, ERA_BLOCKS + 2 * REFILL_ERAS * ERA_BLOCKS);
        assert_eq!(chain.early.len() as u64, budgets * 2, "{admission:?}");

        // An older request to rotate goes first, if both do not fit (E3).
        let key = chain.rotate(2);
        chain.rotate_until(1, chain.height + 96);
        assert_eq!(chain.key_of(2), Some(key), "{admission:?}");
    }
}

#[test]
fn an_older_change_of_an_owner_without_a_budget_does_not_delay_a_repair() {
    for admission in [Admission::Approval, Admission::Stake] {
        let mut chain = Chain::new(admission);
        chain.rotate_until(1, ERA_BLOCKS / 2);
        let unpaid = chain.rotate(1);
        chain.run(64);
        assert_ne!(chain.key_of(1), Some(unpaid), "{admission:?}");

        // Only one of the two rotations fits (E3).
        let key = chain.rotate(2);
        chain.run(16);
        assert_eq!(chain.key_of(2), Some(key), "{admission:?}");
    }
}

#[test]
fn joining_by_stake_gains_no_budget() {
    let mut chain = Chain::new(Admission::Stake);
    for owner in 10..40 {
        chain.join(owner);
        chain.run(64);
        chain.lead_without(0);
        chain.rotate_until(owner, chain.height + 128);
        chain.execute(owner, &Operation::DeactivateValidator);
        chain.run(64);
    }
    assert!((BUDGET_CUTOFFS / 2..=BUDGET_CUTOFFS).contains(&(chain.early.len() as u64)), "{:?}", chain.early);
}

#[test]
fn early_epochs_do_not_shorten_the_unbonding_period() {
    let mut chain = Chain::new(Admission::Approval);
    chain.execute(9, &Operation::ReserveStake { amount: 7 });
    let announced = chain.execute(9, &Operation::ReleaseStake { amount: 7 }).matures;
    assert_eq!(announced, Some(UNBONDING_ERAS + 1));

    let payout = (UNBONDING_ERAS + 1) * ERA_BLOCKS;
    chain.rotate_until(1, payout - 1);
    chain.execute(9, &Operation::ReleaseStake { amount: 0 });
    let earliest = chain.registry.early_cutoffs().earliest_epoch(UNBONDING_ERAS + 1);
    assert_eq!((chain.paid, earliest), (0, chain.latest().epoch + 1));
    assert!(chain.latest().epoch > BUDGET_CUTOFFS / 2);

    chain.run(1);
    chain.execute(9, &Operation::ReleaseStake { amount: 0 });
    assert_eq!(chain.paid, 7);
}

#[test]
fn a_set_is_retained_for_as_many_blocks_as_without_early_epochs() {
    let mut chain = Chain::new(Admission::Approval);
    chain.rotate_until(1, 1_000);
    let last_of_first_era = chain.latest().epoch + 2;

    chain.run_until((UNBONDING_ERAS + 2) * ERA_BLOCKS);
    assert!(chain.registry.set(0).is_some());
    chain.run(ERA_BLOCKS);
    let oldest = (0..=last_of_first_era + 1).find_map(|epoch| chain.registry.set(epoch)).unwrap();
    assert_eq!(oldest.cutoff, ERA_BLOCKS);
}

#[test]
fn requests_leave_room_in_the_state_for_the_sets_of_a_quorum() {
    for (sets, cutoffs) in [(REQUESTED_SETS_MAX, 2), (SETS_MAX, 0)] {
        let mut chain = Chain::with(Admission::Approval, Protocol::LATEST, 1_024);
        let first = chain.latest().clone();
        for epoch in 1..sets as u64 {
            chain.registry.sets_mut().insert(epoch, ValidatorSetRecord { epoch, cutoff: 1, ..first.clone() }.into());
        }
        chain.rotate_until(1, 500);
        assert_eq!(chain.early, [0; 0]);

        chain.approve(1..=4, 5, 0);
        chain.run(500);
        assert_eq!(chain.early.len(), cutoffs);
    }
}

#[test]
fn only_a_whole_era_changes_a_reputation_or_fails_a_probation() {
    let mut chain = Chain::new(Admission::Stake);
    chain.join(9);
    for _ in 0..8 {
        chain.rotate(1);
        chain.run(64);
        chain.lead_without(9);
    }
    let newcomer = |chain: &Chain| chain.latest().of_owner(&address(9)).map(|member| member.leader_record.reputation);
    assert_eq!((chain.early.len(), newcomer(&chain)), (16, Some(Reputation::FULL)));

    chain.run_until(ERA_BLOCKS);
    assert!(newcomer(&chain).is_some_and(|reputation| reputation != Reputation::FULL));

    // An early cut-off in the last era does not hide that it was a member throughout.
    chain.rotate(1);
    chain.run(100);
    chain.lead_without(9);
    chain.run_until(2 * ERA_BLOCKS);
    assert_eq!(newcomer(&chain), None);
}

#[test]
fn a_member_that_left_and_joined_again_in_one_era_does_not_fail_its_probation() {
    let mut chain = Chain::new(Admission::Stake);
    chain.run(ERA_BLOCKS);
    chain.lead_without(5);
    chain.execute(5, &Operation::DeactivateValidator);
    chain.run_until(2 * ERA_BLOCKS - 64);
    assert_eq!(chain.key_of(5), None);

    let proof = chain.new_key();
    chain.execute(5, &Operation::ActivateValidator(proof));
    chain.run_until(2 * ERA_BLOCKS);
    assert_eq!(chain.registry.standing(address(5)).probation, Probation::Serving);
}

#[test]
fn the_epochs_that_a_restart_skips_are_not_eras() {
    for (protocol, era) in [(Protocol::V6, 500), (Protocol::V7, 2)] {
        let mut chain = Chain::with(Admission::Approval, protocol, 2);
        chain.run(ERA_BLOCKS + 100);
        let set = ValidatorSetRecord { epoch: 500, cutoff: chain.height + 1, ..chain.latest().clone() };
        chain.registry.restart(set, 1, &mut chain.entries).unwrap();
        chain.reload();
        assert_eq!(chain.registry.next_scheduled_cutoff().unwrap(), (era + 1) * ERA_BLOCKS, "{protocol:?}");
    }
}
