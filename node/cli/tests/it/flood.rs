//! A Byzantine validator with a valid certificate and key floods its peers with every kind of message it may send. The
//! three honest validators must continue and apply every transfer of their clients.

use std::sync::Arc;
use std::time::Instant;

use bizra_hostile::Hostile;
use bizra_hostile::frames::{expensive_requests, forgeries};
use bizra_hostile::raw::{CONSENSUS_LANE, DATA_LANE};
use bizra_test_support::proc::resident_peak_bytes;

use crate::common::devnet::Devnet;
use crate::common::waiting::wait;

const HONEST: usize = 3;
/// A peer's budget in the consensus lane: both the burst size and the rate in frames per second.
const FRAMES: f64 = 2_048.0;
/// The default memory limit of a pod.
const RESIDENT_MAX_BYTES: f64 = (1 << 30) as f64;

/// Sends transfers to the honest validators and asserts that all are applied.
fn pay(devnet: &Devnet) {
    let arguments = ["--count", "1500", "--rate", "300", "--accounts", "50", "--drain", "100", "--require-all"];
    let output = devnet.load(HONEST, &arguments).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

/// Returns the sum of a node's series that have all these labels.
fn metric(devnet: &Devnet, node: usize, name: &str, labels: &[&str]) -> f64 {
    wait("metrics", || devnet.metrics(node)).sum(name, labels)
}

/// Waits until the counter `name` is above zero on every honest node.
fn counted(devnet: &Devnet, name: &str) {
    for node in 0..HONEST {
        wait(&format!("{name} of v{node}"), || (metric(devnet, node, name, &[]) > 0.0).then_some(()));
    }
}

#[test]
fn three_honest_validators_continue_while_the_fourth_floods_them() {
    let mut devnet = Devnet::make(4, &["--accounts", "50"]);
    (0..HONEST).for_each(|node| devnet.run(node));
    devnet.wait_height(0, 2);
    let hostile = Arc::new(Hostile::load(&devnet.configuration(3), devnet.genesis().hash).unwrap());
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let _guard = runtime.enter();

    let received =
        |node| metric(&devnet, node, "bizra_network_frames_total", &["direction=\"received\"", "lane=\"consensus\""]);
    let start = Instant::now();
    let before: [f64; HONEST] = std::array::from_fn(received);
    let asking = hostile.repeat(CONSENSUS_LANE, expensive_requests());
    counted(&devnet, "bizra_network_frames_delayed_total");
    counted(&devnet, "bizra_network_questions_refused_total");
    pay(&devnet);
    for (node, before) in before.into_iter().enumerate() {
        let frames = received(node) - before;
        let budget = FRAMES * (1.0 + start.elapsed().as_secs_f64());
        assert!(frames <= HONEST as f64 * budget, "v{node} accepted {frames} frames; the budget per peer is {budget}");
        let bans = metric(&devnet, node, "bizra_network_peers_shut_out_total", &[]);
        assert!(bans < 1.0, "a peer must not be banned only for sending too many requests");
    }
    drop(asking);

    let forging = hostile.repeat(CONSENSUS_LANE, forgeries());
    let batches = hostile.repeat(DATA_LANE, hostile.batches());
    counted(&devnet, "bizra_network_peers_shut_out_total");
    pay(&devnet);
    drop((forging, batches));
    drop(runtime);

    pay(&devnet);
    for node in 0..HONEST {
        let log = devnet.log(node);
        let mut bans = log.lines().filter(|line| line.contains("a peer is banned"));
        assert!(bans.all(|line| line.contains("v3")), "an honest peer was banned:\n{log}");
        let resident = resident_peak_bytes(devnet.pid(node)).unwrap();
        assert!(resident < RESIDENT_MAX_BYTES, "v{node} used {resident} bytes");
    }
}
