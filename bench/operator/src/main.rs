//! Benchmarks the operator process against a real etcd and kube-apiserver, with thousands of nodes.
//!
//! These parts are real: etcd, the API server, the garbage collector, the disruption controller, the operator's binary
//! and RBAC permissions, keys, proofs, certificate requests, and the admin port over mutual TLS. This process simulates
//! all kubelets and nodes. There is no scheduler and no volume provisioner.
//!
//! Writes and reads are counted in the API server's audit log, not by the operator. CPU time and memory come from
//! `/proc`. All processes share the machine, including this one.

// A benchmark that cannot continue panics, which shows the location.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod audit;
mod ceiling;
mod fleet;
mod kubelet;
mod nodes;
mod process;
mod report;
mod run;

use std::path::{Path, PathBuf};

use clap::Parser;
use serde_json::json;

use run::{Outcome, Size, Subject};

/// Measure the operator with many nodes.
#[derive(Parser)]
#[command(after_help = "Examples:
  bizra-bench-operator --operator target/dist/bizra-operator --quick
  bizra-bench-operator --operator target/dist/bizra-operator --nodes 1000")]
struct Arguments {
    /// The `bizra-operator` binary.
    #[arg(long, value_name = "FILE")]
    operator: PathBuf,
    /// The Go operator to compare with. If unset, the comparison is skipped.
    #[arg(long, value_name = "FILE")]
    peer: Option<PathBuf>,
    /// Node counts to measure, each on a new cluster.
    #[arg(long, value_delimiter = ',', default_value = "1000,5000")]
    nodes: Vec<usize>,
    /// Nodes per network, including its four validators.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u16).range(5..=500))]
    network: u16,
    /// Duration of the idle measurement, in seconds.
    #[arg(long, default_value_t = 120)]
    rest: u64,
    /// Duration of the measurement with growing chains, in seconds. 0 skips it.
    #[arg(long, default_value_t = 60)]
    moving: u64,
    /// Duration of the measurement of the API server's maximum write rate, in seconds. It runs before and after each
    /// benchmark.
    #[arg(long, default_value_t = 10)]
    ceiling: u64,
    /// Use 200 nodes and short measurements.
    #[arg(long)]
    quick: bool,
    /// File for the results. The operators' log is written to the same directory.
    #[arg(long, value_name = "FILE", default_value = "target/bench/operator.json")]
    out: PathBuf,
}

fn main() {
    let mut arguments = Arguments::parse();
    if arguments.quick {
        (arguments.nodes, arguments.rest, arguments.moving, arguments.ceiling) = (vec![200], 20, 10, 3);
    }
    let size = |nodes| Size {
        nodes,
        of_network: usize::from(arguments.network),
        rest: arguments.rest,
        moving: arguments.moving,
        ceiling: arguments.ceiling,
    };
    if let Some(folder) = arguments.out.parent() {
        std::fs::create_dir_all(folder).expect("the results directory can be created");
    }
    let log = arguments.out.with_extension("log");
    std::fs::write(&log, "").expect("the operators' log can be written");
    let mut results = Vec::new();
    for &nodes in &arguments.nodes {
        let peer = arguments.peer.clone().map(Subject::Peer);
        for subject in [Subject::Operator(arguments.operator.clone())].into_iter().chain(peer) {
            let Some(result) = run::measure(&subject, size(nodes), &log) else {
                eprintln!("bench-operator: interrupted; all child processes were stopped");
                std::process::exit(130);
            };
            results.push(result);
            // Write after every run, so that a later failure does not lose earlier results.
            write_results(&arguments.out, &results);
        }
    }
    report::print(&results);
    println!("written to {}", arguments.out.display());
    let writes_at_rest = results.iter().filter(|result| result.is_ours).any(|result| result.rest.writes() > 0);
    if writes_at_rest {
        eprintln!("bench-operator: the operator wrote to the API server while idle");
        std::process::exit(1);
    }
}

fn write_results(file: &Path, results: &[Outcome]) {
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    let document = json!({ "cores": cores, "runs": results.iter().map(report::json).collect::<Vec<_>>() });
    std::fs::write(file, format!("{document:#}\n")).expect("the results can be written");
}
