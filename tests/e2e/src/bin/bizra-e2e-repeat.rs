//! Injects each fault repeatedly and prints a table of the time until the validator votes again.

use std::{
    collections::BTreeMap,
    fmt::Write as _,
    path::PathBuf,
    process::ExitCode,
    time::{Duration, Instant},
};

use anyhow::{Result, bail};
use bizra_e2e::{
    hosts::Hosts,
    monitor::{Baseline, ExpectedProcess},
    owned::{OwnedValidator, with_owner},
    process,
    testbed::{Testbed, VALIDATORS},
    volume::Volume,
};
use clap::{Parser, ValueEnum};
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use kube::{ResourceExt as _, api::DeleteParams};
use serde_json::{Value, json};

/// How long a host stays cut off or without power.
const OUTAGE: Duration = Duration::from_secs(10);
/// Longest time without a new finalized block, whatever happens to one validator.
const STALL_MAX: Duration = Duration::from_secs(3);
/// Longest time that a client may wait: two addresses time out before the third one responds.
const CLIENT_WAIT_MAX: Duration = Duration::from_secs(18);
/// Timeout for a validator to vote again.
const TIMEOUT_SECONDS: u64 = 120;
/// Timeout for a validator to vote again with a new key. Includes the grace period for a lost host.
const REPLACEMENT_SECONDS: u64 = 300;
/// Every validator whose claim was deleted or whose volume was wiped must vote again in this time.
const NEW_KEY_MAX: Duration = Duration::from_mins(1);
/// Every validator whose host is lost must vote again within this time after the decision to replace its node.
const REPLACED_MAX: Duration = Duration::from_mins(1);
/// Name of the validator that is created for the faults that destroy keys.
const FIFTH: &str = "fifth";
/// Interval at which a pod is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(40);
/// The limit on the median recovery time of a killed pod.
const POD_KILLED_MEDIAN_MAX: Duration = Duration::from_secs(5);
/// The minimum number of samples for that median. Single samples differ by seconds.
const POD_KILLED_SAMPLES_MIN: u32 = 10;
/// The limit on the recovery time of every corrupt database.
const DATABASE_DAMAGED_MAX: Duration = Duration::from_mins(1);

/// Inject faults into one validator at a time, and measure the time until it votes again.
#[derive(Parser)]
#[command(name = "bizra-e2e-repeat")]
struct Arguments {
    /// Number of times to repeat each fault. A pod is killed at least ten times, because its limit is on the median.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=1000))]
    repeats: u32,
    /// Faults to repeat; defaults to all.
    #[arg(long = "fault", value_enum)]
    faults: Vec<Fault>,
    /// The `Validator` whose node loses its keys. `fifth` is created first; any other must exist, as genesis validators
    /// do.
    #[arg(long, default_value = FIFTH)]
    owned: String,
    /// File to write the results to, as JSON.
    #[arg(long)]
    out: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
enum Fault {
    /// Delete the pod without a grace period, which kills its process.
    PodKilled,
    /// Kill the process in its container. Always uses a new pod, because the kubelet's restart backoff grows.
    ContainerKilled,
    /// Corrupt the database and kill the process. The operator starts a repair, which needs a permit.
    DatabaseDamaged,
    /// Delete the pod with a graceful shutdown.
    PodDeleted,
    /// Cut the host's link temporarily. The time is measured from when the link is restored.
    LinkCut,
    /// Power the host off temporarily. The time is measured from when power is restored.
    PowerLost,
    /// Delete the PVC. This fault and the next two affect the `--owned` validator, which votes again with a new key.
    ClaimDeleted,
    /// Wipe the volume and kill the process.
    VolumeWiped,
    /// Cut the host's link until a replacement node votes, then restore it with the old pod still running. The time is
    /// measured from the cut. Until the step `Decided`, Kubernetes and the operator wait for the host to return.
    HostReplaced,
}

impl Fault {
    /// True if the fault destroys the node's keys, so that new ones must be registered on the chain.
    fn destroys_keys(self) -> bool {
        matches!(self, Self::ClaimDeleted | Self::VolumeWiped | Self::HostReplaced)
    }

    fn repeats(self, requested: u32) -> u32 {
        if self == Self::PodKilled { requested.max(POD_KILLED_SAMPLES_MIN) } else { requested }
    }
}

/// One repetition.
struct Measurement {
    downtime: Duration,
    /// When each recovery step was first observed.
    steps: BTreeMap<Step, Duration>,
    stall: Duration,
}

/// The steps of a pod's recovery, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Decided,
    Created,
    Scheduled,
    VolumeMounted,
    KeyFound,
    GenesisFound,
    Running,
    Answers,
    MaySign,
    Votes,
}

#[tokio::main]
async fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let mut measurements = BTreeMap::new();
    let result = repeat(&arguments, &mut measurements).await;
    print!("{}", table(&measurements));
    let written = arguments.out.as_ref().map_or(Ok(()), |out| write(out, &measurements));
    let missed = missed(&measurements);
    if let Err(error) = result {
        eprintln!("error: {error:#}");
    } else if let Err(error) = written {
        eprintln!("error: cannot write the results: {error}");
    } else if let Some(missed) = missed {
        eprintln!("error: {missed}");
    } else {
        return ExitCode::SUCCESS;
    }
    ExitCode::FAILURE
}

/// Describes the first missed target, if any.
fn missed(measurements: &BTreeMap<Fault, Vec<Measurement>>) -> Option<String> {
    let of = |fault| measurements.get(&fault).map_or_default(|measurements| downtime(measurements));
    let median = quantile(of(Fault::PodKilled), 1, 2);
    let longest = quantile(of(Fault::DatabaseDamaged), 1, 1);
    if median > POD_KILLED_MEDIAN_MAX {
        let target = POD_KILLED_MEDIAN_MAX;
        return Some(format!("the median downtime of killed pods was {median:?}; the target is {target:?}"));
    }
    for fault in [Fault::ClaimDeleted, Fault::VolumeWiped] {
        let longest = quantile(of(fault), 1, 1);
        if longest > NEW_KEY_MAX {
            return Some(format!("{fault:?}: down for {longest:?}; the target is {NEW_KEY_MAX:?}"));
        }
    }
    let replacements = measurements.get(&Fault::HostReplaced).into_iter().flatten();
    let since_decided = |measurement: &Measurement| {
        measurement.downtime.saturating_sub(measurement.steps.get(&Step::Decided).copied().unwrap_or_default())
    };
    let longest_replaced = replacements.map(since_decided).max().unwrap_or_default();
    if longest_replaced > REPLACED_MAX {
        return Some(format!(
            "a validator on a lost host was down for {longest_replaced:?} after the decision to replace it; the target is {REPLACED_MAX:?}"
        ));
    }
    let target = DATABASE_DAMAGED_MAX;
    (longest > target).then(|| format!("a corrupt database caused {longest:?} of downtime; the target is {target:?}"))
}

async fn repeat(arguments: &Arguments, measurements: &mut BTreeMap<Fault, Vec<Measurement>>) -> Result<()> {
    let faults = if arguments.faults.is_empty() { Fault::value_variants().to_vec() } else { arguments.faults.clone() };
    let hosts = Hosts::embedded()?;
    let destroys_keys = faults.iter().any(|fault| fault.destroys_keys());
    let adjust: fn(&mut Value) = if destroys_keys { with_owner } else { |_| {} };
    let mut testbed = Testbed::start("repeat", adjust).await?;
    let has_fifth = arguments.owned == FIFTH && destroys_keys;
    let owned = if has_fifth {
        OwnedValidator::join(&mut testbed, FIFTH).await?
    } else {
        OwnedValidator::named(&arguments.owned)
    };
    for round in 0..arguments.repeats.max(POD_KILLED_SAMPLES_MIN) {
        let validator = VALIDATORS[round as usize % VALIDATORS.len()];
        for &fault in faults.iter().filter(|fault| round < fault.repeats(arguments.repeats)) {
            if has_fifth && matches!(fault, Fault::LinkCut | Fault::PowerLost | Fault::HostReplaced) {
                separate(&mut testbed, &hosts, &owned).await?;
            }
            testbed.begin();
            let (downtime, steps) = if fault.destroys_keys() {
                measure_replacement(&mut testbed, &hosts, fault, &owned).await?
            } else {
                let took = measure_recovery(&testbed, &hosts, fault, validator).await?;
                testbed.scenario.wait_node_ready(validator, TIMEOUT_SECONDS).await?;
                took
            };
            let metrics = testbed.end(&format!("{round:>3} {fault:?} {validator}")).await?;
            measurements.entry(fault).or_default().push(Measurement { downtime, steps, stall: metrics.stall });
            if metrics.stall.max(metrics.between_blocks) > STALL_MAX || metrics.client_wait > CLIENT_WAIT_MAX {
                bail!(
                    "{fault:?}: {metrics:?}; the limits are {STALL_MAX:?} without a block and {CLIENT_WAIT_MAX:?} for a client"
                );
            }
        }
    }
    // On a long chain, a database is rebuilt from a snapshot, so its validator lacks the earlier blocks.
    let mut oldest = 0;
    if faults.contains(&Fault::DatabaseDamaged) {
        for validator in VALIDATORS {
            oldest = oldest.max(testbed.scenario.oldest_height(validator).await?);
        }
    }
    testbed.finish_from(oldest).await
}

/// Moves the fifth validator to a separate host, so that a host fault hits only one validator. The replacement for a
/// lost host must share another validator's host, and its volume keeps it there.
async fn separate(testbed: &mut Testbed, hosts: &Hosts, owned: &OwnedValidator) -> Result<()> {
    if !owned.shares_host(&testbed.scenario).await? {
        return Ok(());
    }
    testbed.begin();
    measure_replacement(testbed, hosts, Fault::ClaimDeleted, owned).await?;
    testbed.end("    moved to the free host").await?;
    if owned.shares_host(&testbed.scenario).await? {
        bail!("the new node shares a host, although one is free");
    }
    Ok(())
}

/// Injects a fault that destroys the node's keys, and measures the time until the validator votes with new ones.
async fn measure_replacement(
    testbed: &mut Testbed,
    hosts: &Hosts,
    fault: Fault,
    owned: &OwnedValidator,
) -> Result<(Duration, BTreeMap<Step, Duration>)> {
    let previous = owned.node(&testbed.scenario).await?;
    let pod = testbed.scenario.pod(&previous).await?;
    let mut before = testbed.baseline(&previous);
    let mut steps = BTreeMap::new();
    let mut cut = None;
    let started = Instant::now();
    match fault {
        Fault::ClaimDeleted => owned.delete_pvc(&testbed.scenario).await?,
        Fault::VolumeWiped => owned.wipe_volume(&testbed.scenario).await?,
        _ => {
            cut = Some(hosts.cut_link(&testbed.scenario.host_of(&previous).await?).await?);
            let successor = owned.wait_replacement(&testbed.scenario, &previous, REPLACEMENT_SECONDS).await?;
            steps.insert(Step::Decided, started.elapsed());
            testbed.monitor.watch(&testbed.scenario, &successor);
            before = testbed.baseline(&successor);
        }
    }
    tokio::select! {
        voted = testbed.monitor.votes_again(&before, ExpectedProcess::New, REPLACEMENT_SECONDS) => voted?,
        () = record_steps(testbed, &pod, &before, started, &mut steps) => {}
    }
    let downtime = started.elapsed();
    steps.insert(Step::Votes, downtime);
    if let Some(cut) = cut {
        owned.wait_active(&testbed.scenario, REPLACEMENT_SECONDS).await?;
        cut.heal().await?;
        owned.wait_gone(&testbed.scenario, &previous, TIMEOUT_SECONDS).await?;
    }
    owned.wait_active(&testbed.scenario, REPLACEMENT_SECONDS).await?;
    testbed.scenario.wait_node_ready(before.validator(), TIMEOUT_SECONDS).await?;
    Ok((downtime, steps))
}

/// Injects one fault into one validator and measures its downtime.
async fn measure_recovery(
    testbed: &Testbed,
    hosts: &Hosts,
    fault: Fault,
    validator: &str,
) -> Result<(Duration, BTreeMap<Step, Duration>)> {
    let pod = testbed.scenario.pod(validator).await?;
    let uid = pod.uid().unwrap_or_default();
    let mut before = testbed.baseline(validator);
    let mut started = Instant::now();
    let mut expected = ExpectedProcess::New;
    match fault {
        Fault::PodKilled | Fault::PodDeleted => {
            let grace = (fault == Fault::PodKilled).then_some(0);
            let how = DeleteParams { grace_period_seconds: grace, ..DeleteParams::default() };
            testbed.scenario.api::<Pod>().delete(validator, &how).await?;
        }
        Fault::DatabaseDamaged => {
            let process = process::Process::of_pod(&uid, "bizra-node")?;
            Volume::of(&process).corrupt_database()?;
            process.kill()?;
        }
        Fault::ContainerKilled => process::Process::of_pod(&uid, "bizra-node")?.kill()?,
        Fault::LinkCut => {
            let cut = hosts.cut_link(&testbed.scenario.host_of(validator).await?).await?;
            tokio::time::sleep(OUTAGE).await;
            before = testbed.baseline(validator);
            expected = ExpectedProcess::Any;
            started = Instant::now();
            cut.heal().await?;
        }
        Fault::PowerLost => {
            let off = hosts.power_off(&testbed.scenario.host_of(validator).await?).await?;
            tokio::time::sleep(OUTAGE).await;
            before = testbed.baseline(validator);
            started = Instant::now();
            off.heal().await?;
        }
        // See `measure_replacement`.
        Fault::ClaimDeleted | Fault::VolumeWiped | Fault::HostReplaced => {}
    }
    let mut steps = BTreeMap::new();
    tokio::select! {
        voted = testbed.monitor.votes_again(&before, expected, TIMEOUT_SECONDS) => voted?,
        () = record_steps(testbed, &pod, &before, started, &mut steps) => {}
    }
    let downtime = started.elapsed();
    steps.insert(Step::Votes, downtime);
    Ok((downtime, steps))
}

/// Records when each step is first observed. Never returns.
async fn record_steps(
    testbed: &Testbed,
    previous: &Pod,
    before: &Baseline,
    started: Instant,
    steps: &mut BTreeMap<Step, Duration>,
) {
    let restarts = |pod: &Pod| container(pod, "node").map_or(0, |status| status.restart_count);
    loop {
        let pod = testbed.scenario.pod(before.validator()).await.ok();
        let pod = pod.filter(|pod| pod.uid() != previous.uid() || restarts(pod) > restarts(previous));
        let mut see = |step, seen: bool| {
            if seen {
                steps.entry(step).or_insert_with(|| started.elapsed());
            }
        };
        if let Some(pod) = pod {
            see(Step::Created, pod.uid() != previous.uid());
            see(Step::Scheduled, pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_some()));
            let started = |status: &ContainerStatus| {
                status.state.as_ref().is_some_and(|state| state.running.is_some() || state.terminated.is_some())
            };
            let ended =
                |status: &ContainerStatus| status.state.as_ref().is_some_and(|state| state.terminated.is_some());
            see(Step::VolumeMounted, container(&pod, "key").is_some_and(started));
            see(Step::KeyFound, container(&pod, "key").is_some_and(ended));
            see(Step::GenesisFound, container(&pod, "genesis").is_some_and(ended));
            see(Step::Running, container(&pod, "node").is_some_and(started));
        }
        let sample = testbed.monitor.sample(before.validator());
        if let Some(sample) = sample.filter(|sample| before.is_new_process(sample)) {
            see(Step::Answers, true);
            see(Step::MaySign, sample.ready);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn container<'a>(pod: &'a Pod, name: &str) -> Option<&'a ContainerStatus> {
    let status = pod.status.as_ref()?;
    let all = status.init_container_statuses.iter().chain(&status.container_statuses).flatten();
    all.into_iter().find(|container| container.name == name)
}

fn downtime(measurements: &[Measurement]) -> Vec<Duration> {
    measurements.iter().map(|measurement| measurement.downtime).collect()
}

/// The smallest value that at least `part` of `whole` values do not exceed.
fn quantile(mut values: Vec<Duration>, part: usize, whole: usize) -> Duration {
    values.sort_unstable();
    let rank = (values.len() * part).div_ceil(whole.max(1));
    values.get(rank.saturating_sub(1)).copied().unwrap_or_default()
}

fn table(measurements: &BTreeMap<Fault, Vec<Measurement>>) -> String {
    let mut text = String::from("\nfault            n   p50 s   max s   longest s without a block\n");
    for (fault, measurements) in measurements {
        let stall = measurements.iter().map(|measurement| measurement.stall).max().unwrap_or_default();
        // Writing to a string cannot fail.
        let _ = writeln!(
            text,
            "{:<15}{:>3}{:>8.2}{:>8.2}{:>8.2}",
            format!("{fault:?}"),
            measurements.len(),
            quantile(downtime(measurements), 1, 2).as_secs_f64(),
            quantile(downtime(measurements), 1, 1).as_secs_f64(),
            stall.as_secs_f64(),
        );
    }
    text.push_str("\nmedian times of the steps on the way back, s\n");
    for (fault, measurements) in measurements {
        let steps = medians(measurements).into_iter().map(|(step, at)| format!("{step:?} {:.2}", at.as_secs_f64()));
        let _ = writeln!(text, "{:<15} {}", format!("{fault:?}"), steps.collect::<Vec<_>>().join(", "));
    }
    text
}

fn medians(measurements: &[Measurement]) -> BTreeMap<Step, Duration> {
    let mut all: BTreeMap<Step, Vec<Duration>> = BTreeMap::new();
    for (step, at) in measurements.iter().flat_map(|measurement| &measurement.steps) {
        all.entry(*step).or_default().push(*at);
    }
    all.into_iter().map(|(step, times)| (step, quantile(times, 1, 2))).collect()
}

fn write(out: &PathBuf, measurements: &BTreeMap<Fault, Vec<Measurement>>) -> std::io::Result<()> {
    let results: BTreeMap<String, Value> = measurements
        .iter()
        .map(|(fault, measurements)| {
            let seconds: Vec<f64> = downtime(measurements).iter().map(Duration::as_secs_f64).collect();
            let steps: BTreeMap<String, f64> =
                medians(measurements).into_iter().map(|(step, at)| (format!("{step:?}"), at.as_secs_f64())).collect();
            let entry = json!({
                "awaySeconds": seconds,
                "p50Seconds": quantile(downtime(measurements), 1, 2).as_secs_f64(),
                "maxSeconds": quantile(downtime(measurements), 1, 1).as_secs_f64(),
                "longestSecondsWithoutBlock":
                    measurements.iter().map(|measurement| measurement.stall.as_secs_f64()).fold(0.0, f64::max),
                "medianStepSeconds": steps,
            });
            (format!("{fault:?}"), entry)
        })
        .collect();
    if let Some(directory) = out.parent() {
        std::fs::create_dir_all(directory)?;
    }
    std::fs::write(out, serde_json::to_vec_pretty(&results)?)
}
