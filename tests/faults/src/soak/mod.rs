//! Runs a devnet under steady load for a long time. Its cost and latency must be the same in the last minute as in the
//! tenth, and a node without a database must be able to join afterward.
//!
//! The load is that of `bizra-node load`, whose schedule does not wait for the network. Unless a rate is given, the
//! rate follows the speed of the machine, which may drop under sustained load. The load remains a constant share of the
//! signatures that the CPUs can verify.
//!
//! The first third of the run is warm-up. After that, the least-squares lines through memory, CPU time per transaction
//! and written bytes per transaction may each rise by at most [`RISE_PERCENT`] of their mean. CPU time is normalized by
//! the cost of a signature check in the same minute, because other processes on the machine raise both. Write buffers
//! and logs fill and empty every few minutes, so these trends are evaluated only over at least [`JUDGED_SECONDS_MIN`].
//!
//! With pruning enabled, receipts are kept for 100,000 blocks and the rest is deleted. The disk may then grow by
//! [`DISK_BYTES_PER_TRANSACTION_MAX`] per transaction, which is less than half of the size of a transaction with its
//! body.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bizra_signature_cost::Pace;
use bizra_test_support::{cpu, http};
use clap::Args;
use serde_json::{Value, json};

use crate::{FaultError, VALIDATORS, load, write_json};

/// Short enough that pruning, which keeps at least three epochs, starts early.
const PRUNED_EPOCH_BLOCKS: &str = "256";

/// Timeout for the devnet to become ready.
const START_TIMEOUT: Duration = Duration::from_mins(5);

/// Maximum rise of a measurement after warm-up, as a percentage of its mean.
const RISE_PERCENT: f64 = 10.0;

/// Limits for the latency of every minute.
const LATENCY_P95_MAX_MILLISECONDS: f64 = 200.0;
const LATENCY_P99_MAX_MILLISECONDS: f64 = 500.0;

/// Longest time that a node without a database may take to get in sync.
const JOIN_MAX: Duration = Duration::from_mins(1);

/// Maximum disk growth of a validator after warm-up.
const DISK_BYTES_PER_TRANSACTION_MAX: f64 = 150.0;

/// Minimum time after warm-up for evaluating memory and disk. It covers several cycles of filling and emptying buffers.
const JUDGED_SECONDS_MIN: f64 = 600.0;

/// Longest time between two heights.
const GAP_MAX: Duration = Duration::from_secs(1);

/// Interval between height queries. A gap can be this much longer than measured.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

const SAMPLE: Duration = Duration::from_secs(1);

/// Share of all CPUs, in thousandths, that the validators' bare signature checks use at the default rate. This gives
/// 10,000 transfers per second on two CPUs if a check takes 8.6 µs.
const CHECKS_PER_MILLE: u128 = 172;

/// Number of samples whose median estimates the machine's speed.
const PACE_SAMPLES: usize = 30;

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
    /// Number of accounts, which pay each other at random.
    #[arg(long, default_value_t = 1_000_000)]
    accounts: u32,
    /// Number of blocks to keep; at least three epochs are kept. By default, all blocks are kept.
    #[arg(long)]
    keep_blocks: Option<u64>,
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

/// One sample of all validators.
#[derive(Clone, Debug)]
struct Sample {
    seconds: f64,
    resident_bytes: Vec<f64>,
    disk_bytes: Vec<f64>,
    heights: Vec<u64>,
    /// Number of transactions on the chain.
    finalised: u64,
    /// CPU time of all validators since their start.
    processor_seconds: f64,
    /// Written by all validators, since their start.
    written_bytes: f64,
    /// CPU time of one signature check at the time of the sample.
    check_microseconds: f64,
    /// The load generator's target rate, in transfers per second.
    rate: u32,
}

/// The load generator's thread, which returns its summary.
type Loading = std::thread::JoinHandle<Result<Value, String>>;

/// The running devnet; stopped when dropped.
struct Devnet(Child);

impl Devnet {
    /// Starts it and waits until every validator is ready.
    fn start(arguments: &SoakArgs) -> Result<Self, FaultError> {
        let child = Command::new(&arguments.node)
            .args(["devnet", "--validators", &VALIDATORS.to_string(), "--accounts", &arguments.accounts.to_string()])
            .args(arguments.keep_blocks.map(|_| format!("--epoch-blocks={PRUNED_EPOCH_BLOCKS}")))
            .args(arguments.keep_blocks.map(|blocks| format!("--keep-blocks={blocks}")))
            .args(["--stop-on-stdin-close", "--base-port", &arguments.base_port.to_string(), "--dir"])
            .arg(&arguments.work)
            // The pipe closes when this process exits for any reason, which stops the devnet.
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .map_err(|error| FaultError::Io(arguments.node.display().to_string(), error))?;
        let mut network = Self(child);
        let deadline = Instant::now() + START_TIMEOUT;
        let ready = |port| http::is_ok(port, "/readyz");
        while !arguments.ports(4).all(ready) {
            if Instant::now() > deadline || network.0.try_wait().is_ok_and(|status| status.is_some()) {
                let log = arguments.work.join("v0").join("node.log");
                let log = std::fs::read_to_string(log).unwrap_or_default();
                return Err(FaultError::Setup(format!("the validators did not become ready\n{log}")));
            }
            std::thread::sleep(Duration::from_millis(200));
        }
        Ok(network)
    }

    /// PIDs of the validators' processes, which are the devnet's children.
    fn validators(&self) -> Vec<u32> {
        cpu::children(self.0.id()).unwrap_or_default()
    }

    /// Stops the devnet. `wait` closes its standard input, which makes it exit.
    fn stop(&mut self) {
        let _ = self.0.wait();
    }
}

impl Drop for Devnet {
    fn drop(&mut self) {
        self.stop();
    }
}

impl SoakArgs {
    /// Returns the port at this offset for each validator.
    fn ports(&self, place: u16) -> impl Iterator<Item = u16> {
        let base = self.base_port + place;
        (0..VALIDATORS as u16).map(move |index| base + index * 10)
    }

    /// Runs the soak. Returns `true` if no check failed.
    pub(crate) fn run(&self, interrupted: &Arc<AtomicBool>) -> Result<bool, FaultError> {
        let setup = |error: &dyn std::fmt::Display| FaultError::Setup(error.to_string());
        let rate = self.rate.map_or_else(usual_rate, Ok)?;
        println!("{rate} transfers per second");
        if self.work.exists() {
            std::fs::remove_dir_all(&self.work)
                .map_err(|error| FaultError::Io(self.work.display().to_string(), error))?;
        }
        crate::layout::create_folder(&self.work)?;
        let mut network = Devnet::start(self)?;
        let processes = network.validators();
        let ports: Vec<u16> = self.ports(1).collect();
        let stopping = Arc::new(AtomicBool::new(false));
        let wanted = Arc::new(AtomicU32::new(rate));
        let load = self.load(&ports, rate, &wanted)?;
        // An idle network produces one block per second, so measure gaps only once the load has started.
        while transactions(&ports) < u64::from(rate) && !load.is_finished() {
            if interrupted.load(Ordering::Relaxed) {
                return Err(FaultError::Interrupted);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        let gaps: Vec<Gap> = ports.iter().map(|port| Gap::start(port + 1, &stopping)).collect();

        let started = Instant::now();
        let length = self.length();
        let (mut samples, pace) = (Vec::new(), Pace::default());
        println!("{:>7} {:>9} {:>11} {:>26} {:>26}", "minute", "height", "finalized/s", "resident MiB", "disk MiB");
        let mut shown = 0;
        // The load started over a second ago. Stop before it ends, so that no idle interval counts as a gap.
        while started.elapsed() + 3 * SAMPLE < length && !interrupted.load(Ordering::Relaxed) {
            std::thread::sleep(SAMPLE);
            let rate_now = wanted.load(Ordering::Relaxed);
            samples.push(self.sample(started, &processes, &gaps, &ports, &pace, rate_now)?);
            if self.rate.is_none() {
                wanted.store(rate_at_pace(rate, &samples), Ordering::Relaxed);
            }
            let due = started.elapsed().as_millis() * 10 / length.as_millis().max(1);
            if due > shown {
                shown = due;
                print(&samples);
            }
        }
        stopping.store(true, Ordering::Relaxed);
        let pauses: Vec<Pause> = gaps.into_iter().map(Gap::longest).collect();
        if interrupted.load(Ordering::Relaxed) {
            return Err(FaultError::Interrupted);
        }
        let load = load.join().map_err(|_| setup(&"the load panicked"))?.map_err(|error| setup(&error))?;
        network.stop();
        let joined = self.join(&ports)?;
        // The size has been measured, and the results are stored elsewhere.
        let _ = std::fs::remove_dir_all(&self.work);

        let mut verdicts = verdicts(&samples, &pauses, self.keep_blocks.is_some());
        verdicts.extend(load_verdicts(&load));
        verdicts.push(Verdict {
            good: Some(joined.is_some_and(|time| time <= JOIN_MAX)),
            text: format!(
                "join: a node without a database was in sync after {} (at most {} s)",
                joined.map_or("the timeout".to_owned(), |time| format!("{:.1} s", time.as_secs_f64())),
                JOIN_MAX.as_secs()
            ),
        });
        println!();
        for verdict in &verdicts {
            let word = match verdict.good {
                Some(true) => "ok    ",
                Some(false) => "FAILED",
                None => "short ",
            };
            println!("{word} {}", verdict.text);
        }
        write_json(&self.out, &self.json(rate, &samples, &pauses, &verdicts, &load))?;
        Ok(verdicts.iter().all(|verdict| verdict.good != Some(false)))
    }

    fn length(&self) -> Duration {
        Duration::from_secs_f64(self.minutes * 60.0)
    }

    /// Starts the load generator, which follows the rate in `wanted`.
    fn load(&self, ports: &[u16], rate: u32, wanted: &Arc<AtomicU32>) -> Result<Loading, FaultError> {
        let setup = |error: &dyn std::fmt::Display| FaultError::Setup(error.to_string());
        let (accounts, seconds) = (self.accounts, self.length().as_secs().max(1));
        let options = format!("--pattern=random --rate={rate} --accounts={accounts} --duration={seconds}");
        let mut load = load::parse(ports.iter().copied(), &options)?;
        // Real clients do not sign on the validators' cores.
        load.sign_into = (self.rate.is_some() && !self.sign_live).then(|| self.work.clone());
        let runtime = tokio::runtime::Runtime::new().map_err(|error| setup(&error))?;
        let wanted = Arc::clone(wanted);
        Ok(std::thread::spawn(move || {
            let summary = runtime.block_on(load.measure_at(wanted)).map_err(|error| error.to_string())?;
            serde_json::to_value(summary).map_err(|error| error.to_string())
        }))
    }

    /// Resets the last validator's database and restarts the devnet. Returns the time until that validator has caught
    /// up, or `None` on timeout.
    fn join(&self, ports: &[u16]) -> Result<Option<Duration>, FaultError> {
        let folder = self.work.join(format!("v{}", VALIDATORS - 1));
        let reset = Command::new(&self.node).arg("reset-database").arg("--data-dir").arg(&folder).output();
        let reset = reset.map_err(|error| FaultError::Io(self.node.display().to_string(), error))?;
        if !reset.status.success() {
            return Err(FaultError::Setup(String::from_utf8_lossy(&reset.stderr).into_owned()));
        }
        let started = Instant::now();
        let _network = Devnet::start(self)?;
        let heights = || ports.iter().map(|port| chain(port + 1, "finalizedHeight")).collect::<Option<Vec<u64>>>();
        while started.elapsed() < START_TIMEOUT {
            // An idle network produces one block per second.
            if heights().is_some_and(|heights| heights.last().is_some_and(|last| last + 2 >= heights[0])) {
                return Ok(Some(started.elapsed()));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(None)
    }

    fn sample(
        &self,
        started: Instant,
        processes: &[u32],
        gaps: &[Gap],
        ports: &[u16],
        pace: &Pace,
        rate: u32,
    ) -> Result<Sample, FaultError> {
        // Only the maximum matters, so processes need not be matched to validators.
        let resident = processes.iter().map(|process| resident_bytes(*process)).collect::<Option<Vec<f64>>>();
        let stopped = || FaultError::Setup("a validator exited unexpectedly; see its log".to_owned());
        let alive = self.ports(4).all(|port| http::get_within(port, "/livez", Duration::from_secs(5)).is_some());
        let resident_bytes = resident.filter(|_| alive).ok_or_else(stopped)?;
        let disk_bytes = (0..VALIDATORS).map(|index| disk_bytes(&self.work.join(format!("v{index}")).join("database")));
        Ok(Sample {
            seconds: started.elapsed().as_secs_f64(),
            resident_bytes,
            disk_bytes: disk_bytes.collect(),
            heights: gaps.iter().map(|gap| gap.height.load(Ordering::Relaxed)).collect(),
            finalised: transactions(ports),
            processor_seconds: processes.iter().filter_map(|process| cpu::cpu_seconds(*process)).sum(),
            written_bytes: processes.iter().filter_map(|process| written_bytes(*process)).sum(),
            check_microseconds: pace.measure(),
            rate,
        })
    }

    fn json(&self, rate: u32, samples: &[Sample], pauses: &[Pause], verdicts: &[Verdict], load: &Value) -> Value {
        let sample = |sample: &Sample| {
            json!({
                "seconds": sample.seconds, "residentBytes": sample.resident_bytes, "diskBytes": sample.disk_bytes,
                "heights": sample.heights, "finalised": sample.finalised,
                "processorSeconds": sample.processor_seconds, "writtenBytes": sample.written_bytes,
                "checkMicroseconds": sample.check_microseconds, "rate": sample.rate,
            })
        };
        json!({
            "minutes": self.minutes,
            "rate": rate,
            "keepBlocks": self.keep_blocks,
            "load": load,
            "longestGapMilliseconds": pauses.iter().map(|pause| pause.length.as_millis() as u64).collect::<Vec<_>>(),
            "longestGapEndedAtSeconds": pauses.iter().map(|pause| pause.at.as_secs_f64()).collect::<Vec<_>>(),
            "verdicts": verdicts.iter().map(|verdict| json!({ "good": verdict.good, "text": verdict.text })).collect::<Vec<_>>(),
            "samples": samples.iter().map(sample).collect::<Vec<_>>(),
        })
    }
}

/// Returns the rate that [`CHECKS_PER_MILLE`] gives on this machine, rounded down to a multiple of 100.
fn usual_rate() -> Result<u32, FaultError> {
    let microseconds = bizra_signature_cost::measure().map_err(FaultError::Setup)?.node;
    let check = Duration::from_secs_f64(microseconds / 1e6).as_nanos();
    let processors = std::thread::available_parallelism().map_or(1, std::num::NonZero::get) as u128;
    let checks = CHECKS_PER_MILLE * processors * 1_000_000 / check.max(1);
    Ok((checks / VALIDATORS as u128 / 100 * 100).max(100) as u32)
}

/// Returns the initial rate, reduced by the factor by which signature checks have slowed since the start.
fn rate_at_pace(first: u32, samples: &[Sample]) -> u32 {
    let median = |samples: &[Sample]| {
        let mut checks: Vec<f64> = samples.iter().map(|sample| sample.check_microseconds).collect();
        checks.sort_by(f64::total_cmp);
        checks.get(checks.len() / 2).copied().unwrap_or(1.0)
    };
    let last = samples.len().saturating_sub(PACE_SAMPLES);
    let slower = median(&samples[last..]) / median(&samples[..samples.len().min(PACE_SAMPLES)]);
    // Divide as a `Duration` to avoid a float cast that could lose the sign.
    Duration::from_secs(first.into()).div_f64(slower.max(1.0)).as_secs() as u32
}

fn print(samples: &[Sample]) {
    let Some(last) = samples.last() else { return };
    let mebibytes = |all: &[f64]| {
        all.iter().map(|bytes| format!("{:.0}", bytes / f64::from(1 << 20))).collect::<Vec<_>>().join(" ")
    };
    println!(
        "{:>7.1} {:>9} {:>11.0} {:>26} {:>26}",
        last.seconds / 60.0,
        last.heights.iter().max().copied().unwrap_or_default(),
        last.finalised as f64 / last.seconds,
        mebibytes(&last.resident_bytes),
        mebibytes(&last.disk_bytes)
    );
}

/// Reads a numeric field of `/v1/chain` from a node's REST port.
fn chain(port: u16, field: &str) -> Option<u64> {
    let (_, body) = http::get(port, "/v1/chain")?;
    serde_json::from_str::<Value>(&body).ok()?[field].as_u64()
}

/// The most transactions that any node has executed. REST is one port above gRPC.
fn transactions(ports: &[u16]) -> u64 {
    ports.iter().filter_map(|port| chain(port + 1, "transactions")).max().unwrap_or_default()
}

/// Follows the height of one validator.
struct Gap {
    height: Arc<AtomicU64>,
    thread: std::thread::JoinHandle<Pause>,
}

/// An interval without a new block.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Pause {
    length: Duration,
    /// The end of the interval, relative to the start of the run.
    at: Duration,
    /// The longest oversleep of this process. A stall of the whole machine is not the chain's fault.
    late: Duration,
}

impl Gap {
    fn start(port: u16, stopping: &Arc<AtomicBool>) -> Self {
        let height = Arc::new(AtomicU64::new(0));
        let (seen, stopping) = (Arc::clone(&height), Arc::clone(stopping));
        let thread = std::thread::spawn(move || {
            let started = Instant::now();
            let (mut longest, mut last, mut late) = (Pause::default(), started, Duration::ZERO);
            while !stopping.load(Ordering::Relaxed) {
                let now = chain(port, "finalizedHeight").unwrap_or_default();
                if now > seen.fetch_max(now, Ordering::Relaxed) {
                    longest = longest.max(Pause { length: last.elapsed(), at: started.elapsed(), late });
                    last = Instant::now();
                }
                let slept = Instant::now();
                std::thread::sleep(POLL_INTERVAL);
                late = late.max(slept.elapsed().saturating_sub(POLL_INTERVAL));
            }
            Pause { late, ..longest.max(Pause { length: last.elapsed(), at: started.elapsed(), late }) }
        });
        Self { height, thread }
    }

    fn longest(self) -> Pause {
        // If the thread panicked, report the longest possible pause.
        self.thread.join().unwrap_or(Pause { length: Duration::MAX, ..Pause::default() })
    }
}

struct Verdict {
    /// `None` if the run was too short to evaluate.
    good: Option<bool>,
    text: String,
}

fn verdicts(samples: &[Sample], pauses: &[Pause], prunes: bool) -> Vec<Verdict> {
    let settled = samples.get(samples.len() / 3..).unwrap_or_default();
    let (Some(first), Some(last)) = (settled.first(), settled.last()) else {
        return vec![Verdict { good: Some(false), text: "the run was too short to evaluate".to_owned() }];
    };
    let seconds = last.seconds - first.seconds;
    let judged = seconds >= JUDGED_SECONDS_MIN;
    let times: Vec<f64> = settled.iter().map(|sample| sample.seconds).collect();
    let worst = |of: &dyn Fn(&Sample, usize) -> f64| {
        (0..VALIDATORS)
            .map(|index| line(&times, &settled.iter().map(|sample| of(sample, index)).collect::<Vec<_>>()))
            .max_by(|left, right| left.0.total_cmp(&right.0))
            .unwrap_or_default()
    };
    let rises = |name: &str, unit: &str, (slope, mean): (f64, f64)| {
        let rise = slope * seconds / mean * 100.0;
        Verdict {
            good: judged.then_some(rise <= RISE_PERCENT),
            text: format!(
                "{name}: {mean:.1} {unit} on average, {rise:+.1} % in {seconds:.0} s after warm-up (at most {RISE_PERCENT} %)"
            ),
        }
    };
    let memory = worst(&|sample, index| sample.resident_bytes[index] / f64::from(1 << 20));
    let check = |samples: &[Sample]| {
        samples.iter().map(|sample| sample.check_microseconds).sum::<f64>() / samples.len().max(1) as f64
    };
    let pace = |minute: &[Sample]| check(settled) / check(minute);
    let processor = per_transaction(settled, |sample| sample.processor_seconds * 1e6, pace);
    let written = per_transaction(settled, |sample| sample.written_bytes, |_| 1.0);
    let longest = pauses.iter().max().copied().unwrap_or(Pause { length: Duration::MAX, ..Pause::default() });
    let late = pauses.iter().map(|pause| pause.late).max().unwrap_or_default();
    let heights = Verdict {
        good: Some(longest.length <= GAP_MAX),
        text: format!(
            "longest gap between blocks: {} ms, in minute {:.1} (at most {} ms); longest scheduling delay: {} ms",
            longest.length.as_millis(),
            longest.at.as_secs_f64() / 60.0,
            GAP_MAX.as_millis(),
            late.as_millis()
        ),
    };
    let mut verdicts = vec![
        rises("memory", "MiB", memory),
        rises("CPU time of all validators, adjusted for machine speed", "µs per transaction", processor),
        rises("disk writes of all validators", "bytes per transaction", written),
        heights,
    ];
    if prunes {
        let (slope, _) = worst(&|sample, index| sample.disk_bytes[index]);
        let each = slope * seconds / ((last.finalised - first.finalised) as f64).max(1.0);
        verdicts.push(Verdict {
            good: judged.then_some(each <= DISK_BYTES_PER_TRANSACTION_MAX),
            text: format!(
                "disk: {each:+.0} bytes per transaction after warm-up (at most {DISK_BYTES_PER_TRANSACTION_MAX})"
            ),
        });
    }
    verdicts
}

/// Evaluates the load generator's summary.
fn load_verdicts(load: &Value) -> [Verdict; 3] {
    let count = |name: &str| load[name].as_u64().unwrap_or_default();
    let (offered, applied) = (count("offered"), count("applied"));
    let latency = |percentile: &str, limit: f64| {
        let of = |period: &Value| period["latencyMilliseconds"][percentile].as_f64().unwrap_or_default();
        let (all, minutes) = (of(load), load["minutes"].as_array().into_iter().flatten());
        let slowest = minutes.map(of).fold(all, f64::max);
        Verdict {
            good: Some(slowest > 0.0 && slowest < limit),
            text: format!("latency: {percentile} {all:.0} ms, {slowest:.0} ms in the slowest minute (below {limit})"),
        }
    };
    [
        Verdict {
            good: Some(offered > 0 && applied == offered),
            text: format!(
                "load: {applied} of {offered} applied, {:.0} per second",
                load["finalisedPerSecond"].as_f64().unwrap_or_default()
            ),
        },
        latency("p95", LATENCY_P95_MAX_MILLISECONDS),
        latency("p99", LATENCY_P99_MAX_MILLISECONDS),
    ]
}

/// Returns the slope and mean of the cost per transaction, computed per minute.
fn per_transaction(samples: &[Sample], of: impl Fn(&Sample) -> f64, pace: impl Fn(&[Sample]) -> f64) -> (f64, f64) {
    let minutes = samples.chunks(60).filter_map(|minute| Some((minute.first()?, minute.last()?, pace(minute))));
    let costs = minutes.filter(|(first, last, _)| last.finalised > first.finalised).map(|(first, last, pace)| {
        let cost = (of(last) - of(first)) / (last.finalised - first.finalised) as f64;
        (f64::midpoint(first.seconds, last.seconds), cost * pace)
    });
    let (times, costs): (Vec<f64>, Vec<f64>) = costs.unzip();
    line(&times, &costs)
}

/// Returns the slope and mean of the least-squares line.
fn line(times: &[f64], values: &[f64]) -> (f64, f64) {
    let count = times.len().max(1) as f64;
    let (time, mean) = (times.iter().sum::<f64>() / count, values.iter().sum::<f64>() / count);
    let covariance: f64 = times.iter().zip(values).map(|(at, value)| (at - time) * (value - mean)).sum();
    let variance: f64 = times.iter().map(|at| (at - time).powi(2)).sum();
    (if variance > 0.0 { covariance / variance } else { 0.0 }, mean)
}

fn resident_bytes(process: u32) -> Option<f64> {
    let text = std::fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    let kibibytes = text.lines().find_map(|line| line.strip_prefix("VmRSS:"))?.trim().trim_end_matches(" kB");
    Some(kibibytes.trim().parse::<f64>().ok()? * 1024.0)
}

/// Returns the bytes that a process has written to disk.
pub(crate) fn written_bytes(process: u32) -> Option<f64> {
    let text = std::fs::read_to_string(format!("/proc/{process}/io")).ok()?;
    text.lines().find_map(|line| line.strip_prefix("write_bytes: "))?.parse().ok()
}

/// Returns the total size of the files in a directory, ignoring files that are deleted during the scan.
fn disk_bytes(folder: &Path) -> f64 {
    let Ok(entries) = std::fs::read_dir(folder) else { return 0.0 };
    entries.flatten().filter_map(|entry| entry.metadata().ok()).map(|metadata| metadata.len() as f64).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn samples(
        resident: impl Fn(f64) -> f64,
        disk: impl Fn(f64) -> f64,
        processor: impl Fn(f64) -> f64,
    ) -> Vec<Sample> {
        (1..=1_000_u32)
            .map(|second| Sample {
                seconds: f64::from(second),
                resident_bytes: vec![resident(f64::from(second)); VALIDATORS],
                disk_bytes: vec![disk(f64::from(second)); VALIDATORS],
                heights: vec![1; VALIDATORS],
                finalised: 3_000 * u64::from(second),
                processor_seconds: processor(f64::from(second)),
                written_bytes: 1e6 * f64::from(second),
                check_microseconds: 25.0,
                rate: 3_000,
            })
            .collect()
    }

    fn pause(length: Duration) -> Pause {
        Pause { length, ..Pause::default() }
    }

    fn good(samples: &[Sample], gap: Duration) -> Vec<Option<bool>> {
        verdicts(samples, &[pause(gap)], true).into_iter().map(|verdict| verdict.good).collect()
    }

    #[test]
    fn a_leak_rising_costs_disk_growth_and_a_pause_are_detected() {
        let (flat, steady, short) = (|_| 1e8, |second| second, Duration::from_millis(300));
        assert_eq!(good(&samples(flat, flat, steady), short), [Some(true); 5]);
        assert_eq!(good(&samples(|second| 1e8 + 1e5 * second, flat, steady), short)[0], Some(false));
        // Growth during warm-up is not a leak.
        assert_eq!(good(&samples(|second| 1e8 + 1e6 * second.min(300.0), flat, steady), short)[0], Some(true));
        // Each transaction costs more than the one before.
        let mut costlier = samples(flat, flat, |second| second * second);
        assert_eq!(good(&costlier, short)[1], Some(false));
        // The same rise passes if the whole machine slows down.
        for sample in &mut costlier {
            sample.check_microseconds = sample.seconds;
        }
        assert_eq!(good(&costlier, short)[1], Some(true));
        assert_eq!(good(&samples(flat, flat, steady), Duration::from_millis(1_001))[3], Some(false));
        // Bodies that are not pruned: 3,000 per second, of 300 bytes each.
        assert_eq!(good(&samples(flat, |second| 9e5 * second, steady), short)[4], Some(false));
        // One minute is too short to evaluate memory and disk.
        let minute = samples(|second| 1e6 * second, flat, steady);
        assert_eq!(good(&minute[..60], short)[0], None);
    }

    #[test]
    fn the_load_follows_a_machine_that_slows_down() {
        let mut samples = samples(|_| 1e8, |_| 1e8, |second| second);
        assert_eq!(rate_at_pace(6_000, &samples), 6_000);
        for sample in &mut samples[900..] {
            sample.check_microseconds = 37.5;
        }
        assert_eq!(rate_at_pace(6_000, &samples), 4_000);
        assert_eq!(rate_at_pace(6_000, &samples[..910]), 6_000);
    }

    #[test]
    fn a_lost_transaction_and_one_slow_minute_are_detected() {
        let verdicts = |applied: u64, p95: f64, p99: f64| {
            let usual = json!({ "p95": 20.0, "p99": 20.0 });
            let minutes = [&usual, &json!({ "p95": p95, "p99": p99 })].map(|it| json!({ "latencyMilliseconds": it }));
            let load = json!({ "offered": 10, "applied": applied, "latencyMilliseconds": usual, "minutes": minutes });
            load_verdicts(&load).map(|verdict| verdict.good == Some(true))
        };
        assert_eq!(verdicts(10, 199.0, 499.0), [true, true, true]);
        assert_eq!(verdicts(9, 30.0, 30.0), [false, true, true]);
        assert_eq!(verdicts(10, 201.0, 499.0), [true, false, true]);
        assert_eq!(verdicts(10, 199.0, 501.0), [true, true, false]);
    }
}
