//! Compares the throughput of each SDK with its released version, and measures the cost of opening a large store.
#![allow(clippy::unwrap_used, reason = "a benchmark that cannot continue panics")]

mod opening;
mod setup;
mod throughput;

use std::path::PathBuf;

use bizra_test_gateway::Sdk;
use clap::{Parser, ValueEnum};
use serde_json::{Map, Value, json};

use setup::Setup;

/// Measure the SDKs' wallets through a gateway.
#[derive(Parser)]
struct Arguments {
    /// The directory that `scripts/released-sdks.sh` prints.
    #[arg(long, value_name = "DIR")]
    released: PathBuf,
    /// The parts to run.
    #[arg(long, value_delimiter = ',', default_value = "limited,lifted,opening")]
    parts: Vec<Part>,
    /// The SDKs to measure.
    #[arg(long, value_delimiter = ',', default_value = "rust,python,typescript")]
    sdks: Vec<Sdk>,
    /// Number of measurements of each case.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..))]
    runs: u8,
    /// Concurrent payments in each run.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(10..))]
    payments: u64,
    /// Completed IDs in the large store.
    #[arg(long, default_value_t = 1_000_000)]
    ids: u64,
    /// File for the results.
    #[arg(long, value_name = "FILE", default_value = "target/bench/sdks.json")]
    out: PathBuf,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Part {
    /// Throughput with the gateway's default rate limit.
    Limited,
    /// Throughput with a limit that no run reaches.
    Lifted,
    /// Time and memory to open a store and pay once.
    Opening,
}

fn main() {
    let arguments = Arguments::parse();
    let mut results = Map::new();
    std::fs::create_dir_all(arguments.out.parent().unwrap()).unwrap();
    for &part in &arguments.parts {
        let rate_limit = if part == Part::Lifted { json!({"requestsPerMinute": 1_000_000}) } else { json!({}) };
        let measure = if part == Part::Opening { opening::measure } else { throughput::measure };
        let runs: Vec<Value> = measure(&mut Setup::start(&rate_limit), &arguments);
        results.insert(format!("{part:?}").to_lowercase(), runs.into());
        std::fs::write(&arguments.out, serde_json::to_string_pretty(&results).unwrap()).unwrap();
    }
    println!("\nCells are medians, with the lowest and highest run. All runs are in {}.", arguments.out.display());
}

/// Formats the median and the range.
fn spread(values: impl Iterator<Item = f64>, decimals: usize) -> String {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    let last = values.len() - 1;
    let median = values[last / 2].midpoint(values[last.div_ceil(2)]);
    format!("{median:.decimals$} ({:.decimals$} to {:.decimals$})", values[0], values[last])
}

/// Measures `N` cases in each round, and begins each round with another one.
fn alternate<T: Default, const N: usize>(rounds: u8, mut measure: impl FnMut(usize) -> T) -> Vec<[T; N]> {
    let round = |first| {
        let mut results = std::array::from_fn(|_| T::default());
        (first..first + N).for_each(|case| results[case % N] = measure(case % N));
        results
    };
    (0..usize::from(rounds)).map(round).collect()
}
