//! Tests of what a quorum decides: it takes effect at the next checkpoint (E9), can expel a member (E4), and admits a
//! newcomer on probation (E8).

use bizra_proto::capacity::{AssetCreators, Capacity};

use super::*;

#[test]
fn a_member_that_has_spent_its_budget_is_expelled_at_the_next_checkpoint() {
    let mut chain = Chain::new(Admission::Approval);
    chain.rotate_until(5, 4_000);
    chain.approve(1..=4, 5, 0);
    chain.rotate_until(5, 4_016);
    assert_eq!(chain.key_of(5), None);
}

#[test]
fn a_jailed_member_that_has_spent_its_budget_leaves_at_the_next_checkpoint() {
    let mut chain = Chain::new(Admission::Approval);
    chain.rotate_until(5, 4_000);
    let jailed = Validator { status: ValidatorStatus::Jailed, ..chain.registry.validators[&address(5)].clone() };
    chain.registry.put(address(5), jailed, &mut chain.entries).unwrap();
    chain.run(16);
    assert_eq!(chain.key_of(5), None);
}

#[test]
fn four_members_expel_one_and_the_other_three_admit_a_fourth() {
    let mut chain = Chain::new(Admission::Approval);
    chain.approve(1..=4, 5, 0);
    chain.run(64);
    chain.approve(1..=3, 4, 0);
    chain.run(64);
    assert_eq!(chain.latest().members.len(), 3);

    chain.join(9);
    chain.approve(1..=3, 9, 1);
    chain.run(64);
    assert!(chain.key_of(9).is_some());
}

#[test]
fn a_vote_on_any_subject_ends_one_epoch() {
    let votes: [fn(&mut Chain, u8); 3] = [
        |chain, voter| {
            let ballot = Ballot::UpdatePolicy(Policy { minimum_fee: 7, ..chain.registry.policy() });
            chain.registry.vote(ballot, None, address(voter), &mut chain.entries).unwrap();
        },
        |chain, voter| {
            let ballot = Ballot::UpdatePolicy(chain.registry.policy());
            let capacity = Capacity { asset_creators: AssetCreators::Owners, ..Capacity::DEFAULT };
            chain.registry.vote(ballot, Some(capacity), address(voter), &mut chain.entries).unwrap();
        },
        |chain, voter| {
            let parameters = Parameters { slash_per_mille: 7, ..chain.genesis };
            chain.execute(voter, &Operation::UpdateParameters(parameters));
        },
    ];
    for vote in votes {
        let mut chain = Chain::new(Admission::Approval);
        (1..=3).for_each(|voter| vote(&mut chain, voter));
        chain.run(100);
        vote(&mut chain, 4);
        chain.run(500);
        assert_eq!(chain.early, [112]);
    }
}

#[test]
fn an_approved_candidate_waits_while_absent_ones_would_reach_a_third() {
    let mut chain = Chain::new(Admission::Approval);
    for candidate in [8, 9] {
        chain.join(candidate);
    }
    chain.approve(1..=4, 5, 0);
    chain.run(64);
    for candidate in [8, 9] {
        chain.approve(1..=4, candidate, 1);
    }

    chain.run(500);
    assert_eq!((chain.key_of(8).is_some(), chain.key_of(9).is_some()), (true, false));

    chain.lead_without(0);
    chain.run(16);
    assert!(chain.key_of(9).is_some());
}

#[test]
fn only_a_limit_that_a_quorum_has_voted_for_outlasts_a_failed_probation() {
    for (admission, limit) in [(Admission::Approval, 1), (Admission::Stake, 0)] {
        let mut chain = Chain::new(admission);
        chain.join(9);
        if admission == Admission::Approval {
            chain.approve(1..=4, 9, 1);
        }
        chain.run(100);
        for voter in 1..=5 {
            let ballot = Ballot::UpdatePolicy(Policy { admission: Admission::Approval, minimum_fee: 0 });
            chain.registry.vote(ballot, None, address(voter), &mut chain.entries).unwrap();
        }

        chain.run_until(ERA_BLOCKS + 100);
        chain.reload();
        chain.lead_without(9);
        chain.run_until(2 * ERA_BLOCKS);
        let standing = chain.registry.standing(address(9));
        assert_eq!((chain.key_of(9), standing.probation, standing.power_limit), (None, Probation::Failed, limit));
    }
}
