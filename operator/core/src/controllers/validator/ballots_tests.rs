#![allow(clippy::unwrap_used, clippy::panic)]

use std::collections::BTreeMap;

use bizra_proto::policy::Policy;
use bizra_simplex::Protocol;
use proptest::prelude::*;

use super::*;
use crate::{
    api::{self, SagaStep},
    controllers::{
        fixtures::network,
        validator::{
            test_chain::{ERA_BLOCKS, VERSIONS, total_funds},
            test_network::{BALANCE, Fault, OUTSIDER, PRICE, World, address, name},
        },
    },
};

#[test]
fn a_validator_joins_in_one_epoch_with_one_vote_from_each_member_who_all_stay_ready() {
    let mut world = World::new(api::Admission::Approval, 0);
    world.settle();
    world.create(4);
    for _ in 0..20 {
        (0..5).for_each(|ordinal| world.reconcile(ordinal, None));
        world.finalize();
        assert!((0..4).all(|ordinal| world.ready(ordinal).code == "Active"));
    }
    assert_eq!(
        (world.ready(4).code.as_str(), world.status(4).requested_power_limit.as_deref()),
        ("Approving", Some("1"))
    );
    world.run(1);
    assert_eq!((world.ready(4).code.as_str(), world.status(4).requested_power_limit), ("Active", None));
    world.run(2);
    assert!((0..4).all(|ordinal| world.steps(ordinal) == [SagaStep::ApproveValidator]), "{:?}", world.applied);
}

#[test]
fn records_from_before_a_cut_off_cause_no_vote_for_what_the_cut_off_approved() {
    // The cut-off either admits a fifth validator, or begins admission by approval.
    for admission in [api::Admission::Approval, api::Admission::Stake] {
        let mut world = World::new(admission, 0);
        world.network.spec.admission = api::Admission::Approval;
        if admission == api::Admission::Approval {
            world.create(4);
        }
        world.settle();
        world.end_epoch();
        for ordinal in (0..5).chain(0..5) {
            world.reconcile(ordinal, Some(Fault::StaleHeight));
        }
        assert!(world.validators.keys().all(|ordinal| world.status(*ordinal).transaction.is_none()), "{admission:?}");
    }
}

#[test]
fn the_limit_follows_the_spec_and_not_the_stake_on_the_chain() {
    let mut world = World::new(api::Admission::Approval, 0);
    (4..7).for_each(|ordinal| world.create(ordinal));
    world.run(3);
    let restake = |world: &mut World, stake: u64| {
        world.validators.get_mut(&4).unwrap().spec.stake = stake.to_string();
        world.run(1);
        (world.record(4).power_limit, world.status(4).power.unwrap())
    };
    assert_eq!(restake(&mut world, 2 * PRICE), (2, "2".to_owned()));
    assert_eq!(restake(&mut world, PRICE), (1, "1".to_owned()));

    // The owner stakes more on its own, while the operator cannot undo it and a request is still in the status.
    world.keyless.insert(4);
    world.send(4, &Operation::Reserve(PRICE));
    world.validators.get_mut(&4).unwrap().status.as_mut().unwrap().requested_power_limit = Some("2".to_owned());
    world.applied.clear();
    world.run(2);
    assert_eq!((world.record(4).power_limit, &world.applied), (1, &BTreeMap::new()));
}

#[test]
fn the_operator_does_not_expel_one_of_four_validators_that_is_deleted() {
    let mut world = World::new(api::Admission::Approval, 0);
    world.settle();
    world.delete(3);
    world.run_eras(3);

    assert_eq!((world.powers(), world.record(3).power_limit), (vec![1; 4], 1));
    assert_eq!(world.ready(3).code, "Leaving");
}

#[test]
fn an_owner_without_a_validator_resource_is_not_approved_and_votes_for_it_are_left_alone() {
    let mut world = World::new(api::Admission::Approval, 0);
    for operation in [Operation::Reserve(PRICE), Operation::Register(name(OUTSIDER)), Operation::Activate] {
        world.send(OUTSIDER, &operation);
    }
    world.run(3);
    assert_eq!((world.powers(), &world.applied), (vec![1; 4], &BTreeMap::new()));
    let vote = Operation::Vote(Ballot::ApproveValidator { owner: address(OUTSIDER), power_max: 1 });
    (0..3).for_each(|ordinal| world.send(ordinal, &vote));
    world.run(1);
    assert_eq!(world.powers(), [1; 5]);
}

#[test]
fn without_enough_owner_keys_the_status_names_the_command_for_the_other_owners() {
    let mut world = World::new(api::Admission::Approval, 0);
    world.settle();
    world.keyless.extend([2, 3]);
    world.create(4);
    world.run(2);
    let Reason { code, message } = world.ready(4);
    assert_eq!((code.as_str(), world.powers()), ("AwaitingApproval", vec![1; 4]));
    let command = format!("at least 1 must each run: bizra-node validator approve {} --power 1", address(4));
    assert!(message.contains("power 2 of 4") && message.ends_with(&command), "{message}");
    world.send(3, &Operation::Vote(Ballot::ApproveValidator { owner: address(4), power_max: 1 }));
    world.run(1);
    assert_eq!(world.ready(4).code, "Active");
}

#[test]
fn a_validator_that_is_deleted_during_the_vote_leaves_no_approval() {
    // With two keys, the votes stay pending. With all, they could take effect after the deregistration.
    for keyless in [vec![], vec![2, 3]] {
        let mut world = World::new(api::Admission::Approval, 0);
        world.settle();
        world.keyless.extend(keyless);
        world.create(4);
        world.settle();
        assert_eq!(world.record(0).approvals.len(), 1);
        world.delete(4);
        world.run_eras(5);
        assert!(!world.validators.contains_key(&4));
        assert_eq!(world.record(4).power_limit, 0);
        assert!((0..4).all(|ordinal| world.record(ordinal).approvals.is_empty()));
    }
}

#[test]
fn an_upgraded_chain_gets_the_policy_of_the_spec_once_it_has_version_4() {
    let mut network = network("demo-1");
    network.spec.minimum_fee = Some("3".to_owned());
    let mut world = World::start(network, Protocol::V3, Policy::default());
    world.chain.upgrade_nodes();
    world.settle();
    assert_eq!(world.applied, BTreeMap::new());
    world.run(3);
    assert_eq!(world.chain.owner(address(0)).policy, Policy { admission: Admission::Approval, minimum_fee: 3 });
    assert!((0..4).all(|ordinal| world.steps(ordinal) == [SagaStep::UpdatePolicy]), "{:?}", world.applied);
    assert!((0..4).all(|ordinal| world.ready(ordinal).code == "Active"));
}

#[test]
fn a_running_chain_keeps_its_minimum_fee_unless_the_spec_states_one() {
    for (protocol, minimum_fee) in [(Protocol::V3, 0), (Protocol::V4, 0), (Protocol::LATEST, 0), (Protocol::LATEST, 7)]
    {
        // The operator votes for another admission mode, and that vote includes a fee.
        let mut world = World::start(network("demo-1"), protocol, Policy { admission: Admission::Stake, minimum_fee });
        world.chain.upgrade_nodes();
        world.run(3);
        assert_eq!(world.chain.owner(address(0)).policy, Policy { admission: Admission::Approval, minimum_fee });
        assert!((0..4).all(|ordinal| world.steps(ordinal) == [SagaStep::UpdatePolicy]), "{:?}", world.applied);
    }
}

#[test]
fn an_upgraded_chain_gets_the_capacity_of_the_spec_and_keeps_it_without_one() {
    let mut network = network("demo-1");
    let wanted = serde_json::json!({"entriesMax": 500, "assetCreators": "Owners"});
    network.spec.capacity = Some(serde_json::from_value(wanted).unwrap());
    let policy = network.spec.genesis_policy();
    let mut world = World::start(network, Protocol::V5, policy);
    world.chain.upgrade_nodes();
    world.settle();
    assert_eq!(world.applied, BTreeMap::new());
    world.run(3);
    assert!((0..4).all(|ordinal| world.steps(ordinal) == [SagaStep::UpdatePolicy]), "{:?}", world.applied);
    (world.network.spec.capacity, world.network.spec.minimum_fee) = (None, Some("3".to_owned()));
    world.run(2);
    let view = world.chain.owner(address(0));
    assert_eq!(view.policy.minimum_fee, 3);
    assert_eq!(view.capacity.to_string(), "entry price 1, at most 500 entries, asset creators Owners");
}

#[test]
fn a_reverted_spec_withdraws_the_vote_and_a_paused_network_casts_none() {
    let mut world = World::new(api::Admission::Approval, 0);
    world.network.spec.admission = api::Admission::Stake;
    world.settle();
    world.network.spec.admission = api::Admission::Approval;
    world.run(1);
    assert_eq!(world.chain.owner(address(0)).policy.admission, Admission::Approval);

    world.network.spec.reconciliation = Reconciliation::Paused;
    world.network.spec.admission = api::Admission::Stake;
    world.create(4);
    world.run(2);
    assert_eq!((world.ready(4).code.as_str(), world.steps(0).len()), ("Paused", 2));
}

#[test]
fn the_minimum_fee_is_paid_exactly_where_the_owner_is_not_exempt() {
    // Under approval, the limit also exempts the deregistration.
    for (admission, steps_paid) in [(api::Admission::Approval, 5), (api::Admission::Stake, 6)] {
        let mut world = World::new(admission, 10);
        world.create(4);
        world.run(1);
        assert_eq!((world.ready(4).code.as_str(), world.chain.fees()), ("Active", 30));
        world.delete(4);
        world.run_eras(6);
        assert!(!world.validators.contains_key(&4));
        assert_eq!(world.chain.owner(address(4)).balance, BALANCE - 10 * steps_paid);
    }
}

#[test]
fn a_validator_that_fails_probation_is_activated_again_after_a_growing_number_of_eras() {
    let by_stake = VERSIONS.map(|protocol| (protocol, api::Admission::Stake));
    for (protocol, admission) in by_stake.into_iter().chain([(Protocol::LATEST, api::Admission::Approval)]) {
        let mut world = World::at(protocol, admission, 0);
        world.silent.push("demo-v4");
        world.create(4);
        let has_failed = |world: &mut World| {
            world.run(1);
            world.ready(4).code == "ProbationFailed"
        };

        for eras in [4, 8] {
            assert!((0..8).any(|_| has_failed(&mut world)), "{:?}", world.ready(4));
            let removed_at = world.record(4).queued_at;
            assert!(!(0..12).all(|_| has_failed(&mut world)), "{:?}", world.ready(4));
            assert_eq!((world.record(4).queued_at - removed_at) / ERA_BLOCKS, eras, "{protocol:?}");
        }

        world.silent.clear();
        world.run(3);
        assert_eq!((world.ready(4).code.as_str(), world.record(4).on_probation), ("Active", false));
    }
}

#[test]
fn a_validator_that_always_fails_probation_spends_the_shared_budget_slower_than_it_refills() {
    let mut world = World::new(api::Admission::Stake, 0);
    world.silent.push("demo-v4");
    world.create(4);
    world.run_eras(120);
    let early_cutoffs = world.chain.epoch() - world.chain.era();
    assert!((1..=120 / 4).contains(&early_cutoffs), "{early_cutoffs}");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]

    #[test]
    fn scaling_from_four_to_seven_and_back_applies_each_stake_step_once_despite_faults(
        events in prop::collection::vec((0..7_usize, 0..16_u8), 400),
        protocol in prop::sample::select(VERSIONS.to_vec()),
    ) {
        let mut world = World::at(protocol, api::Admission::Approval, 0);
        let disturb = |world: &mut World| {
            world.disturb(&events);
            world.run_eras(8);
        };
        (4..7).for_each(|ordinal| world.create(ordinal));
        disturb(&mut world);
        prop_assert_eq!(world.powers(), [1; 7]);
        (4..7).for_each(|ordinal| world.delete(ordinal));
        disturb(&mut world);
        prop_assert_eq!((world.powers(), world.validators.len()), (vec![1; 4], 4));
        for ordinal in 4..7 {
            use SagaStep::*;
            let own: Vec<SagaStep> = world.steps(ordinal).into_iter().filter(|step| !step.is_ballot()).collect();
            let once = [
                ReserveStake, RegisterValidator, ActivateValidator, DeactivateValidator, DeregisterValidator,
                ReleaseStake, CollectStake,
            ];
            prop_assert_eq!(own, once);
            let view = world.chain.owner(address(ordinal));
            prop_assert_eq!((view.balance, total_funds(&view), view.validator.power_limit), (BALANCE, BALANCE, 0));
        }
    }
}
