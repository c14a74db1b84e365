#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
use bizra_proto::v1;
use proptest::prelude::*;

use super::*;
use crate::controllers::validator::small_ledger::{KEY, SmallLedger, UNBONDING, operation};

const OWNER: [u8; 32] = [9; 32];

/// A ledger that the saga must never send a rejected operation to.
struct World(SmallLedger);

impl std::ops::Deref for World {
    type Target = SmallLedger;

    fn deref(&self) -> &SmallLedger {
        &self.0
    }
}

impl std::ops::DerefMut for World {
    fn deref_mut(&mut self) -> &mut SmallLedger {
        &mut self.0
    }
}

impl World {
    fn new(balance: u64) -> Self {
        Self(SmallLedger::new(OWNER, balance))
    }

    fn execute(&mut self, wanted: &Operation, key: [u8; 32]) {
        self.0.execute(&operation(wanted, key)).unwrap();
    }

    /// Runs the saga to completion and returns its steps.
    fn run(&mut self, desired: &DesiredState<'_>) -> Vec<SagaStep> {
        let mut steps = Vec::new();
        let key = if let DesiredState::Member { key: Some(key), .. } = desired { *key } else { KEY };
        for _ in 0..64 {
            match next(&self.view, &OWNER, desired, 0) {
                Next::Step(operation) => {
                    steps.push(operation.step());
                    self.execute(&operation, key);
                }
                Next::Wait(reason) if ["Queued", "Leaving", "Unbonding"].contains(&reason.code.as_str()) => {
                    self.cut_off();
                }
                Next::Done => return steps,
                other => panic!("{other:?}"),
            }
        }
        panic!("the saga does not complete: {:?}", self.view);
    }
}

fn member(stake: u64) -> DesiredState<'static> {
    DesiredState::Member { node: "reader-0", key: Some(KEY), stake }
}

#[test]
fn joining_and_leaving_returns_the_exact_stake() {
    let mut world = World::new(1_000);
    assert_eq!(
        world.run(&member(600)),
        [SagaStep::ReserveStake, SagaStep::RegisterValidator, SagaStep::ActivateValidator]
    );
    assert_eq!((world.view.balance, world.view.validator.reserved_stake), (400, 600));
    let out =
        [SagaStep::DeactivateValidator, SagaStep::DeregisterValidator, SagaStep::ReleaseStake, SagaStep::CollectStake];
    assert_eq!(world.run(&DesiredState::Out), out);
    assert_eq!(world.view.balance, 1_000);
    assert_eq!(world.run(&DesiredState::Out), []);
}

#[test]
fn more_stake_is_a_top_up_and_less_unbonds() {
    let mut world = World::new(1_000);
    world.run(&member(600));
    assert_eq!(world.run(&member(700)), [SagaStep::ReserveStake]);
    assert_eq!(world.run(&member(200)), [SagaStep::ReleaseStake]);
    assert_eq!((world.view.balance, world.view.validator.reserved_stake), (300, 200));
    (0..=UNBONDING).for_each(|_| world.cut_off());
    assert_eq!(world.run(&member(200)), [SagaStep::CollectStake]);
    assert_eq!(world.view.balance, 800);
}

#[test]
fn moving_to_another_node_leaves_and_rejoins_with_the_same_stake() {
    let mut world = World::new(1_000);
    world.run(&member(600));
    let moved = DesiredState::Member { node: "reader-1", key: Some([6; 32]), stake: 600 };
    let steps = [
        SagaStep::DeactivateValidator,
        SagaStep::DeregisterValidator,
        SagaStep::RegisterValidator,
        SagaStep::ActivateValidator,
    ];
    assert_eq!(world.run(&moved), steps);
    let rotated = DesiredState::Member { node: "reader-1", key: Some([7; 32]), stake: 600 };
    assert_eq!(world.run(&rotated), [SagaStep::RotateConsensusKey], "the node has another key: its volume was lost");
}

#[test]
fn a_shortfall_is_reported_and_nothing_is_sent() {
    let blocked = |world: &World, desired: &DesiredState<'_>, fee| match next(&world.view, &OWNER, desired, fee) {
        Next::Wait(reason) | Next::Stop(reason) => (reason.code, reason.message),
        other => panic!("{other:?}"),
    };
    let underfunded = World::new(599);
    let (reason, message) = blocked(&underfunded, &member(600), 0);
    assert_eq!(reason, "InsufficientBalance");
    assert!(message.contains("has 599 and needs 600") && message.ends_with("add at least 1"), "{message}");
    assert_eq!(blocked(&World::new(600), &member(600), 1).0, "InsufficientBalance", "the fee comes on top");

    let mut world = World::new(1_000);
    world.execute(&Operation::Reserve(600), KEY);
    world.execute(&Operation::Register("reader-0".to_owned()), KEY);
    let silent = DesiredState::Member { node: "reader-0", key: None, stake: 600 };
    assert_eq!(blocked(&world, &silent, 0).0, "NodeNotReady");
    world.view.validator.status = JAILED.to_owned();
    assert_eq!(blocked(&world, &member(600), 0).0, "Jailed");
    // A jailed validator can leave, because it is no longer in any set.
    assert!(!world.run(&DesiredState::Out).is_empty());
}

#[test]
fn a_release_waits_while_the_unbonding_limit_is_reached() {
    let mut world = World::new(1_000);
    world.run(&member(600));
    let epoch = world.view.set.epoch + 1;
    world.view.validator.unbonding = vec![v1::Unbonding { epoch, amount: 1 }; UNBONDING_MAX];
    assert!(matches!(next(&world.view, &OWNER, &member(500), 0), Next::Wait(reason) if reason.code == "Unbonding"));
    world.cut_off();
    assert_eq!(next(&world.view, &OWNER, &member(500), 0), Next::Step(Operation::Release(100)));
}

#[test]
fn the_saga_completes_when_the_set_has_the_staked_power_and_reports_a_share_of_a_third() {
    let mut world = World::new(10_000);
    let other = v1::ValidatorSetMember { owner: vec![1; 32], power: 2_000, ..Default::default() };
    world.view.set.members = vec![other];
    world.run(&member(600));
    assert_eq!(world.view.member(&OWNER).map(|member| member.power), Some(600));
    let waits = |world: &World, stake| match next(&world.view, &OWNER, &member(stake), 0) {
        Next::Wait(reason) => reason,
        other => panic!("{other:?}"),
    };
    world.execute(&Operation::Reserve(300), KEY);
    assert_eq!(waits(&world, 900).code, "Queued");
    world.cut_off();
    assert_eq!(next(&world.view, &OWNER, &member(900), 0), Next::Done);
    world.execute(&Operation::Reserve(100), KEY);
    let reason = waits(&world, 1_000);
    assert_eq!(reason.code, "ShareTooLarge");
    assert!(reason.message.contains("1000 of 3000") && reason.message.contains("power 900"), "{}", reason.message);
    // Earlier node versions do not report the power that the stake gives.
    world.view.validator.power = 0;
    assert_eq!(next(&world.view, &OWNER, &member(1_000), 0), Next::Done);
}

#[test]
fn only_permanent_rejections_are_definite() {
    assert_eq!(classify_failure(SagaStep::ActivateValidator, "KeyInUse"), FailureKind::Definite);
    assert_eq!(classify_failure(SagaStep::RegisterValidator, "InsufficientStake"), FailureKind::Definite);
    for transient in ["BadNonce", "Expired", "StaleKeyProof", "BlockBusy"] {
        assert_eq!(classify_failure(SagaStep::ActivateValidator, transient), FailureKind::Retry);
    }
}

proptest! {
    #[test]
    fn any_sequence_of_desired_states_conserves_funds_and_reaches_the_last(
        requests in prop::collection::vec((0..4_u8, 1..500_u64, 0..6_usize), 1..8), stake in 1..500_u64,
    ) {
        let mut world = World::new(1_000);
        let desired = |kind: u8, stake: u64| match kind {
            0 => DesiredState::Out,
            1 => DesiredState::Member { node: "reader-1", key: Some([6; 32]), stake },
            _ => member(stake),
        };
        for (kind, stake, steps) in requests {
            let desired = desired(kind, stake);
            let key = if let DesiredState::Member { key: Some(key), .. } = desired { key } else { KEY };
            for _ in 0..steps {
                match next(&world.view, &OWNER, &desired, 0) {
                    Next::Step(operation) => world.execute(&operation, key),
                    _ => world.cut_off(),
                }
                prop_assert_eq!(world.total_funds(), 1_000);
            }
        }
        // The balance suffices again only after the released stake has unbonded.
        (0..=UNBONDING).for_each(|_| world.cut_off());
        world.run(&member(stake));
        prop_assert_eq!(world.view.validator.reserved_stake, stake);
        world.run(&DesiredState::Out);
        prop_assert_eq!(world.view.balance, 1_000);
    }
}
