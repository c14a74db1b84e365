//! With any strategy, one Byzantine validator leaves the chain a fifth of its block rate and causes little extra work.

use bizra_simulator::{Behavior, pace};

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
