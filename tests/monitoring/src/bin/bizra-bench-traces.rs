//! What traces cost: two chains, of which one sends spans to a real Jaeger on the same processors, get more than they can take, in turn.
//!
//! The load records its trace, so that every block has spans, not one in a hundred. Runs differ by more than traces cost; hence many short ones,
//! in pairs, and the error of their mean.
#![allow(clippy::unwrap_used, reason = "a bench that cannot go on stops and says where")]

use bizra_monitoring_tests::Jaeger;
use bizra_projections::Chain;
use serde_json::Value;

/// Offered for a second; it has to be more than the machine finalises.
const RATE: u32 = 40_000;
/// Pairs of runs on the same chains. Those of a process are alike by chance, too.
const PAIRS_A_START: usize = 10;

/// The number in a variable of the environment.
fn setting(name: &str, default: u32) -> u32 {
    std::env::var(name).map_or(default, |number| number.parse().unwrap())
}

/// Transactions a second of one run under this trace.
fn throughput(chain: &Chain, trace: &str) -> f64 {
    let mut load = chain.load_command(setting("RATE", RATE), 2_000, 1);
    load.args(["--output", "json"]).env("TRACEPARENT", format!("00-{trace}-b7ad6b7169203331-01"));
    let output = load.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice::<Value>(&output.stdout).unwrap()["finalisedPerSecond"].as_f64().unwrap()
}

fn main() {
    let jaeger = Jaeger::start();
    let mut percents = Vec::new();
    for _ in 0..setting("STARTS", 4) {
        let chains = [Chain::start_traced(None), Chain::start_traced(Some(&jaeger.collector()))];
        for pair in 0..PAIRS_A_START {
            let trace = format!("1{:031x}", percents.len());
            let mut rates = [0.0; 2];
            for which in [pair % 2, 1 - pair % 2] {
                rates[which] = throughput(&chains[which], &trace);
            }
            assert!(!jaeger.spans(&trace).is_empty(), "Jaeger has nothing of trace {trace}");
            println!("{:.0} a second without traces, {:.0} with", rates[0], rates[1]);
            percents.push((rates[1] / rates[0]).ln() * 100.0);
        }
    }
    let pairs = percents.len() as f64;
    let mean = percents.iter().sum::<f64>() / pairs;
    let variance = percents.iter().map(|percent| (percent - mean).powi(2)).sum::<f64>() / (pairs - 1.0);
    let error = 2.0 * (variance / pairs).sqrt();
    println!("throughput with traces: {mean:+.1} % ± {error:.1} (two standard errors, {pairs} pairs); aim: within 2 %");
}
