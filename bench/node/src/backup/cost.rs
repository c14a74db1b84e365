//! Compares two networks of four validators and a full node, of which one writes a backup. Both run at the same time,
//! and are offered more than the machine can finalize.

use std::net::Ipv4Addr;
use std::process::Command;

use bizra_bench::pairs::difference;
use bizra_test_support::s3::S3;
use serde_json::json;

use crate::devnet::VALIDATORS;
use crate::load::{Run, load_command};
use crate::nodes::Nodes;
use crate::{Arguments, BenchError, write};

const NODES: [&str; 5] = ["v0", "v1", "v2", "v3", "f0"];

pub(crate) fn compare(arguments: &Arguments) -> Result<(), BenchError> {
    let (bucket, accounts) = (S3::start_at(Ipv4Addr::LOCALHOST), arguments.accounts.to_string());
    let start = |bucket| {
        super::start(|| Command::new(&arguments.node), &["--full-nodes", "1", "--accounts", &accounts], &NODES, bucket)
    };
    let mut pairs = Vec::new();
    // A standard error needs at least two pairs.
    for index in 0..arguments.runs.max(2) as usize {
        // Alternate which network starts first.
        let mut buckets = [None, Some(&bucket)];
        buckets.rotate_left(index % 2);
        let networks = [start(buckets[0])?, start(buckets[1])?];
        let mut pair = std::thread::scope(|scope| {
            let second = scope.spawn(|| measure(arguments, &networks[1]));
            let first = measure(arguments, &networks[0])?;
            Ok([first, second.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?])
        })?;
        // A backup that does not keep up would cost nothing.
        super::wait_for_backup(&networks[1 - index % 2], VALIDATORS);
        pair.rotate_left(index % 2);
        let [without, with] = pair.each_ref().map(|run| run.number("/finalisedPerSecond"));
        println!("  finalized per second: {without:.0} without the backup, {with:.0} with it");
        pairs.push(pair);
    }
    let compared = |what: &str, figure: fn(&Run) -> f64| {
        let change = difference(&pairs.iter().map(|pair| pair.each_ref().map(figure)).collect::<Vec<_>>());
        println!("  {what} with the backup: {change}");
        change
    };
    let document = json!({
        "throughput": compared("throughput", |run| run.number("/finalisedPerSecond")),
        "cpu": compared("CPU time of all nodes per transaction", Run::cpu_per_transaction),
        "pairs": pairs.iter().map(|pair| json!({"without": pair[0].results, "with": pair[1].results})).collect::<Vec<_>>(),
    });
    write(&arguments.out, "backup", &document)
}

fn measure(arguments: &Arguments, network: &Nodes) -> Result<Run, BenchError> {
    let targets = (0..VALIDATORS).map(|node| network.url(node));
    let mut load =
        load_command(Command::new(&arguments.node), targets, arguments.accounts, (arguments.rate, arguments.duration));
    // The backlog takes several times as long as the load.
    load.args(["--drain", "120"]);
    Run::of(load, arguments.rate, || network.watch())
}
