//! What traces cost: two chains, of which one sends spans to a real Jaeger on the same processors, get more than they can take, in turn.
//!
//! The load records its trace, so that every block has spans, not one in a hundred. Runs differ by more than traces cost; hence many short ones,
//! in pairs, and the error of their mean. Throughput ends where the processors do, and their time is measured more exactly: of both chains at once,
//! so that they meet the same noise.
#![allow(clippy::unwrap_used, reason = "a bench that cannot go on stops and says where")]

use bizra_monitoring_tests::Jaeger;
use bizra_projections::Chain;
use serde_json::Value;

/// Offered for a second; it has to be more than the machine finalises.
const RATE: u32 = 40_000;
/// Pairs of runs on the same chains. Those of a process are alike by chance, too.
const PAIRS_A_START: usize = 10;
/// The same of runs at once.
const COSTS_A_START: usize = 2;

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

/// Processor time of each chain's nodes for the same load at the same time.
fn cost(chains: &[Chain; 2], trace: &str) -> [f64; 2] {
    let run = |chain: &Chain| {
        let before = chain.cpu_seconds();
        throughput(chain, trace);
        chain.cpu_seconds() - before
    };
    std::thread::scope(|scope| chains.each_ref().map(|chain| scope.spawn(|| run(chain))).map(|run| run.join().unwrap()))
}

/// By how much the second of a pair is larger.
fn difference(pairs: &[[f64; 2]]) -> String {
    let percents = pairs.iter().map(|[without, with]| (with / without).ln() * 100.0);
    let count = pairs.len() as f64;
    let mean = percents.clone().sum::<f64>() / count;
    let variance = percents.map(|percent| (percent - mean).powi(2)).sum::<f64>() / (count - 1.0);
    format!("{mean:+.1} % ± {:.1} (two standard errors, {count} pairs)", 2.0 * (variance / count).sqrt())
}

fn main() {
    let jaeger = Jaeger::start();
    let (mut throughputs, mut costs) = (Vec::new(), Vec::new());
    for _ in 0..setting("STARTS", 10) {
        let chains = [Chain::start_traced(None), Chain::start_traced(Some(&jaeger.collector()))];
        // First, so that no throughput is that of a cold process.
        for _ in 0..COSTS_A_START {
            costs.push(cost(&chains, &format!("2{:031x}", costs.len())));
        }
        for pair in 0..PAIRS_A_START {
            let trace = format!("1{:031x}", throughputs.len());
            let mut rates = [0.0; 2];
            for which in [pair % 2, 1 - pair % 2] {
                rates[which] = throughput(&chains[which], &trace);
            }
            assert!(!jaeger.spans(&trace).is_empty(), "Jaeger has nothing of trace {trace}");
            println!("{:.0} a second without traces, {:.0} with", rates[0], rates[1]);
            throughputs.push(rates);
        }
    }
    println!("processor time of nodes with traces: {}", difference(&costs));
    println!("throughput with traces: {}; aim: within 2 %", difference(&throughputs));
}
