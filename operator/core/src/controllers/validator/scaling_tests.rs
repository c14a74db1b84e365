//! Scales a network with the owners and funds that the operator's genesis gives it, and no transfer by a user.
#![allow(clippy::unwrap_used, clippy::panic)]

use std::time::Duration;

use bizra_simplex::Protocol;
use bizra_transaction::{AnyTransaction, Ballot, EXEMPTION_ALLOWANCE_MIN};
use proptest::prelude::*;
use serde_json::json;

use super::{
    act::{EXPIRY_BLOCKS, Outcome},
    plan::{Plan, Step, tests as plans},
    rejection,
    report::status,
    saga::Operation,
    test_chain::{GENESIS_HASH, UNBONDING, VERSIONS},
    test_network::{PRICE, World, address, name},
};
use crate::{
    api::{Admission, Network, SagaStep, condition},
    controllers::fixtures::network,
    domain::conditions::{Reason, find},
};

/// The chain has no fee, so that balances show only the movements of stakes.
fn network_of(validators: i32) -> Network {
    let mut network = network("demo-1");
    network.spec.minimum_fee = Some("0".to_owned());
    network.spec.validators = validators;
    network
}

/// Lowers `spec.validators` from five to four. The two latest sets must change, and nothing else may take an epoch.
fn scale_down(world: &mut World) {
    world.network.spec.validators = 4;
    world.delete(4);
    world.run(2);
    assert_eq!((world.powers(), world.validators.len()), (vec![1; 4], 4));
}

fn scale_up(world: &mut World) {
    world.network.spec.validators = 5;
    world.create_own(4);
    world.run(1);
}

fn assert_complete(world: &World) {
    assert_eq!((world.ready(4).code.as_str(), world.powers()), ("Active", vec![1; 5]), "{:?}", world.ready(4));
}

/// What the spare owners of a network of five have left.
fn spare_balances(world: &World) -> Vec<u64> {
    let spares = usize::try_from(world.network.spec.genesis.spare_validators).unwrap();
    (5..5 + spares).map(|ordinal| world.chain.funds(address(ordinal)).balance).collect()
}

/// A network whose fifth validator was removed by release 0.2.0, which released its stake.
fn with_released_stake(network: Network, protocol: Protocol) -> World {
    let mut world = World::endowed(network, protocol);
    scale_down(&mut world);
    world.send(4, &Operation::Release(PRICE));
    world
}

#[test]
fn a_validator_leaves_and_joins_any_number_of_times_with_the_same_stake() {
    for protocol in VERSIONS {
        let mut world = World::endowed(network_of(5), protocol);
        for _ in 0..16 {
            scale_down(&mut world);
            scale_up(&mut world);
            assert_complete(&world);
        }

        // A full budget pays for 32 requests. Later ones wait for a scheduled cut-off.
        for _ in 0..4 {
            world.network.spec.validators = 4;
            world.delete(4);
            world.run_eras(2);
            assert_eq!((world.powers(), world.validators.len()), (vec![1; 4], 4));

            scale_up(&mut world);
            world.run_eras(1);
            assert_complete(&world);
        }

        let is_of_stake = |step: &SagaStep| matches!(step, SagaStep::ReserveStake | SagaStep::ReleaseStake);
        assert!(!world.steps(4).iter().any(is_of_stake), "{:?}", world.steps(4));
        assert_eq!(spare_balances(&world), [PRICE; 16]);
    }
}

#[test]
fn spare_owners_pay_the_fees_once_the_owners_own_are_used_up() {
    for admission in [Admission::Approval, Admission::Stake] {
        let mut network = network_of(5);
        network.spec.admission = admission;
        network.spec.minimum_fee = Some("10".to_owned());
        let mut world = World::endowed(network, Protocol::LATEST);
        for _ in 0..10 {
            scale_down(&mut world);
            scale_up(&mut world);
            assert_complete(&world);
        }
        assert!(world.chain.fees() > 16 * 10);
    }
}

#[test]
fn with_the_default_fee_a_network_scales_and_replaces_a_stake_that_is_unbonding() {
    let mut network = network("demo-1");
    network.spec.validators = 5;
    let mut world = with_released_stake(network, Protocol::LATEST);
    scale_up(&mut world);
    assert_complete(&world);

    for _ in 0..10 {
        scale_down(&mut world);
        scale_up(&mut world);
        assert_complete(&world);
    }
    assert!(world.chain.fees() > 16, "the owner's own funds did not suffice");
}

#[test]
fn an_owner_pays_the_minimum_fee_exactly_when_its_allowance_no_longer_exempts_it() {
    let mut world = World::endowed(network("demo-1"), Protocol::LATEST);
    let vote = Operation::Vote(Ballot::UpdatePolicy(world.network.spec.genesis_policy()));
    for _ in 0..200 {
        let allowance = world.record(0).allowance.unwrap();
        let fees = world.chain.fees();
        world.send(0, &vote);
        assert_eq!(world.chain.fees() - fees, u64::from(allowance < EXEMPTION_ALLOWANCE_MIN), "{allowance}");
    }
    assert!(world.chain.fees() > 0, "the allowance was never used up");
}

#[test]
fn steps_and_transfers_name_the_genesis_from_version_5() {
    for (protocol, genesis_hash) in [(Protocol::V4, None), (Protocol::V5, Some(GENESIS_HASH))] {
        let mut world = with_released_stake(network_of(5), protocol);
        world.signed.clear();
        scale_up(&mut world);
        assert_complete(&world);

        let signed: Vec<_> = world.signed.iter().map(|bytes| AnyTransaction::decode_any(bytes).unwrap()).collect();
        for kind in ["Transfer", "ReserveStake", "ActivateValidator", "ApproveValidator"] {
            assert!(signed.iter().any(|transaction| transaction.action.name() == kind), "{kind}");
        }
        for transaction in signed {
            assert_eq!(transaction.envelope.map(|envelope| envelope.genesis_hash), genesis_hash);
        }
    }
}

#[test]
fn a_deleted_validator_whose_stake_is_unbonding_goes_at_once() {
    let mut world = with_released_stake(network_of(5), Protocol::V6);
    world.create_own(4);
    let validator = world.validators.remove(&4).unwrap();
    world.validators.insert(4, plans::held(validator));
    world.delete(4);
    world.settle();
    assert_eq!(world.validators.len(), 4);
}

#[test]
fn the_last_spare_owners_replace_a_stake_that_is_unbonding() {
    for protocol in VERSIONS {
        let mut world = with_released_stake(network_of(5), protocol);
        scale_up(&mut world);
        assert_complete(&world);
        assert_eq!(spare_balances(&world)[13..], [PRICE, PRICE - 1, 1]);

        world.run_eras(UNBONDING + 1);
        assert_eq!(world.chain.funds(address(4)).balance, PRICE, "the released stake is not lost");
    }
}

#[test]
fn a_matured_stake_is_used_before_any_spare_owner() {
    let mut world = with_released_stake(network_of(5), Protocol::LATEST);
    world.run_eras(UNBONDING + 1);
    scale_up(&mut world);
    assert_complete(&world);
    assert_eq!(spare_balances(&world), [PRICE; 16]);
}

#[test]
fn without_enough_spare_funds_nothing_is_moved_and_the_condition_names_the_transfer() {
    let mut network = network_of(5);
    network.spec.genesis.spare_validators = 1;
    let mut world = with_released_stake(network, Protocol::LATEST);
    scale_up(&mut world);

    let Reason { code, message } = world.ready(4);
    let remedy = format!("transfer at least 1000 to {}, or wait until", address(4).to_bech32m());
    assert!(code == "InsufficientBalance" && message.contains(&remedy), "{message}");
    assert_eq!(spare_balances(&world), [PRICE]);

    world.run_eras(UNBONDING + 2);
    assert_complete(&world);
}

#[test]
fn spare_owners_pay_neither_for_a_raised_stake_nor_for_a_users_validator() {
    let mut world = World::endowed(network_of(5), Protocol::LATEST);
    world.validators.get_mut(&4).unwrap().spec.stake = (PRICE + 1).to_string();
    world.create(30);
    world.run(1);
    assert_eq!([4, 30].map(|ordinal| world.ready(ordinal).code), ["InsufficientBalance"; 2]);
    assert_eq!(spare_balances(&world), [PRICE; 16]);
}

#[test]
fn a_jailed_validator_that_is_deleted_joins_again_with_a_new_key() {
    for protocol in VERSIONS {
        let mut world = World::endowed(network_of(5), protocol);
        world.chain.jail(&name(4));
        world.settle();
        let key = hex::encode(world.key(4));
        let jailing =
            json!({"id": "acknowledged", "validator": name(4), "node": name(4), "publicKey": key, "height": 2});
        world.network.status.get_or_insert_default().jailings = vec![serde_json::from_value(jailing).unwrap()];
        world.network.spec.acknowledged_jailings.push("acknowledged".to_owned());

        world.delete(4);
        world.run(2);
        assert_eq!((world.validators.len(), world.record(4).reserved_stake), (4, 950));

        scale_up(&mut world);
        let Reason { code, message } = world.ready(4);
        assert!(code == "Jailed" && message.contains("delete it and PVC demo-v4-data"), "{message}");

        world.wiped.insert(4);
        world.run(1);
        assert_complete(&world);
        assert_eq!(spare_balances(&world)[14..], [PRICE, PRICE - 50]);
    }
}

/// A network of four in which one validator was jailed and then recreated.
fn with_recreated_fourth(protocol: Protocol) -> World {
    let mut world = World::endowed(network_of(4), protocol);
    world.chain.jail(&name(3));
    world.delete(3);
    world.run(2);
    world.wiped.insert(3);
    world.create_own(3);
    world.run(2);
    world
}

#[test]
fn a_set_of_three_grows_back_to_four() {
    let world = with_recreated_fourth(Protocol::LATEST);
    assert_eq!((world.ready(3).code.as_str(), world.powers()), ("Active", vec![1; 4]));
}

#[test]
fn before_version_7_a_set_of_three_says_that_it_cannot_grow() {
    let world = with_recreated_fourth(Protocol::V6);
    let Reason { code, message } = world.ready(3);
    assert!(code == "ShareTooLarge" && message.contains("restart the chain"), "{message}");
    assert_eq!(world.powers(), [1; 3]);
}

#[test]
fn a_rejected_step_is_reported_across_its_expiry_until_it_is_admitted() {
    let mut world = World::endowed(network_of(4), Protocol::LATEST);
    world.rejection = Some("VolumeLow");
    scale_up(&mut world);
    let Reason { code, message } = world.ready(4);
    assert_eq!(code, "TransactionRejected");
    assert!(message.contains("ReserveStake with VolumeLow") && message.contains("expand their volumes"), "{message}");

    world.chain.ledger.skip_blocks(EXPIRY_BLOCKS);
    world.reconcile(4, None);
    assert_eq!((world.status(4).history.len(), world.ready(4).code.as_str()), (1, "TransactionRejected"));

    world.rejection = None;
    world.reconcile(4, None);
    assert_eq!(world.ready(4).code, "ReserveStake");
    world.run(1);
    assert_complete(&world);
}

#[test]
fn a_rejected_vote_is_reported_by_the_candidate_and_stalls_the_ready_voter_at_its_deadline() {
    let mut world = World::endowed(network_of(4), Protocol::LATEST);
    for operation in [Operation::Reserve(PRICE), Operation::Register(name(4)), Operation::Activate] {
        world.send(4, &operation);
    }
    world.rejection = Some("Unauthorized");
    scale_up(&mut world);

    let cause = rejection::of_votes(world.validators.values()).unwrap();
    assert!(cause.message.starts_with("Validator demo-v0: the nodes reject ApproveValidator with Unauthorized"));
    assert_eq!((world.ready(4), world.ready(0).code.as_str()), (cause, "Active"));

    let step = world.status(0).transaction.map(Step::Submit);
    let plan = Plan { step, is_done: true, ..Plan::default() };
    let mut later = plans::observed(0);
    later.now += Duration::from_hours(1);
    let overdue = status(&world.validators[&0], &later, &plan, Ok(&Outcome::Rejected("Unauthorized".to_owned())));
    assert_eq!(find(&overdue.conditions, condition::STALLED).unwrap().reason, "TransactionRejected");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]

    #[test]
    fn two_owners_that_draw_on_the_same_spare_owners_each_get_one_stake_despite_faults(
        events in prop::collection::vec((0..6_usize, 1..16_u8), 300),
    ) {
        let mut world = World::endowed(network_of(6), Protocol::LATEST);
        world.network.spec.validators = 4;
        for ordinal in [5, 4] {
            world.delete(ordinal);
            world.run(2);
        }
        for ordinal in [4, 5] {
            world.send(ordinal, &Operation::Release(PRICE));
            world.create_own(ordinal);
        }
        world.network.spec.validators = 6;

        world.finalize();
        world.disturb(&events);
        world.run(2);
        let left: u64 = (6..22).map(|ordinal| world.chain.funds(address(ordinal)).balance).sum();
        prop_assert_eq!((world.powers(), left), (vec![1; 6], 14 * PRICE));
    }
}
