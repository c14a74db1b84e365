//! A rolling upgrade from a released version. The old binary starts four validators, and the new binary replaces them
//! one at a time, in the same directories and under load.
//!
//! If both binaries have the same database format, all validators are first upgraded with a protocol version limit and
//! rolled back. If the new binary supports a later protocol version, the last validator then keeps the old binary until
//! the others have activated that version. It must exit with `UpgradeRequired`, and resume once it is upgraded. A
//! rollback must now be refused without harm to the database. The owners then vote for another capacity. At the end,
//! every transfer must be applied, all validators must report the same blocks and receipts, and their databases
//! must verify.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use bizra_proto::exit::ExitReason;
use bizra_test_support::devnet::Launcher;
use bizra_test_support::http;
use bizra_test_support::limits::time_limit;
use clap::Args;
use serde_json::{Value, json};

use crate::campaign::{Campaign, Options};
use crate::layout::NodeFiles;
use crate::leftovers::Leftovers;
use crate::node::Node;
use crate::oracle;
use crate::traffic::{Acknowledged, Traffic};
use crate::{FaultError, VALIDATORS, absolute, write_json};

/// The chain ID of every devnet.
const CHAIN_ID: &str = "devnet";

/// Number of sending accounts.
const ACCOUNTS: usize = 64;

/// Short, so that a version is activated soon.
const EPOCH_BLOCKS: u64 = 64;

/// Maximum time without a finalized transfer at any point of the upgrade, on idle cores.
const GAP_MAX: Duration = Duration::from_secs(3);

/// Longest time that a validator may take to stop, start and be ready to vote, on idle cores.
const DOWNTIME_MAX: Duration = Duration::from_secs(10);

/// Interval between queries to the validators.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Metrics of the active protocol version and of the latest version that the binary supports.
const ACTIVE: &str = "bizra_consensus_protocol_version";
const SUPPORTED: &str = "bizra_consensus_supported_protocol_version";

/// The releases that support this protocol version can open the database of the new binary.
const ROLLBACK_VERSION_MIN: u64 = 3;

/// Timeout of each wait.
const WAIT_TIMEOUT: Duration = Duration::from_mins(2);

/// Replace the validators of a released version one by one under load.
#[derive(Args, Clone, Debug)]
pub(crate) struct UpgradeArgs {
    /// The released `bizra-node` binary.
    #[arg(long, value_name = "FILE")]
    old: PathBuf,
    /// The new `bizra-node` binary.
    #[arg(long, value_name = "FILE")]
    node: PathBuf,
    /// Initial protocol version of the chain. Defaults to the old binary's choice.
    #[arg(long, value_name = "VERSION")]
    protocol_version: Option<u32>,
    /// Transfers per second.
    #[arg(long, default_value_t = 400)]
    rate: u32,
    /// First port. Each validator uses five ports from a range of ten.
    #[arg(long, value_name = "PORT", default_value_t = 29_500)]
    base_port: u16,
    /// Working directory for the devnet.
    #[arg(long, value_name = "DIR", default_value = "target/upgrade/work")]
    work: PathBuf,
    /// File for the results.
    #[arg(long, value_name = "FILE", default_value = "target/upgrade/upgrade.json")]
    out: PathBuf,
}

/// The validators and the state of the run.
struct Upgrade {
    old: PathBuf,
    nodes: Vec<Node>,
    campaign: Campaign,
}

impl UpgradeArgs {
    /// Runs the upgrade. Returns `true` if there were no findings; otherwise the working directory is kept.
    pub(crate) fn run(&self, interrupted: Arc<AtomicBool>) -> Result<bool, FaultError> {
        let (old, new) = (absolute(&self.old)?, absolute(&self.node)?);
        crate::layout::create_folder(&self.work)?;
        let work = absolute(&self.work)?;
        let leftovers = Leftovers::begin(&work.with_extension("leftovers"))?;
        std::fs::remove_dir_all(&work).map_err(|error| FaultError::Io(work.display().to_string(), error))?;
        let options = Options { node: new, work: work.clone(), base_port: self.base_port, rate: self.rate };
        let campaign = Campaign::new(options, 0, leftovers, interrupted);
        let files = self.make_devnet(&old, &work)?;
        let nodes = files.into_iter().map(|files| Node::new(old.clone(), files)).collect();
        let document = Upgrade { old, nodes, campaign }.run()?;
        write_json(&self.out, &document)?;
        let good = document["findingsCount"] == 0;
        if good {
            // The results file has everything of interest.
            let _ = std::fs::remove_dir_all(&work);
        }
        Ok(good)
    }

    /// Creates a devnet with the old binary.
    fn make_devnet(&self, old: &Path, folder: &Path) -> Result<Vec<NodeFiles>, FaultError> {
        let devnet = Launcher::new(old)
            .validators(VALIDATORS)
            .args([format!("--accounts={ACCOUNTS}"), format!("--epoch-blocks={EPOCH_BLOCKS}")])
            .args(self.protocol_version.map(|version| format!("--protocol-version={version}")))
            .base_port(self.base_port)
            .folder(folder)
            .create();
        devnet.validators().map(|node| node_files(&devnet.node_folder(node))).collect()
    }
}

/// Loads the configuration that the old binary wrote, which the new binary must accept.
fn node_files(folder: &Path) -> Result<NodeFiles, FaultError> {
    let configuration_file = folder.join("node.toml");
    let configuration =
        bizra_node::configuration::load(&configuration_file).map_err(|error| FaultError::Setup(error.to_string()))?;
    let (log_file, termination_file) = (folder.join("node.log"), folder.join("termination.json"));
    Ok(NodeFiles { configuration, configuration_file, log_file, termination_file })
}

impl Upgrade {
    fn run(mut self) -> Result<Value, FaultError> {
        let started = Instant::now();
        for node in &mut self.nodes {
            node.start(&mut self.campaign.leftovers)?;
        }
        self.wait("the old validators are ready", |nodes| nodes.iter().all(is_ready))?;
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
        let runtime = runtime.map_err(|error| FaultError::Io("a runtime".to_owned(), error))?;
        let ports: Vec<u16> = self.nodes.iter().map(|node| node.files.configuration.listen.grpc.port()).collect();
        let rate = self.campaign.options.rate;
        let traffic = Traffic::start(CHAIN_ID, &ports, ACCOUNTS, rate, true, runtime.handle())?;
        self.wait_epochs(2)?;

        let last = VALIDATORS - 1;
        let old_version = version(&self.nodes[last], SUPPORTED);
        println!("four old validators know version {old_version} of the protocol; {rate} transfers a second");
        let new = self.campaign.options.node.clone();
        let rolls_back = old_version >= ROLLBACK_VERSION_MIN;
        if rolls_back {
            self.upgrade_and_roll_back(old_version)?;
        }
        for node in 0..last {
            self.replace(node, &new, None)?;
        }
        let new_version = version(&self.nodes[0], SUPPORTED);
        if new_version > old_version {
            self.leave_behind(last, new_version)?;
        } else {
            println!("the new binary knows version {new_version}, too: there is no new one to activate");
        }
        self.replace(last, &new, None)?;
        self.wait(&format!("version {new_version} is active"), |nodes| {
            nodes.iter().all(|node| version(node, ACTIVE) == new_version)
        })?;
        self.wait_epochs(1)?;
        if new_version > old_version {
            self.refuse_rollback(0)?;
            self.replace(0, &new, None)?;
        }
        self.raise_entry_limit(ports[0])?;

        if !traffic.finish(WAIT_TIMEOUT) {
            self.campaign.found(format!("accounts still wait for a receipt after {} s", WAIT_TIMEOUT.as_secs()));
        }
        crate::old_client::check(&self.old, &new, &self.campaign.options.work, ports[0])?;
        traffic.contradictions().into_iter().for_each(|what| self.campaign.found(what));
        let applied = traffic.acknowledged(0);
        let height = self.compare(&applied)?;
        let gap = longest_gap(&applied);
        if gap > time_limit(GAP_MAX) {
            self.campaign.found(format!("no transfer became final for {:.1} s", gap.as_secs_f64()));
        }
        for node in &mut self.nodes {
            if !node.stop() {
                self.campaign.found(format!("{} did not stop cleanly", node.name()));
            }
            oracle::verify(&node.files, &mut self.campaign)?;
        }
        let (findings, count) = self.campaign.findings();
        println!(
            "{} transfers applied in {height} blocks, the same on all validators; {} ms at most without one; {count} found",
            applied.len(),
            gap.as_millis()
        );
        Ok(json!({
            "oldVersion": old_version,
            "newVersion": new_version,
            "rolledBack": rolls_back,
            "rate": rate,
            "seconds": started.elapsed().as_secs(),
            "blocks": height,
            "applied": applied.len(),
            "resubmitted": traffic.resubmitted(),
            "longestGapMilliseconds": gap.as_millis() as u64,
            "findings": findings,
            "findingsCount": count,
        }))
    }

    /// Waits for a condition. The timeout error includes the termination messages of validators that have exited.
    fn wait(&mut self, what: &str, mut holds: impl FnMut(&mut [Node]) -> bool) -> Result<(), FaultError> {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        while !holds(&mut self.nodes) {
            self.campaign.pause(POLL_INTERVAL)?;
            if Instant::now() > deadline {
                let ended = self.nodes.iter_mut().filter_map(|node| (!node.is_running()).then(|| node.termination()));
                let (ended, work) = (ended.collect::<Vec<_>>(), self.campaign.options.work.display());
                return Err(FaultError::Setup(format!(
                    "timed out waiting until {what}; exited: {ended:?}; logs are in {work}"
                )));
            }
        }
        Ok(())
    }

    /// Waits until this many epochs have ended.
    fn wait_epochs(&mut self, count: u64) -> Result<(), FaultError> {
        let height = |nodes: &[Node]| nodes.iter().filter_map(height).max().unwrap_or_default();
        let end = (height(&self.nodes) / EPOCH_BLOCKS + count) * EPOCH_BLOCKS;
        self.wait(&format!("the height exceeds {end}"), |nodes| height(nodes) > end)
    }

    /// Upgrades all validators without activating a version above `limit`, and returns them to the old binary.
    fn upgrade_and_roll_back(&mut self, limit: u64) -> Result<(), FaultError> {
        for binary in [self.campaign.options.node.clone(), self.old.clone()] {
            for node in 0..VALIDATORS {
                self.replace(node, &binary, Some(limit))?;
            }
            self.wait_epochs(2)?;
        }
        println!("all validators were upgraded and rolled back at protocol version {limit}");
        Ok(())
    }

    /// Checks that protocol version 6 has kept the capacity, and that the owners can now change it.
    fn raise_entry_limit(&mut self, grpc_port: u16) -> Result<(), FaultError> {
        let all_have = |nodes: &[Node], limit: &str| {
            let capacity = json!({"entryPrice": "1", "entriesMax": limit, "assetCreators": "Anyone"});
            nodes.iter().all(|node| node.get("/v1/chain").is_some_and(|chain| chain["capacity"] == capacity))
        };
        self.wait("all validators report the earlier capacity", |nodes| all_have(nodes, "10000000"))?;
        let Options { node: new, work, .. } = &self.campaign.options;
        if !work.join("v0/owner.key").exists() {
            println!("the old devnet has no owner keys, so there is no vote on the capacity");
            return Ok(());
        }
        let vote = format!("validator approve-policy --entries-max 20000000 --node http://127.0.0.1:{grpc_port}");
        for voter in 1..VALIDATORS {
            crate::old_client::run(new, work, &format!("{vote} --key v{voter}/owner.key --wait"))?;
        }
        self.wait("the vote has raised the entry limit", |nodes| all_have(nodes, "20000000"))?;
        println!("the capacity was unchanged until a vote raised the entry limit");
        Ok(())
    }

    /// Checks that the old binary exits with a reason from which the operator concludes that it is too old. Any other
    /// reason could cause a repair.
    fn refuse_rollback(&mut self, index: usize) -> Result<(), FaultError> {
        self.restart(index, &self.old.clone(), None)?;
        self.wait(&format!("the old binary of v{index} exits"), |nodes| !nodes[index].is_running())?;
        match self.nodes[index].termination() {
            Some(said)
                if said.reason == ExitReason::UpgradeRequired || said.message.contains("families not opened") =>
            {
                println!("the rollback of v{index} is refused: {}: {}", said.reason, said.message);
            }
            said => self.campaign.found(format!("the old binary of v{index} exited with {said:?}")),
        }
        Ok(())
    }

    /// Stops a validator, if it runs, and starts it with this binary and protocol version limit.
    fn restart(&mut self, index: usize, binary: &Path, limit: Option<u64>) -> Result<(), FaultError> {
        let node = &mut self.nodes[index];
        if node.is_running() && !node.stop() {
            self.campaign.found(format!("{} did not stop cleanly", node.name()));
        }
        *node = Node::new(binary.to_owned(), node.files.clone());
        node.version_limit = limit;
        node.start(&mut self.campaign.leftovers)
    }

    /// Restarts a validator and waits until it takes part again.
    fn replace(&mut self, index: usize, binary: &Path, limit: Option<u64>) -> Result<(), FaultError> {
        let since = Instant::now();
        self.restart(index, binary, limit)?;
        let which = if binary == self.old { "old" } else { "new" };
        self.wait(&format!("v{index} is ready with the {which} binary"), |nodes| is_ready(&nodes[index]))?;
        let downtime = since.elapsed();
        println!("v{index} is ready with the {which} binary after {:.1} s", downtime.as_secs_f64());
        if downtime > time_limit(DOWNTIME_MAX) {
            self.campaign.found(format!("v{index} was ready only after {:.1} s", downtime.as_secs_f64()));
        }
        // Let it vote and lead views before the next validator stops.
        self.wait_epochs(1)
    }

    /// Checks that this validator exits when the others activate a version that it does not support.
    fn leave_behind(&mut self, index: usize, version: u64) -> Result<(), FaultError> {
        self.wait(&format!("v{index} is left behind"), |nodes| !nodes[index].is_running())?;
        let node = &mut self.nodes[index];
        let reasons = [node.exit_code().and_then(ExitReason::from_code), node.termination().map(|said| said.reason)];
        if reasons != [Some(ExitReason::UpgradeRequired); 2] {
            self.campaign.found(format!("v{index}: exit code and message give {reasons:?}, not UpgradeRequired"));
        }
        println!("version {version} is active, and v{index}, left behind, has stopped");
        self.wait_epochs(1)
    }

    /// Checks that all validators report the same events up to the latest block, and that these include every
    /// acknowledged transfer. Returns the height of that block.
    fn compare(&mut self, applied: &[Acknowledged]) -> Result<u64, FaultError> {
        let end = self.nodes.iter().filter_map(height).max().unwrap_or_default();
        self.wait(&format!("all validators have block {end}"), |nodes| {
            nodes.iter().all(|node| height(node) >= Some(end))
        })?;
        let logs: Vec<Vec<Value>> = self.nodes.iter().map(|node| events(node, end)).collect();
        for (node, log) in self.nodes.iter().zip(&logs) {
            if *log != logs[0] {
                self.campaign.found(format!("{} reports different blocks or receipts than v0", node.name()));
            }
        }
        let told = |event: &Value| Some((event["transactionId"].as_str()?.to_owned(), event["height"].as_u64()?));
        let told: HashSet<_> =
            logs[0].iter().filter(|event| event["type"] == "TransactionApplied").filter_map(told).collect();
        let missing =
            applied.iter().filter(|receipt| !told.contains(&(hex::encode(receipt.id), receipt.height))).count();
        if missing > 0 || applied.is_empty() {
            self.campaign.found(format!("{missing} of {} transfers with a receipt are not in the log", applied.len()));
        }
        Ok(end)
    }
}

fn is_ready(node: &Node) -> bool {
    http::is_ok(node.files.configuration.listen.monitoring.port(), "/readyz")
}

fn height(node: &Node) -> Option<u64> {
    node.get("/v1/chain")?["finalizedHeight"].as_u64()
}

/// Reads a protocol version from a metric. Returns 0 if the node does not respond.
#[expect(clippy::cast_sign_loss, reason = "versions are positive")]
fn version(node: &Node, metric: &str) -> u64 {
    node.metric(metric).unwrap_or_default() as u64
}

/// Returns a validator's block and receipt events up to a height.
fn events(node: &Node, end: u64) -> Vec<Value> {
    let path = "/v1/events?from=1:0&follow=false&types=TransactionApplied,TransactionFailed,BlockFinalized";
    let (_, stream) = http::get(node.files.configuration.listen.http.port(), path).unwrap_or_default();
    let events = stream.lines().filter_map(|line| serde_json::from_str(line.strip_prefix("data: ")?).ok());
    events.filter(|event: &Value| event["height"].as_u64() <= Some(end)).collect()
}

/// Returns the longest interval between two consecutive receipts from any node.
pub(crate) fn longest_gap(receipts: &[Acknowledged]) -> Duration {
    let mut times: Vec<Instant> = receipts.iter().map(|receipt| receipt.at).collect();
    times.sort_unstable();
    times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(Duration::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_gap_does_not_depend_on_the_order_of_receipts() {
        let start = Instant::now();
        let receipt =
            |second| Acknowledged { id: [0; 32], height: 1, node: 0, at: start + Duration::from_secs(second) };
        assert_eq!(longest_gap(&[9, 1, 2, 5].map(receipt)), Duration::from_secs(4));
        assert_eq!(longest_gap(&[]), Duration::MAX, "a run without receipts must fail");
    }
}
