//! Overload makes every node lag at once, and must not remove nodes that still serve clients from their Service.

use std::time::Duration;

use bizra_test_support::http;

use crate::common::devnet::Devnet;

/// Four validators and a full node.
const NODES: usize = 5;

/// Transactions that are offered in one second to estimate the peak throughput.
const BURST_TRANSACTIONS: u64 = 50_000;

const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);

/// What the probes of one node have seen.
#[derive(Clone, Copy, Debug, Default)]
struct Samples {
    total: u32,
    ready: u32,
    unready_while_answering: u32,
}

impl Samples {
    fn add(&mut self, devnet: &Devnet, node: usize) {
        let port = devnet.configuration(node).listen.monitoring.port();
        let probe = || http::get(port, "/readyz").map(|(status, _)| status);
        let account = format!("/v1/accounts/{}", "07".repeat(32));
        let answers = || devnet.get(node, &account).is_some_and(|(status, _)| status == 200);

        self.total += 1;
        match probe() {
            Some(200) => self.ready += 1,
            // The second probe excludes a node that has just caught up.
            Some(503) if answers() && probe() == Some(503) => self.unready_while_answering += 1,
            _ => {}
        }
    }
}

/// The result of a load.
struct Run {
    applied_per_second: u64,
    samples: [Samples; NODES],
}

impl Run {
    /// Offers transactions with 16 asset payments each, and probes the nodes until the backlog is gone.
    fn of(devnet: &Devnet, rate: u64, seconds: u64) -> Self {
        let mut load = devnet.load(4, &["--asset-payments", "16", "--drain", "90", "--output", "json"]);
        load.args(["--rate", &rate.to_string(), "--duration", &seconds.to_string()]);
        // The transactions of an earlier run may still be pending, so each run has its own accounts.
        load.args(["--keys-seed", &format!("overload-{rate}-{seconds}"), "--sponsor-key", &devnet.path("account.key")]);
        let load = std::thread::spawn(move || load.output().unwrap());

        let mut samples = [Samples::default(); NODES];
        while !load.is_finished() {
            for (node, samples) in samples.iter_mut().enumerate() {
                samples.add(devnet, node);
            }
            std::thread::sleep(SAMPLE_INTERVAL);
        }

        let output = load.join().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let summary: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        let applied = summary["applied"].as_u64().unwrap();
        let elapsed = Duration::from_secs_f64(summary["elapsedSeconds"].as_f64().unwrap());
        Self { applied_per_second: 1_000 * applied / elapsed.as_millis() as u64, samples }
    }
}

#[test]
#[ignore = "overloads five nodes for minutes; make test-all runs it"]
fn twice_the_peak_load_makes_no_node_unready_while_it_answers_queries() {
    let mut devnet = Devnet::with_full_nodes(4, 1);
    (0..NODES).for_each(|node| devnet.run(node));
    (0..NODES).for_each(|node| devnet.wait_ready(node));

    let mut peak = Run::of(&devnet, BURST_TRANSACTIONS, 1).applied_per_second;
    loop {
        let Run { applied_per_second, samples } = Run::of(&devnet, 2 * peak, 60);
        println!("offered {} per second, applied {applied_per_second}: {samples:?}", 2 * peak);

        assert!(applied_per_second > 0);
        for samples in samples {
            assert_eq!(samples.unready_while_answering, 0, "{samples:?}");
            assert!(2 * samples.ready > samples.total, "{samples:?}");
        }

        // A busy machine may have made the peak look lower than it is. A tenth is noise.
        if applied_per_second <= peak + peak / 10 {
            return;
        }
        peak = applied_per_second;
    }
}
