//! E9: epochs end early for validator changes, also under attack and after an upgrade.

use bizra_proto::policy::{Admission, Policy};
use bizra_simplex::Protocol;
use bizra_simulator::campaign::run_scenario;
use bizra_simulator::{Behavior, Fault, Scenario, Schedule, Trace, pace};

const FULL_NODES: usize = 2;

/// Returns a network without faults, whose owner 0 is hostile and whose validator 3 misplaces boundaries.
fn attacked(era_blocks: u64, admission: Admission, milliseconds: u64) -> Scenario {
    let calm = pace::scenario(0, &[]);
    let nodes = calm.powers.len() + FULL_NODES;
    Scenario {
        byzantine: vec![(3, vec![Behavior::MisplaceBoundary])],
        hostile_owner: Some(0),
        full_nodes: FULL_NODES,
        schedule: Schedule::repeated(era_blocks, &calm.powers).with_policy(Policy { admission, minimum_fee: 0 }),
        upgrades: vec![None; nodes],
        skews: vec![0; nodes],
        drifts: vec![0; nodes],
        heal_at: milliseconds,
        low_latency_node: None,
        ..calm
    }
}

#[test]
fn a_hostile_owner_exhausts_its_budget_and_no_misplaced_boundary_becomes_final() {
    for admission in [Admission::Approval, Admission::Stake] {
        let report = run_scenario(attacked(512, admission, 400_000), Trace::Off);
        println!("{admission:?}: {} blocks, {} early epochs", report.blocks, report.early_epochs);

        assert_eq!(report.violations, []);
        assert!(report.early_epochs >= 64 && report.unpaid_checkpoints > 0, "{report:?}");
        assert!(report.faults.of(Fault::FalseBoundary) > 0 && report.faults.of(Fault::MissingBoundary) > 0);
    }
}

#[test]
fn epochs_end_early_only_after_version_7_is_activated() {
    let upgraded_at = |milliseconds| {
        let mut scenario = attacked(128, Admission::Approval, 40_000);
        scenario.schedule = scenario.schedule.beginning_with(Protocol::V6);
        scenario.upgrades.fill(Some(milliseconds));

        let report = run_scenario(scenario, Trace::Off);
        assert_eq!(report.violations, []);
        report
    };

    let upgraded = upgraded_at(5_000);
    assert!(upgraded.activations > 0 && upgraded.early_epochs > 0, "{upgraded:?}");

    let held = upgraded_at(1_000_000);
    assert!(held.epochs > 1 && held.early_epochs == 0, "{held:?}");
}
