//! Measures the cost of each hop between a client and a validator. One run alternately sends the same load to
//! validators, to full nodes and through gateways.
#![allow(clippy::unwrap_used, reason = "a benchmark that cannot continue panics")]

use std::path::PathBuf;
use std::process::{Command, ExitCode};

use bizra_test_gateway::{Issuer, Key, Settings, Stack, claims};
use bizra_test_support::proc::cpu_seconds;
use clap::Parser;
use serde_json::{Value, json};

/// Measure the latency and CPU time that full nodes and gateways add to a transaction.
#[derive(Parser)]
struct Arguments {
    /// The `bizra-node` binary.
    #[arg(long, value_name = "FILE")]
    node: PathBuf,
    /// Transactions per second.
    #[arg(long, default_value_t = 10_000)]
    rate: u32,
    /// Duration of each run, in seconds.
    #[arg(long, default_value_t = 20)]
    seconds: u32,
    /// Number of measurements of each route.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Verify every signature. This is off by default, so that a small machine has CPU left for the hops being
    /// measured.
    #[arg(long)]
    signed: bool,
    /// File for the results.
    #[arg(long, value_name = "FILE", default_value = "target/bench/edge.json")]
    out: PathBuf,
}

/// Number of load streams, each from a different user.
const STREAMS: usize = 12;
const GATEWAYS: usize = 2;
const FULL_NODES: u16 = 3;
const ISSUER: &str = "https://id.example";
/// Minimum share of the offered transactions that must be applied.
const APPLIED_SHARE_MIN: f64 = 0.999;

/// Returns the process IDs by role.
fn groups(stack: &Stack) -> [(&'static str, Vec<u32>); 4] {
    let envoys = stack.envoys.iter().map(bizra_test_support::Process::pid).collect();
    let counters = [&stack.limits, &stack.redis].into_iter().flatten().map(bizra_test_support::Process::pid).collect();
    [
        ("validators", (0..4).map(|index| stack.pid(&format!("v{index}"))).collect()),
        ("fullNodes", (0..FULL_NODES).map(|index| stack.pid(&format!("f{index}"))).collect()),
        ("gateways", envoys),
        ("counters", counters),
    ]
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let key = Key::new("bench");
    let issuer = Issuer::start(&[&key]);
    let gateway = json!({
        "authentication": {"issuer": ISSUER, "audiences": ["bizra"], "jwksUri": issuer.jwks_uri},
        "rateLimit": {"requestsPerMinute": 1_000_000},
    });
    let devnet: &[&str] =
        if arguments.signed { &["--accounts", "10000"] } else { &["--accounts", "10000", "--opaque"] };
    let settings = Settings { gateway, gateways: GATEWAYS, full_nodes: FULL_NODES, devnet };
    let stack = Stack::start(&arguments.node, &settings);
    let (validators, full_nodes) = stack.grpc();
    let gateways = stack.gateways.iter().map(|address| format!("http://{address}")).collect();
    let tokens = tempfile::NamedTempFile::new().unwrap();

    println!(
        "{:>12} {:>11} {:>8} {:>8} {:>8}   CPU us per transaction: {:>10} {:>10} {:>8} {:>8}",
        "", "applied/s", "p50 ms", "p95 ms", "p99 ms", "validators", "full nodes", "gateways", "counters"
    );
    let mut runs = Vec::new();
    for _ in 0..arguments.rounds {
        for (way, targets) in [("validators", &validators), ("full nodes", &full_nodes), ("gateways", &gateways)] {
            // Tokens are valid for five minutes.
            let users = (0..STREAMS).map(|user| key.sign(&claims(ISSUER, &format!("user-{user}"))));
            std::fs::write(tokens.path(), users.collect::<Vec<_>>().join("\n")).unwrap();
            let run = measure(&arguments, &stack, way, targets, tokens.path());
            println!(
                "{way:>12} {:>11.0} {:>8.1} {:>8.1} {:>8.1}   {:>23} {:>10.1} {:>10.1} {:>8.1} {:>8.1}",
                run["appliedPerSecond"].as_f64().unwrap(),
                run["p50"].as_f64().unwrap(),
                run["p95"].as_f64().unwrap(),
                run["p99"].as_f64().unwrap(),
                "",
                run["microseconds"]["validators"].as_f64().unwrap(),
                run["microseconds"]["fullNodes"].as_f64().unwrap(),
                run["microseconds"]["gateways"].as_f64().unwrap(),
                run["microseconds"]["counters"].as_f64().unwrap(),
            );
            runs.push(run);
        }
    }
    let missed = runs.iter().filter(|run| run["appliedShare"].as_f64().unwrap() < APPLIED_SHARE_MIN).count();
    std::fs::create_dir_all(arguments.out.parent().unwrap()).unwrap();
    std::fs::write(
        &arguments.out,
        json!({"rate": arguments.rate, "signed": arguments.signed, "runs": runs}).to_string(),
    )
    .unwrap();
    println!("{} of {} runs had at least 99.9 % applied; {}", runs.len() - missed, runs.len(), arguments.out.display());
    if missed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Runs the load once over one route.
fn measure(arguments: &Arguments, stack: &Stack, way: &str, targets: &[String], tokens: &std::path::Path) -> Value {
    let groups = groups(stack);
    let used = || groups.clone().map(|(name, pids)| (name, pids.into_iter().filter_map(cpu_seconds).sum::<f64>()));
    let mut load = Command::new(&arguments.node);
    load.args(["load", "--output", "json", "--accounts", "10000", "--drain", "15"]);
    load.args(["--rate", &arguments.rate.to_string(), "--duration", &arguments.seconds.to_string(), "--tokens"])
        .arg(tokens);
    // Real clients do not sign on the validators' CPUs.
    load.args(["--pattern", "random", "--sign-ahead", &arguments.seconds.min(60).to_string()]);
    for target in targets.iter().cycle().take(STREAMS) {
        load.args(["--target", target]);
    }
    let before = used();
    let output = load.output().unwrap();
    let after = used();
    let stderr_text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success(), "{way}: {stderr_text}");
    let figures: Value = serde_json::from_slice(&output.stdout).unwrap();
    let number = |pointer: &str| figures.pointer(pointer).and_then(Value::as_f64).unwrap();
    let microseconds: serde_json::Map<String, Value> = before
        .iter()
        .zip(&after)
        .map(|((name, before), (_, after))| ((*name).to_owned(), json!((after - before) * 1e6 / number("/applied"))))
        .collect();
    json!({
        "way": way,
        "appliedShare": number("/applied") / number("/offered"),
        "appliedPerSecond": number("/finalisedPerSecond"),
        "p50": number("/latencyMilliseconds/p50"),
        "p95": number("/latencyMilliseconds/p95"),
        "p99": number("/latencyMilliseconds/p99"),
        "microseconds": microseconds,
        "rejected": figures["rejected"], "failed": figures["failed"],
    })
}
