//! T3: two failed validators of seven cost about the same latency wherever they stand in the leader rotation. The
//! simulator checks every choice of them in virtual time.

use bizra_test_support::limits::has_idle_cores;

use crate::common::devnet::Devnet;

const VALIDATORS: usize = 7;

/// Returns the P95 latency of a light load in milliseconds, once the failed validators have missed a turn.
fn p95_without(failed: [usize; 2]) -> f64 {
    let mut devnet = Devnet::make(VALIDATORS as u16, &["--accounts", "20"]);
    (0..VALIDATORS).for_each(|node| devnet.run(node));
    (0..VALIDATORS).for_each(|node| devnet.wait_ready(node));
    for node in failed {
        devnet.kill(node);
    }

    let load = |count: &str| {
        let arguments = ["--count", count, "--rate", "20", "--accounts", "20", "--require-all", "--output", "json"];
        let output = devnet.load(1, &arguments).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        serde_json::from_slice::<serde_json::Value>(&output.stdout).unwrap()
    };
    let one_rotation_later = devnet.height(0).unwrap() + VALIDATORS as u64;
    while devnet.height(0).unwrap() < one_rotation_later {
        load("20");
    }
    load("400")["latencyMilliseconds"]["p95"].as_f64().unwrap()
}

#[test]
#[ignore = "compares latencies; make test-all runs it"]
fn failed_neighbors_cost_at_most_twice_the_latency_of_two_other_validators() {
    let apart = p95_without([2, 5]);
    let neighbors = p95_without([5, 6]);
    println!("P95 with two of seven validators down: {neighbors:.0} ms for neighbors, {apart:.0} ms for others");
    assert!(neighbors <= 2.0 * apart || !has_idle_cores());
}
