//! Runs hostile clients and peers against validators under load, one kind at a time, and measures the effect on honest
//! clients.
//!
//! Each kind uses all connections that the limits allow, and no more. Honest clients use a separate address, as they
//! would in production. In the last phases, the last validator is replaced by a hostile peer with its key and
//! certificate. A separate quiet phase provides the baseline with that validator down. One of these phases uses
//! only valid input; see [`accounts`].

mod accounts;
mod clients;
mod peer;
mod signed;
mod tactics;

use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bizra_simplex::types::Epoch;
use clap::Args;
use serde_json::{Value, json};
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

use crate::layout::{Layout, create_folder};
use crate::leftovers::Leftovers;
use crate::node::Node;
use crate::{FaultError, VALIDATORS, absolute, traffic, write_json};
use accounts::Adversary;
use peer::HostileValidator;

/// Limit for the P99 latency of honest transfers, in milliseconds.
const P99_MAX: f64 = 500.0;
/// The default memory limit in the `resources` of the operator's pods.
const RESIDENT_MAX_BYTES: f64 = (1_u64 << 30) as f64;
/// Time for the validators to recover after a phase.
const RECOVERY: Duration = Duration::from_secs(5);
/// Allowed memory growth after recovery: the node's limit for write buffers, which fill under any load.
const GROWTH_MAX_BYTES: f64 = (128 << 20) as f64;
/// Allowed additional connections after recovery, for peers that reconnect.
const CONNECTIONS_MORE_MAX: usize = 8;

/// Accounts of the honest clients.
const ACCOUNTS: u32 = 1_000;
/// Number of validators that serve honest clients: all except the one that turns hostile.
const HONEST: usize = VALIDATORS - 1;
/// Timeout for the network to become ready.
const START_TIMEOUT: Duration = Duration::from_mins(1);

/// Run hostile clients and peers against validators, and measure the latency of honest transfers.
#[derive(Args, Clone, Debug)]
pub(crate) struct FloodArgs {
    /// The `bizra-node` binary.
    #[arg(long, value_name = "FILE")]
    node: PathBuf,
    /// Transfers per second.
    #[arg(long, default_value_t = 3_000)]
    rate: u32,
    /// Transactions per second of the hostile accounts.
    #[arg(long, value_name = "RATE", default_value_t = 5_000, value_parser = clap::value_parser!(u32).range(1..))]
    hostile_rate: u32,
    /// Report latency without enforcing its limit, which depends on the machine and the build profile.
    #[arg(long)]
    no_latency_limit: bool,
    /// Duration of a phase, in seconds.
    #[arg(long, default_value_t = 10)]
    seconds: u32,
    /// Run only the quiet phases and the phases whose names contain this text.
    #[arg(long, value_name = "TEXT", default_value = "")]
    only: String,
    /// First port. Each validator uses five ports from a range of ten.
    #[arg(long, value_name = "PORT", default_value_t = 27_500)]
    base_port: u16,
    /// Working directory for the validators' data.
    #[arg(long, value_name = "DIR", default_value = "target/flood/work")]
    work: PathBuf,
    /// File for the results.
    #[arg(long, value_name = "FILE", default_value = "target/flood/flood.json")]
    out: PathBuf,
}

/// The results of one phase.
struct Phase {
    name: &'static str,
    /// P99 latency of the baseline phase, in milliseconds, or `None` if this is a quiet phase.
    quiet: Option<f64>,
    /// The output of `bizra-node load`.
    load: Value,
    /// CPU cores used by all validators together.
    processors: f64,
    /// Peak resident memory of any one validator.
    resident_bytes: f64,
    after: After,
}

/// Measurements after the recovery period.
struct After {
    p99: f64,
    /// Transfers that were not applied.
    failed: u64,
    /// Largest increase on any one validator.
    connections_more: usize,
    growth_bytes: f64,
}

struct Testnet<'a> {
    arguments: &'a FloodArgs,
    nodes: Vec<Node>,
    interrupted: &'a AtomicBool,
}

impl FloodArgs {
    /// Runs all phases. Returns `true` if honest clients stayed within the limits and no resources leaked.
    pub(crate) fn run(&self, interrupted: &Arc<AtomicBool>) -> Result<bool, FaultError> {
        create_folder(&self.work)?;
        let work = absolute(&self.work)?;
        let mut leftovers = Leftovers::begin(&work.with_extension("leftovers"))?;
        leftovers.folder(&work)?;
        let runtime = start_runtime()?;
        let _inside = runtime.enter();

        let data: Vec<PathBuf> = (0..VALIDATORS).map(|index| work.join(format!("v{index}"))).collect();
        data.iter().try_for_each(|folder| create_folder(folder))?;
        let funded = traffic::accounts(ACCOUNTS).into_iter().chain(accounts::genesis_accounts());
        let layout = Layout::make(&work, &data, self.base_port, funded.collect())?;
        let nodes = layout.nodes.iter().map(|files| Node::new(self.node.clone(), files.clone()));
        let mut testnet = Testnet { arguments: self, nodes: nodes.collect(), interrupted };
        testnet.nodes.iter_mut().try_for_each(|node| node.start(&mut leftovers))?;
        testnet.wait_until_ready()?;
        // Warm up caches and buffers.
        testnet.load(self.seconds)?;

        println!("{:<34} {:<49} | after recovery", "", "during the phase");
        println!(
            "{:<34} {:>8} {:>8} {:>6} {:>7} {:>6} {:>9} | {:>8} {:>11} {:>7}",
            "phase", "p50 ms", "p99 ms", "ratio", "failed", "cores", "resident", "p99 ms", "connections", "growth"
        );
        let mut phases = vec![testnet.phase("quiet", None, JoinSet::new)?];
        let quiet = phases.iter().map(Phase::p99).next();
        let honest = &layout.nodes[..HONEST];
        for (name, begin) in clients::KINDS.into_iter().filter(|(name, _)| name.contains(&self.only)) {
            phases.push(testnet.phase(name, quiet, || begin(honest))?);
        }
        testnet.nodes.iter_mut().skip(HONEST).for_each(Node::kill);
        // Let the other validators learn not to wait for it.
        testnet.load(self.seconds)?;
        let down = testnet.phase("quiet, one validator down", None, JoinSet::new)?;
        let quiet = Some(down.p99());
        phases.push(down);
        let hostile = HostileValidator::start(&layout, runtime.handle())?;
        for (name, begin) in peer::KINDS.into_iter().filter(|(name, _)| name.contains(&self.only)) {
            phases.push(testnet.phase(name, quiet, || begin(&hostile))?);
        }

        let mut violations = Vec::new();
        let mut responses = None;
        if accounts::NAME.contains(&self.only) {
            // On the peer's runtime, its batches would starve the accounts.
            let runtime = start_runtime()?;
            let _inside = runtime.enter();
            let adversary = runtime.block_on(Adversary::new(&layout))?;
            runtime
                .block_on(adversary.sign_ahead(&hostile, self.seconds))
                .map_err(|error| FaultError::Setup(format!("cannot prepare the attack: {error}")))?;
            phases.push(testnet.phase(accounts::NAME, quiet, || adversary.begin(&hostile, self.hostile_rate))?);
            if !testnet.passes_two_epochs(|| runtime.block_on(adversary.position()))? {
                violations.push(format!("{}: the chain has halted", accounts::NAME));
            }
            violations
                .extend(runtime.block_on(adversary.violations(u64::from(self.hostile_rate) * u64::from(self.seconds))));
            responses = Some(adversary.json());
        }

        let document = json!({
            "hostileRate": self.hostile_rate,
            "responses": responses,
            "rate": self.rate,
            "seconds": self.seconds,
            "phases": phases.iter().map(Phase::json).collect::<Vec<_>>(),
        });
        write_json(&self.out, &document)?;
        violations.extend(phases.iter().flat_map(|phase| phase.violations(!self.no_latency_limit)));
        for violation in &violations {
            println!("FAILED {violation}");
        }
        Ok(violations.is_empty())
    }
}

fn start_runtime() -> Result<Runtime, FaultError> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    runtime.map_err(|error| FaultError::Io("a runtime".to_owned(), error))
}

impl Testnet<'_> {
    fn wait_until_ready(&mut self) -> Result<(), FaultError> {
        let deadline = std::time::Instant::now() + START_TIMEOUT;
        let is_ready = |node: &Node| node.metric("bizra_finalized_height").is_some_and(|height| height > 0.0);
        while !self.nodes.iter().all(is_ready) {
            if std::time::Instant::now() > deadline {
                return Err(FaultError::Setup("the validators did not become ready; see their logs".to_owned()));
            }
            self.pause(Duration::from_millis(200))?;
        }
        Ok(())
    }

    fn pause(&self, time: Duration) -> Result<(), FaultError> {
        std::thread::sleep(time);
        if self.interrupted.load(Ordering::Relaxed) { Err(FaultError::Interrupted) } else { Ok(()) }
    }

    /// Runs the honest clients for `seconds` and returns their results.
    fn load(&self, seconds: u32) -> Result<Value, FaultError> {
        self.pause(Duration::ZERO)?;
        let mut command = Command::new(&self.arguments.node);
        command.args(["load", "--output", "json", "--accounts", &ACCOUNTS.to_string()]);
        command.args(["--rate", &self.arguments.rate.to_string(), "--duration", &seconds.to_string()]);
        for node in &self.nodes[..HONEST] {
            command.args(["--target", &format!("http://{}", node.files.configuration.listen.grpc)]);
        }
        let output = command.stdin(Stdio::null()).output();
        let output = output.map_err(|error| FaultError::Io(self.arguments.node.display().to_string(), error))?;
        serde_json::from_slice(&output.stdout).map_err(|_| {
            FaultError::Setup(format!("the load failed: {}", String::from_utf8_lossy(&output.stderr).trim_end()))
        })
    }

    /// Runs the honest clients until any activation would have taken effect. Returns `false` if the chain halts first.
    fn passes_two_epochs(&self, position: impl Fn() -> Result<(u64, Epoch), FaultError>) -> Result<bool, FaultError> {
        let (mut height, Epoch(first)) = position()?;
        loop {
            self.load(self.arguments.seconds)?;
            match position()? {
                (_, Epoch(epoch)) if epoch >= first + 2 => return Ok(true),
                (now, _) if now == height => return Ok(false),
                (now, _) => height = now,
            }
        }
    }

    /// Returns the validators that run in every phase.
    fn honest(&self) -> &[Node] {
        &self.nodes[..HONEST]
    }

    fn sum(&self, metric: &str) -> f64 {
        self.honest().iter().filter_map(|node| node.metric(metric)).sum()
    }

    /// Runs the honest clients during the flood that `begin` starts, and measures again after the recovery period.
    fn phase(
        &self,
        name: &'static str,
        quiet: Option<f64>,
        begin: impl FnOnce() -> JoinSet<()>,
    ) -> Result<Phase, FaultError> {
        const CPU_SECONDS: &str = "process_cpu_seconds_total";
        const RESIDENT: &str = "process_resident_memory_bytes";
        let connections: Vec<usize> = self.honest().iter().map(Node::sockets).collect();
        let resident = |node: &Node| node.metric(RESIDENT).unwrap_or(f64::INFINITY);
        let resident_before: Vec<f64> = self.honest().iter().map(resident).collect();
        let (started, processors) = (std::time::Instant::now(), self.sum(CPU_SECONDS));

        self.honest().iter().for_each(Node::reset_resident_peak);
        let hostile = begin();
        let load = self.load(self.arguments.seconds)?;
        let processors = (self.sum(CPU_SECONDS) - processors) / started.elapsed().as_secs_f64();
        let resident_bytes = self.honest().iter().map(Node::resident_peak_bytes).fold(0.0, f64::max);
        drop(hostile);

        self.pause(RECOVERY)?;
        let more = self.honest().iter().zip(connections).map(|(node, before)| node.sockets().saturating_sub(before));
        let connections_more = more.max().unwrap_or_default();
        let growth = self.honest().iter().zip(resident_before).map(|(node, before)| resident(node) - before);
        let growth_bytes = growth.fold(0.0, f64::max);
        let load_after = self.load(self.arguments.seconds.div_ceil(2))?;
        let after = After { p99: p99(&load_after), failed: failed(&load_after), connections_more, growth_bytes };
        let phase = Phase { name, quiet, load, processors, resident_bytes, after };
        println!("{}", phase.line());
        Ok(phase)
    }
}

/// Returns the honest clients' P99 latency in milliseconds, or infinity if no transfer was applied.
fn p99(load: &Value) -> f64 {
    load["latencyMilliseconds"]["p99"].as_f64().filter(|_| load["applied"] != 0).unwrap_or(f64::INFINITY)
}

/// Returns the number of honest transfers that were not applied.
fn failed(load: &Value) -> u64 {
    let count = |name: &str| load[name].as_u64().unwrap_or_default();
    count("offered") - count("applied")
}

fn mebibytes(bytes: f64) -> f64 {
    bytes / f64::from(1 << 20)
}

impl Phase {
    fn p99(&self) -> f64 {
        p99(&self.load)
    }

    fn failed(&self) -> u64 {
        failed(&self.load)
    }

    fn line(&self) -> String {
        let ratio = self.quiet.map_or_else(String::new, |quiet| format!("{:.1}", self.p99() / quiet));
        format!(
            "{:<34} {:>8.0} {:>8.0} {ratio:>6} {:>7} {:>6.2} {:>5.0} MiB | {:>8.0} {:>+11} {:>+3.0} MiB",
            self.name,
            self.load["latencyMilliseconds"]["p50"].as_f64().unwrap_or(f64::INFINITY),
            self.p99(),
            self.failed(),
            self.processors,
            mebibytes(self.resident_bytes),
            self.after.p99,
            self.after.connections_more,
            mebibytes(self.after.growth_bytes),
        )
    }

    /// Describes each limit that this phase exceeded.
    fn violations(&self, limits_latency: bool) -> Vec<String> {
        let After { p99, failed, connections_more, growth_bytes } = self.after;
        let is_slow = |p99: f64| limits_latency && p99 >= P99_MAX;
        let all = [
            (is_slow(self.p99()), format!("P99 latency is {:.0} ms (must be below {P99_MAX})", self.p99())),
            (self.failed() > 0, format!("{} transfers were not applied", self.failed())),
            (
                self.resident_bytes >= RESIDENT_MAX_BYTES,
                format!("a validator uses {:.0} MiB, above its pod's limit", mebibytes(self.resident_bytes)),
            ),
            (is_slow(p99), format!("P99 latency after recovery is {p99:.0} ms (must be below {P99_MAX})")),
            (failed > 0, format!("{failed} transfers were not applied after recovery")),
            (connections_more > CONNECTIONS_MORE_MAX, format!("{connections_more} connections remain open")),
            (growth_bytes > GROWTH_MAX_BYTES, format!("{:.0} MiB of memory remain in use", mebibytes(growth_bytes))),
        ];
        all.into_iter().filter(|(is_bad, _)| *is_bad).map(|(_, what)| format!("{}: {what}", self.name)).collect()
    }

    fn json(&self) -> Value {
        json!({
            "name": self.name,
            "quietP99Milliseconds": self.quiet,
            "load": self.load,
            "processors": self.processors,
            "residentBytes": self.resident_bytes,
            "after": {
                "p99Milliseconds": self.after.p99,
                "failed": self.after.failed,
                "connectionsMore": self.after.connections_more,
                "growthBytes": self.after.growth_bytes,
            },
        })
    }
}
