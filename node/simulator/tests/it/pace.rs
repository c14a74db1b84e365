//! With any strategy, one Byzantine validator leaves the chain a fifth of its block rate and causes little extra work.

use bizra_simulator::campaign::run_scenario;
use bizra_simulator::{Behavior, Fault, Scenario, Trace, pace};

/// D4, D6.
#[test]
fn a_flood_of_tiny_valid_batches_neither_delays_honest_ones_nor_fills_memory() {
    let report = run_scenario(Scenario { heal_at: 5_000, ..pace::scenario(0, &[Behavior::Flood]) }, Trace::Off);
    assert_eq!(report.violations, []);
    assert!(report.faults.of(Fault::BatchFlood) > 0 && report.payloads > 100, "{report:?}");
    assert!(report.longest_wait_blocks <= pace::WAIT_BLOCKS_MAX, "{} blocks", report.longest_wait_blocks);
    assert!(report.batches_kept <= pace::BATCHES_KEPT_MAX, "{} batches", report.batches_kept);
}

#[test]
#[ignore = "simulates every attack strategy; make test-all runs it"]
fn no_byzantine_strategy_halts_the_chain_or_causes_unbounded_work() {
    std::thread::scope(|scope| {
        for first in 0..2 {
            scope.spawn(move || (first..Behavior::ALL.len() as u64).step_by(2).for_each(check));
        }
    });
}

fn check(seed: u64) {
    let pace = pace::compare(seed);
    let (sent, checked) = pace.efforts();
    println!(
        "{:<24} {:>5.2} of the pace, {sent:>5.2} times the frames, {checked:>5.2} times the checks, {} blocks kept, \
         {:.2} of a leader's turns lost, after the attack, payloads wait {:.1} times as long",
        format!("{:?}", pace.behaviors),
        pace.share(),
        pace.attacked.blocks_kept,
        pace.missed(),
        pace.waits,
    );
    assert_eq!(pace.violations(), Vec::<String>::new(), "seed {seed}");
}
