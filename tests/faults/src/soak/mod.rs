//! Runs a devnet under steady load for a long time. Its cost and latency must be the same in the last minute as in the
//! tenth, and a node without a database must be able to join afterward.
//!
//! The load is that of `bizra-node load`, whose schedule does not wait for the network.

mod rate;
mod samples;
mod space;
mod verdicts;

use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use bizra_node::storage::Space;
use bizra_signature_cost::Pace;
use bizra_test_support::devnet::{Devnet, Launcher, Service};
use clap::Args;
use serde_json::{Value, json};

use crate::{VALIDATORS, check_interrupt, load, network, write_json};
use samples::{Gap, POLL_INTERVAL, Pause, Sample, transactions};
use space::{Demand, Pruning};
use verdicts::Verdict;

/// Short enough that pruning, which keeps at least three eras, starts early.
const PRUNED_EPOCH_BLOCKS: u64 = 256;

/// How long the test waits for a node without a database.
const JOIN_TIMEOUT: Duration = Duration::from_mins(5);

const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// Run a devnet under sustained load, and monitor memory, disk and heights.
#[derive(Args, Clone, Debug)]
pub(crate) struct SoakArgs {
    /// The `bizra-node` binary.
    #[arg(long, value_name = "FILE")]
    node: PathBuf,
    /// Duration of the run, in minutes.
    #[arg(long, default_value_t = 30.0)]
    minutes: f64,
    /// Transfers per second. By default, the rate adapts to the current speed of the machine.
    #[arg(long)]
    rate: Option<u32>,
    /// With --rate, sign during the run instead of in advance. That needs no disk space, but CPU time.
    #[arg(long, requires = "rate")]
    sign_live: bool,
    /// Number of validators.
    #[arg(long, default_value_t = VALIDATORS, value_parser = clap::builder::RangedU64ValueParser::<usize>::new().range(1..=9))]
    validators: usize,
    /// Number of accounts, which pay each other at random.
    #[arg(long, default_value_t = 1_000_000)]
    accounts: u32,
    /// Number of blocks to keep; at least three eras are kept. By default, all blocks are kept.
    #[arg(long)]
    keep_blocks: Option<u64>,
    /// Blocks per era. Defaults to 256 with --keep-blocks, and otherwise to the node's default.
    #[arg(long)]
    epoch_blocks: Option<u64>,
    /// First port of the devnet.
    #[arg(long, value_name = "PORT", default_value_t = 27_700)]
    base_port: u16,
    /// Working directory for the devnet.
    #[arg(long, value_name = "DIR", default_value = "target/soak/work")]
    work: PathBuf,
    /// File for the results.
    #[arg(long, value_name = "FILE", default_value = "target/soak/soak.json")]
    out: PathBuf,
}

/// The load generator's thread, which returns its summary.
type Loading = std::thread::JoinHandle<Result<Value, String>>;

/// What a run under load has measured.
struct Measured {
    samples: Vec<Sample>,
    /// The longest pause of each validator.
    pauses: Vec<Pause>,
    /// The load generator's summary.
    load: Value,
}

impl SoakArgs {
    /// Runs the soak. Returns `true` if no check failed.
    pub(crate) fn run(&self, interrupted: &Arc<AtomicBool>) -> Result<bool> {
        let check_microseconds = bizra_signature_cost::measure().map_err(anyhow::Error::msg)?.node;
        let usual_rate = rate::usual(self.validators, check_microseconds);
        let rate = self.rate.unwrap_or(usual_rate);
        println!("a signature check takes {check_microseconds:.1} µs, which suits {usual_rate} transfers per second");
        println!("offering {rate} transfers per second");

        if self.work.exists() {
            std::fs::remove_dir_all(&self.work).with_context(|| self.work.display().to_string())?;
        }
        crate::sudo::create_folder(&self.work)?;
        self.demand(rate).check(Space::of(&self.work)?)?;

        let measured = self.measure(&self.launcher().start(), rate, interrupted)?;
        let mut verdicts = verdicts::of_samples(&measured.samples, &measured.pauses, self.keep_blocks.is_some());
        verdicts.extend(verdicts::of_load(&measured.load));

        // Report before the join, so that its failure cannot lose the measurements.
        println!("\n       {}", verdicts::conditions(&measured.samples));
        for verdict in &verdicts {
            println!("{verdict}");
        }
        write_json(&self.out, &self.json(rate, &measured, &verdicts))?;

        // A single validator has no peer to join.
        if self.validators > 1 {
            let verdict = verdicts::of_join(self.join()?);
            println!("{verdict}");
            verdicts.push(verdict);
            write_json(&self.out, &self.json(rate, &measured, &verdicts))?;
        }

        let passed = verdicts.iter().all(|verdict| verdict.good != Some(false));
        if passed {
            let _ = std::fs::remove_dir_all(&self.work);
        } else {
            println!("the logs and databases stay in {} until the next run", self.work.display());
        }
        Ok(passed)
    }

    fn pruning(&self) -> Option<Pruning> {
        let epoch_blocks = self.epoch_blocks.unwrap_or(PRUNED_EPOCH_BLOCKS);
        self.keep_blocks.map(|keep_blocks| Pruning { keep_blocks, epoch_blocks })
    }

    fn signs_in_advance(&self) -> bool {
        self.rate.is_some() && !self.sign_live
    }

    fn demand(&self, rate: u32) -> Demand {
        Demand {
            rate: rate.into(),
            seconds: self.length().as_secs(),
            validators: self.validators as u64,
            signs_in_advance: self.signs_in_advance(),
            pruning: self.pruning(),
        }
    }

    fn launcher(&self) -> Launcher {
        let epoch_blocks = self.pruning().map(|pruning| pruning.epoch_blocks).or(self.epoch_blocks);
        Launcher::new(&self.node)
            .validators(self.validators)
            .args([format!("--accounts={}", self.accounts)])
            .args(epoch_blocks.map(|blocks| format!("--epoch-blocks={blocks}")))
            .args(self.keep_blocks.map(|blocks| format!("--keep-blocks={blocks}")))
            .base_port(self.base_port)
            .folder(&self.work)
    }

    fn measure(&self, devnet: &Devnet, rate: u32, interrupted: &AtomicBool) -> Result<Measured> {
        let wanted = Arc::new(AtomicU32::new(rate));
        let load = self.load(devnet, rate, &wanted)?;
        // An idle network produces one block per second, so measure gaps only once the load has started.
        while transactions(devnet) < u64::from(rate) && !load.is_finished() {
            check_interrupt(interrupted)?;
            std::thread::sleep(POLL_INTERVAL);
        }
        let gaps: Vec<Gap> = devnet.validators().map(|node| Gap::start(devnet.port(node, Service::Rest))).collect();
        let (started, length, processes) = (Instant::now(), self.length(), devnet.pids());
        let (mut samples, pace, mut shown) = (Vec::new(), Pace::default(), 0);
        Sample::print_header();
        // The load started over a second ago. Stop before it ends, so that no idle interval counts as a gap.
        while started.elapsed() + 3 * SAMPLE_INTERVAL < length {
            check_interrupt(interrupted)?;
            std::thread::sleep(SAMPLE_INTERVAL);
            let sample = Sample::take(devnet, &processes, &gaps, started, &pace, wanted.load(Ordering::Relaxed))?;
            let due = started.elapsed().as_millis() * 10 / length.as_millis().max(1);
            if std::mem::replace(&mut shown, due) < due {
                sample.print();
            }
            samples.push(sample);
            if self.rate.is_none() {
                wanted.store(rate::at_pace(rate, &samples), Ordering::Relaxed);
            }
        }
        let pauses = gaps.into_iter().map(Gap::longest).collect();
        let load = load.join().unwrap_or_else(|_| Err("the load panicked".to_owned())).map_err(anyhow::Error::msg)?;
        Ok(Measured { samples, pauses, load })
    }

    fn length(&self) -> Duration {
        Duration::from_secs_f64(self.minutes * 60.0)
    }

    /// Starts the load generator, which follows the rate in `wanted`.
    fn load(&self, devnet: &Devnet, rate: u32, wanted: &Arc<AtomicU32>) -> Result<Loading> {
        let (accounts, seconds) = (self.accounts, self.length().as_secs().max(1));
        let options = format!("--pattern=random --rate={rate} --accounts={accounts} --duration={seconds}");
        let mut load = load::parse(&network::grpc_ports(devnet), &options)?;
        // Real clients do not sign on the validators' cores.
        load.sign_into = self.signs_in_advance().then(|| self.work.clone());
        let runtime = tokio::runtime::Runtime::new()?;
        let wanted = Arc::clone(wanted);
        Ok(std::thread::spawn(move || {
            let summary = runtime.block_on(load.measure_at(wanted)).map_err(|error| error.to_string())?;
            serde_json::to_value(summary).map_err(|error| error.to_string())
        }))
    }

    /// Resets the last validator's database and restarts the devnet. Returns the time until that validator has caught
    /// up, or `None` on timeout.
    fn join(&self) -> Result<Option<Duration>> {
        let last = self.validators - 1;
        let folder = self.work.join(format!("v{last}"));
        let reset = Command::new(&self.node).arg("reset-database").arg("--data-dir").arg(&folder).output();
        let reset = reset.with_context(|| self.node.display().to_string())?;
        if !reset.status.success() {
            bail!("cannot reset the database: {}", String::from_utf8_lossy(&reset.stderr));
        }
        let started = Instant::now();
        let devnet = self.launcher().spawn();
        while started.elapsed() < JOIN_TIMEOUT {
            // An idle network produces one block per second.
            let heights = devnet.height(last).zip(devnet.height(0));
            if devnet.is_ready(last) && heights.is_some_and(|(joined, first)| joined + 2 >= first) {
                return Ok(Some(started.elapsed()));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(None)
    }

    fn json(&self, rate: u32, Measured { samples, pauses, load }: &Measured, verdicts: &[Verdict]) -> Value {
        json!({
            "minutes": self.minutes,
            "rate": rate,
            "validators": self.validators,
            "keepBlocks": self.keep_blocks,
            "load": load,
            "longestGapMilliseconds": pauses.iter().map(|pause| pause.length.as_millis() as u64).collect::<Vec<_>>(),
            "longestGapEndedAtSeconds": pauses.iter().map(|pause| pause.at.as_secs_f64()).collect::<Vec<_>>(),
            "verdicts": verdicts.iter().map(|verdict| json!({ "good": verdict.good, "text": verdict.text })).collect::<Vec<_>>(),
            "samples": samples.iter().map(Sample::json).collect::<Vec<_>>(),
        })
    }
}
