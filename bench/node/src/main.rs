//! Benchmarks of validator processes on loopback with 278-byte transfers. Without a subcommand, it judges the speed
//! objective. In `signed` mode every validator verifies every signature. In `opaque` mode none is verified.
//!
//! All measurements are external and use the shipped commands: `bizra-node devnet` runs the validators, and
//! `bizra-node load` submits and times transactions. The validators' CPU, memory, syncs and disk writes come from
//! `/metrics` and `/proc`. The load generator shares the machine with the validators, but its CPU time is counted
//! separately.

mod against;
mod alternating;
mod assets;
mod backup;
mod cores;
mod figures;
mod load;
mod nodes;
mod objective;
mod peer;
mod regions;
mod report;
mod sequential;
mod sizing;
mod state;
mod usage;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context as _, Result, anyhow};
use clap::{Parser, Subcommand, ValueEnum};
use serde_json::Value;

use bizra_signature_cost::CheckCost;

/// Whether validators check the signatures of transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Mode {
    /// Every validator checks every signature.
    Signed,
    /// No signatures are verified. Uses a chain type that exists only for benchmarks.
    Opaque,
}

impl Mode {
    fn name(self) -> &'static str {
        match self {
            Self::Signed => "signed",
            Self::Opaque => "opaque",
        }
    }

    fn devnet_flag(self) -> Option<&'static str> {
        (self == Self::Opaque).then_some("--opaque")
    }
}

/// Judge the speed objective with local validators.
#[derive(Parser, Clone, Debug)]
#[command(after_help = "Examples:
  bizra-bench --node target/dist/bizra-node --mode signed --rate 5000
  bizra-bench --node target/dist/bizra-node --rate 5000 against /path/to/other/bizra-node")]
struct Arguments {
    /// An optional comparison to run instead of the standard benchmark.
    #[command(subcommand)]
    action: Option<Action>,
    /// The `bizra-node` binary.
    #[arg(long, value_name = "FILE")]
    node: PathBuf,
    /// The mode to run. By default, `peer` and `against` run both modes, and the objective is judged in `signed` mode.
    #[arg(long, value_enum)]
    mode: Option<Mode>,
    /// Transactions per second in the fixed-rate runs.
    #[arg(long, default_value_t = 10_000)]
    rate: u32,
    /// Duration of a fixed-rate run, in seconds.
    #[arg(long, default_value_t = 60)]
    duration: u32,
    /// Number of runs of each side in a comparison.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// Number of sending accounts.
    #[arg(long, default_value_t = 10_000)]
    accounts: u32,
    /// Duration of each step of the saturation search, in seconds. 0 skips the search.
    #[arg(long, default_value_t = 10)]
    step: u32,
    /// First port of the validators.
    #[arg(long, default_value_t = 28_100)]
    base_port: u16,
    /// Directory for the results.
    #[arg(long, value_name = "DIR", default_value = "target/bench")]
    out: PathBuf,
}

/// The available comparisons.
#[derive(Subcommand, Clone, Debug)]
enum Action {
    Peer(peer::PeerArguments),
    Regions(regions::RegionsArguments),
    Alternating(alternating::AlternatingArguments),
    Sizing(sizing::SizingArguments),
    State(state::StateArguments),
    Accounts(state::cost::CostArguments),
    Against(against::AgainstArguments),
    /// Compare asset payments with coin transfers, in alternating runs. Set --rate above saturation.
    Assets {
        /// Another `bizra-node` binary, whose coin transfers are measured too.
        #[arg(value_name = "FILE")]
        other: Option<PathBuf>,
    },
    /// Measure the throughput of a single validator on 1, 2, 4 and more cores. Set --rate above saturation.
    Cores,
    /// Compare networks with and without a backup, in alternating runs. Set --rate above saturation.
    Backup,
    /// Measure the time to restore a chain, and one of a tenth of its size.
    Restore {
        /// Number of accounts. The chain has eight transfers for each.
        #[arg(default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(10..))]
        accounts: u64,
    },
}

fn main() -> ExitCode {
    match run(&Arguments::parse()) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("bench: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Returns `false` if the results fail the benchmark.
fn run(arguments: &Arguments) -> Result<bool> {
    let mut modes = arguments.mode.map_or(vec![Mode::Signed, Mode::Opaque], |mode| vec![mode]).into_iter();
    match &arguments.action {
        Some(Action::Peer(own)) => return peer::compare(arguments, own),
        Some(Action::Regions(own)) => return regions::compare(arguments, own),
        Some(Action::State(own)) => return state::run(arguments, own),
        Some(Action::Restore { accounts }) => return backup::restore::measure(arguments, *accounts),

        // These only report.
        None => objective::run(arguments, arguments.mode.unwrap_or(Mode::Signed))?,
        Some(Action::Sizing(own)) => sizing::run(arguments, own)?,
        Some(Action::Against(own)) => modes.try_for_each(|mode| against::run(arguments, mode, own))?,
        Some(Action::Alternating(own)) => alternating::run(arguments, own)?,
        Some(Action::Accounts(own)) => state::cost::run(arguments, own)?,
        Some(Action::Assets { other }) => assets::run(arguments, other.as_deref())?,
        Some(Action::Cores) => cores::run(arguments)?,
        Some(Action::Backup) => backup::cost::run(arguments)?,
    }
    Ok(true)
}

fn measure_signature_check() -> Result<CheckCost> {
    bizra_signature_cost::measure().map_err(|error| anyhow!("the bare signature check failed: {error}"))
}

/// Number of CPUs that the validators and the load generator share.
fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZero::get)
}

fn write(directory: &Path, name: &str, document: &Value) -> Result<()> {
    let path = directory.join(format!("{name}.json"));
    let text = format!("{document:#}\n");
    std::fs::create_dir_all(directory)
        .and_then(|()| std::fs::write(&path, text))
        .with_context(|| format!("cannot write {}", path.display()))?;
    println!("  written to {}", path.display());
    Ok(())
}
