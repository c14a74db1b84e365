//! Compares two builds of the node in alternating runs, under loads that two networks could not carry at once.
//!
//! Each build has one network for all its runs, which is idle during the other's. This build generates all load.

use std::path::{Path, PathBuf};

use bizra_bench::pairs::ratios;
use clap::ValueEnum;
use serde_json::json;

use crate::devnet::{Devnet, VALIDATORS};
use crate::load::{Run, load_command};
use crate::report::{print_header, print_run};
use crate::usage::Watch;
use crate::{Arguments, BenchError, Mode, write};

/// Offset between the first ports of the two networks.
const PORTS_APART: u16 = 100;

/// Compare with another build of the node, in alternating runs.
#[derive(clap::Args, Clone, Debug)]
pub(crate) struct AlternatingArguments {
    /// The other `bizra-node` binary.
    #[arg(value_name = "FILE")]
    other: PathBuf,
    /// The loads to measure.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "steady,light,peak,overload,follower")]
    loads: Vec<Load>,
    /// Transactions per second of the load `peak`. Set it slightly above saturation.
    #[arg(long, default_value_t = 15_000)]
    peak_rate: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Load {
    /// --rate
    Steady,
    /// 1,000 per second
    Light,
    /// --peak-rate
    Peak,
    /// Twice --peak-rate
    Overload,
    /// Half of --rate, measured on a full node without clients
    Follower,
}

type Figure = (&'static str, fn(&Run) -> f64);

const CPU: Figure = ("CPU time per transfer", Run::cpu_per_transaction);
const CONSENSUS: Figure = ("CPU time of the consensus thread", |run| run.thread_per_transaction("consensus"));
const BYTES: Figure = ("bytes written", Run::bytes_per_transaction);
const P95: Figure = ("P95", |run| run.number("/latencyMilliseconds/p95"));
const THROUGHPUT: Figure = ("finalized per second", |run| run.number("/finalisedPerSecond"));
const ADMITTED_P99: Figure = ("P99 from admission", |run| run.number("/admittedLatencyMilliseconds/p99"));

impl AlternatingArguments {
    fn rate_and_figures(&self, load: Load, rate: u32) -> (u32, &'static [Figure]) {
        match load {
            Load::Steady => (rate, &[CPU, CONSENSUS, BYTES, P95]),
            Load::Light => (1_000, &[P95]),
            Load::Peak => (self.peak_rate, &[THROUGHPUT, CPU]),
            Load::Overload => (2 * self.peak_rate, &[THROUGHPUT, ADMITTED_P99]),
            Load::Follower => (rate / 2, &[CPU]),
        }
    }
}

/// The networks of the other build and of this one. The directories are removed after the networks have stopped.
struct Networks([(Devnet, tempfile::TempDir); 2]);

impl Networks {
    fn start(arguments: &Arguments, other: &Path, full_nodes: u16) -> Result<Self, BenchError> {
        let start = |node: &Path, port| {
            let folder =
                tempfile::tempdir().map_err(|error| BenchError::Io("temporary directory".to_owned(), error))?;
            Ok((Devnet::start_with(node, (arguments.accounts, full_nodes), port, Mode::Signed, folder.path())?, folder))
        };
        Ok(Self([start(other, arguments.base_port)?, start(&arguments.node, arguments.base_port + PORTS_APART)?]))
    }

    fn measure(&self, arguments: &Arguments, side: usize, load: Load, rate: u32) -> Result<Run, BenchError> {
        let network = &self.0[side].0;
        let mut command =
            load_command(&arguments.node, network.targets(), arguments.accounts, (rate, arguments.duration));
        command.args(["--drain", "300"]);
        let follower = || Watch::start(network.processes()?.split_off(VALIDATORS), None);
        let run = Run::of(command, rate, || if load == Load::Follower { follower() } else { network.watch() })?;
        print_run(["other", "this"][side], &run);
        if !run.all_applied() {
            return Err(BenchError::Load(format!("some transactions were not applied: {}", run.results)));
        }
        Ok(run)
    }
}

pub(crate) fn compare(arguments: &Arguments, own: &AlternatingArguments) -> Result<(), BenchError> {
    let mut document = json!({});
    let needs_full_node = |load: &Load| *load == Load::Follower;
    for loads in own.loads.chunk_by(|one, next| needs_full_node(one) == needs_full_node(next)) {
        let networks = Networks::start(arguments, &own.other, loads.iter().any(needs_full_node).into())?;
        for &load in loads {
            let (name, (rate, figures)) =
                (format!("{load:?}").to_lowercase(), own.rate_and_figures(load, arguments.rate));
            println!("{name}:");
            print_header();
            let mut pairs = Vec::new();
            // Every second pair runs in reverse, which cancels a drift in speed.
            for first in (0..2).cycle().take(arguments.runs as usize) {
                let measure = |side| networks.measure(arguments, side, load, rate);
                let mut pair = [measure(first)?, measure(1 - first)?];
                pair.rotate_left(first);
                pairs.push(pair);
            }
            for (what, figure) in figures {
                let values: Vec<_> = pairs.iter().map(|pair| pair.each_ref().map(figure)).collect();
                println!("  {what}: {}", ratios(&values));
            }
            document[name] =
                pairs.iter().map(|[other, this]| json!({ "other": other.json(), "this": this.json() })).collect();
        }
    }
    write(&arguments.out, "alternating", &document)
}
