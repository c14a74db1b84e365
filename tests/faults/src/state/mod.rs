//! `state`: measures how the costs of a node grow with the number of accounts.
//!
//! For each number, four validators start from a database with that many accounts. They run for four epochs under
//! transfers to random accounts, which makes them create snapshots and prune their first blocks. Then one is killed and
//! restarted, and an empty node joins.

mod cost;
mod report;
mod seed;

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bizra_node::configuration::Configuration;
use bizra_test_support::http;
use clap::Args;
use serde_json::{Value, json};

use crate::layout::{CHAIN_ID, NodeFiles, create_folder};
use crate::leftovers::Leftovers;
use crate::node::Node;
use crate::traffic::Traffic;
use crate::upgrade::longest_gap;
use crate::{FaultError, absolute, write_json};
pub(crate) use cost::CostArgs;
use report::Measured;

/// Accounts that send transfers. The genesis has one more, which funds the added accounts.
const SENDERS: u32 = 4_000;

/// Timeout of each step. It only detects a hang.
const STEP_TIMEOUT: Duration = Duration::from_hours(1);

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Args, Clone, Debug)]
pub(crate) struct StateArgs {
    /// The `bizra-node` binary.
    #[arg(long, value_name = "FILE")]
    node: PathBuf,
    /// The numbers of accounts to measure, in ascending order.
    #[arg(
        long,
        value_name = "COUNT",
        value_delimiter = ',',
        default_value = "100000,1000000,10000000",
        value_parser = clap::value_parser!(u64).range(10_000..)
    )]
    accounts: Vec<u64>,
    /// Transfers per second.
    #[arg(long, default_value_t = 1_000)]
    rate: u32,
    /// Blocks per epoch.
    #[arg(long, value_name = "COUNT", default_value_t = 1_024)]
    epoch_blocks: u64,
    /// Keep the load running during the join. The download must then finish within an epoch of a busy chain.
    #[arg(long)]
    join_under_load: bool,
    /// First port. Each of the five nodes uses five ports from a range of ten.
    #[arg(long, value_name = "PORT", default_value_t = 27_900)]
    base_port: u16,
    /// Working directory. Ten million accounts need about 15 GB.
    #[arg(long, value_name = "DIR", default_value = "target/bench/state-work")]
    work: PathBuf,
    /// File for the results.
    #[arg(long, value_name = "FILE", default_value = "target/bench/state.json")]
    out: PathBuf,
}

impl StateArgs {
    /// Returns `true` if every target was met.
    pub(crate) fn run(&self, interrupted: &AtomicBool) -> Result<bool, FaultError> {
        let mut results = Vec::new();
        for &accounts in &self.accounts {
            println!("{accounts} accounts");
            results.push(self.measure(accounts, interrupted)?);
            report::print(&results);
        }
        let findings = report::findings(&results);
        let document = json!({
            "epochBlocks": self.epoch_blocks,
            "joinUnderLoad": self.join_under_load,
            "results": results.iter().map(Measured::json).collect::<Vec<_>>(),
            "findings": findings,
        });
        write_json(&self.out, &document)?;
        println!("{} findings; written to {}", findings.len(), self.out.display());
        for finding in &findings {
            println!("  {finding}");
        }
        Ok(findings.is_empty())
    }

    fn measure(&self, accounts: u64, interrupted: &AtomicBool) -> Result<Measured, FaultError> {
        let mut leftovers = Leftovers::begin(&self.work.with_extension("leftovers"))?;
        create_folder(&self.work)?;
        let work = absolute(&self.work)?;
        leftovers.folder(&work)?;
        let layout = seed::network(&work, self.base_port, self.epoch_blocks, SENDERS + 1, accounts)?;
        let (added, first) = (accounts - u64::from(SENDERS + 1), &layout.nodes[0]);
        let state_bytes = sum_files(&first.database(), |path| path.extension().is_some_and(|kind| kind == "sst"));

        let pruning = |configuration: &Configuration| {
            let mut configuration = configuration.clone();
            (configuration.retention.archive, configuration.retention.blocks) = (false, 1);
            NodeFiles::write(&work, configuration).map(|files| Node::new(self.node.clone(), files))
        };
        let validators = layout.nodes.iter().map(|files| pruning(&files.configuration));
        let mut validators = validators.collect::<Result<Vec<_>, _>>()?;
        validators.iter_mut().try_for_each(|node| node.start(&mut leftovers))?;
        wait("starting", &mut validators, interrupted, is_ready)?;

        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.map_err(|error| FaultError::Io("a runtime".to_owned(), error))?;
        let ports: Vec<u16> = layout.nodes.iter().map(|files| files.configuration.listen.grpc.port()).collect();
        let traffic = Traffic::start(CHAIN_ID, &ports, SENDERS as usize, self.rate, true, runtime.handle())?;
        traffic.pay(move |number| seed::address(number.wrapping_mul(0x9e37_79b9_7f4a_7c15) % added, added));
        let loaded_seconds = wait("four epochs of load", &mut validators, interrupted, |node| {
            let has_snapshot = snapshots(node).iter().any(|(cutoff, _)| *cutoff >= 4 * self.epoch_blocks);
            has_snapshot && chain(node, "oldestHeight") > 1
        })?;
        let receipts = traffic.acknowledged(0);
        let worst = |of: &dyn Fn(&Node) -> f64| validators.iter().map(of).fold(0.0, f64::max);
        let newest_snapshot = first.configuration.data_dir.join("snapshots").join((4 * self.epoch_blocks).to_string());
        let mut measured = Measured {
            accounts,
            transfers_per_second: receipts.len() as f64 / loaded_seconds,
            validator_cores: worst(&|node| node.metric("process_cpu_seconds_total").unwrap_or(f64::INFINITY))
                / loaded_seconds,
            validator_memory_bytes: worst(&Node::resident_peak_bytes),
            longest_gap_seconds: longest_gap(&receipts).as_secs_f64(),
            state_bytes,
            snapshot_bytes: sum_files(&newest_snapshot, |_| true),
            snapshot_seconds: worst(&|node| snapshots(node).iter().map(|(_, seconds)| *seconds).fold(0.0, f64::max)),
            ..Measured::default()
        };

        validators[0].kill();
        validators[0].start(&mut leftovers)?;
        measured.restart_seconds = wait("restarting", &mut validators[..1], interrupted, is_ready)?;

        if !self.join_under_load {
            traffic.finish(STEP_TIMEOUT);
        }
        let mut joiner = [pruning(&layout.watcher)?];
        let height = chain(&validators[0], "finalizedHeight");
        joiner[0].start(&mut leftovers)?;
        let has_joined = |node: &Node| is_ready(node) && chain(node, "finalizedHeight") >= height;
        measured.join_seconds = wait("joining", &mut joiner, interrupted, has_joined)?;
        wait("the first snapshot of the joined node", &mut joiner, interrupted, |node| !snapshots(node).is_empty())?;
        measured.join_memory_bytes = joiner[0].resident_peak_bytes();

        let counted = joiner[0].metric("bizra_ledger_accounts");
        if counted != Some(accounts as f64) {
            return Err(FaultError::Setup(format!("the joined node counts {counted:?} accounts, not {accounts}")));
        }
        traffic.contradictions().pop().map_or(Ok(measured), |what| Err(FaultError::Setup(what)))
    }
}

/// Waits until `holds` is true for all nodes, and returns the seconds that it took. Prints the first node's progress.
fn wait(
    what: &str,
    nodes: &mut [Node],
    interrupted: &AtomicBool,
    holds: impl Fn(&Node) -> bool,
) -> Result<f64, FaultError> {
    let (started, mut reported) = (Instant::now(), Instant::now());
    while !nodes.iter().all(&holds) {
        if interrupted.load(Ordering::Relaxed) {
            return Err(FaultError::Interrupted);
        }
        for node in &mut *nodes {
            if !node.is_running() || started.elapsed() > STEP_TIMEOUT {
                return Err(FaultError::Setup(format!("{what} failed on {}: {:?}", node.name(), node.termination())));
            }
        }
        if let Some(node) = nodes.first().filter(|_| reported.elapsed() > REPORT_INTERVAL) {
            let (seconds, height) = (started.elapsed().as_secs(), chain(node, "finalizedHeight"));
            println!("  {what}, {seconds} s: height {height}, {}", readiness(node).unwrap_or_default().1.trim());
            reported = Instant::now();
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(started.elapsed().as_secs_f64())
}

fn readiness(node: &Node) -> Option<(u16, String)> {
    http::get(node.files.configuration.listen.monitoring.port(), "/readyz")
}

fn is_ready(node: &Node) -> bool {
    readiness(node).is_some_and(|(status, _)| status == 200)
}

/// A field of `/v1/chain`, or 0 if the node does not respond.
fn chain(node: &Node, field: &str) -> u64 {
    node.get("/v1/chain").and_then(|chain| chain[field].as_u64()).unwrap_or_default()
}

/// The cut-off and the duration in seconds of each snapshot in the node's log.
fn snapshots(node: &Node) -> Vec<(u64, f64)> {
    let log = std::fs::read_to_string(&node.files.log_file).unwrap_or_default();
    let lines = log.lines().filter(|line| line.contains("snapshot created")).flat_map(serde_json::from_str::<Value>);
    lines.filter_map(|line| Some((line["cutoff"].as_u64()?, line["milliseconds"].as_f64()? / 1e3))).collect()
}

/// The total size in bytes of the selected files of a directory.
fn sum_files(folder: &Path, select: impl Fn(&Path) -> bool) -> f64 {
    let files = std::fs::read_dir(folder).into_iter().flatten().flatten().filter(|file| select(&file.path()));
    files.flat_map(|file| file.metadata()).map(|metadata| metadata.len() as f64).sum()
}
