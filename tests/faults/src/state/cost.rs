//! `cost`: compares the CPU time of a transfer in a large ledger and in one of 10,000 accounts, in alternating runs.
//!
//! Each run starts from a new database. The parties are drawn from a million accounts that are scattered over the whole
//! ledger, because deriving more keys takes minutes. Runs are short, so that few accounts are used twice and found in
//! the account cache. They end before the first snapshot or compaction.

use std::path::PathBuf;
use std::sync::atomic::AtomicBool;

use bizra_proto::parameters::Parameters;
use clap::Args;
use serde_json::json;

use super::{chain, is_ready, seed, wait};
use crate::layout::create_folder;
use crate::leftovers::Leftovers;
use crate::node::Node;
use crate::{FaultError, VALIDATORS, absolute, load, write_json};

const BASELINE_ACCOUNTS: u64 = 10_000;
const PARTIES_MAX: u64 = 1_000_000;
const TRANSFERS: u64 = 100_000;

#[derive(Args, Clone, Debug)]
pub(crate) struct CostArgs {
    /// The `bizra-node` binary.
    #[arg(long, value_name = "FILE")]
    node: PathBuf,
    /// Number of accounts in the large ledger.
    #[arg(long, default_value_t = 10_000_000, value_parser = clap::value_parser!(u64).range(BASELINE_ACCOUNTS..))]
    accounts: u64,
    /// Transfers per second. Keep it below saturation, where larger batches make transfers cheaper.
    #[arg(long, default_value_t = 3_000, value_parser = clap::value_parser!(u32).range(1..))]
    rate: u32,
    /// Number of pairs of runs.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// First port. Each validator uses five ports from a range of ten.
    #[arg(long, value_name = "PORT", default_value_t = 27_900)]
    base_port: u16,
    /// Working directory.
    #[arg(long, value_name = "DIR", default_value = "target/bench/accounts-work")]
    work: PathBuf,
    /// File for the results.
    #[arg(long, value_name = "FILE", default_value = "target/bench/accounts.json")]
    out: PathBuf,
}

impl CostArgs {
    pub(crate) fn run(&self, interrupted: &AtomicBool) -> Result<(), FaultError> {
        let mut pairs = Vec::new();
        for run in 1..=self.runs {
            // The small ledger is created quickly, so this order keeps the two measurements close in time.
            let large = self.measure(self.accounts, interrupted)?;
            let baseline = self.measure(BASELINE_ACCOUNTS, interrupted)?;
            println!(
                "pair {run} of {}: {large:.1} µs per transfer and validator with {} accounts, {baseline:.1} µs with \
                 {BASELINE_ACCOUNTS}; ratio {:.2}",
                self.runs,
                self.accounts,
                large / baseline
            );
            pairs.push(json!({ "cpuMicroseconds": large, "baselineCpuMicroseconds": baseline }));
        }
        write_json(&self.out, &json!({ "accounts": self.accounts, "rate": self.rate, "pairs": pairs }))
    }

    /// Returns the CPU microseconds per transfer and validator.
    fn measure(&self, accounts: u64, interrupted: &AtomicBool) -> Result<f64, FaultError> {
        let failed = |error: &dyn std::fmt::Display| FaultError::Setup(format!("the load failed: {error}"));
        let mut leftovers = Leftovers::begin(&self.work.with_extension("leftovers"))?;
        create_folder(&self.work)?;
        let work = absolute(&self.work)?;
        leftovers.folder(&work)?;
        let parties = accounts.min(PARTIES_MAX) as u32;
        let layout = seed::network(&work, self.base_port, Parameters::default().epoch_blocks, parties, accounts)?;
        let mut nodes: Vec<_> = layout.nodes.iter().map(|files| Node::new(self.node.clone(), files.clone())).collect();
        nodes.iter_mut().try_for_each(|node| node.start(&mut leftovers))?;
        wait("starting", &mut nodes, interrupted, is_ready)?;

        let options =
            format!("--pattern=random --sign-ahead=600 --count={TRANSFERS} --accounts={parties} --rate={}", self.rate);
        let ports = layout.nodes.iter().map(|files| files.configuration.listen.grpc.port());
        let load = load::parse(ports, &options)?;
        let runtime = tokio::runtime::Runtime::new().map_err(|error| failed(&error))?;
        let load = std::thread::spawn(move || runtime.block_on(load.measure()).map_err(|error| error.to_string()));
        // The generator first reads all its accounts, which must not be measured.
        wait("preparing the load", &mut nodes, interrupted, |node| {
            load.is_finished() || chain(node, "transactions") > 0
        })?;
        let (cpu_before, transfers_before) = (cpu_seconds(&nodes)?, chain(&nodes[0], "transactions"));
        wait("measuring", &mut nodes, interrupted, |_| load.is_finished())?;
        let cpu = cpu_seconds(&nodes)? - cpu_before;
        let applied = load.join().map_err(|_| failed(&"it panicked"))?.map_err(|error| failed(&error))?.applied;
        if applied != TRANSFERS {
            return Err(failed(&format_args!("only {applied} of {TRANSFERS} transfers were applied; lower --rate")));
        }
        Ok(cpu * 1e6 / VALIDATORS as f64 / (TRANSFERS - transfers_before) as f64)
    }
}

fn cpu_seconds(nodes: &[Node]) -> Result<f64, FaultError> {
    let total: Option<f64> = nodes.iter().map(Node::cpu_seconds).sum();
    total.ok_or_else(|| FaultError::Setup("a validator exited unexpectedly".to_owned()))
}
