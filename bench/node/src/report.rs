//! Prints one line per run, followed by the results compared with the targets.

use crate::load::{APPLIED_SHARE_MIN, Run};
use bizra_signature_cost::CheckCost;

/// Target for P95 finality latency, in milliseconds.
const P95_MAX: f64 = 200.0;
/// Target for P99 finality latency, in milliseconds.
const P99_MAX: f64 = 500.0;
/// Maximum CPU cost of a signed transaction per validator, in batched `ed25519-zebra` verifications. Changes to BIZRA
/// do not affect this unit.
const CHECKS_MAX: f64 = 2.0;
/// The same limit at the highest sustained rate.
const CHECKS_NEAR_SATURATION_MAX: f64 = 1.5;
/// Maximum bytes that a validator writes per transaction.
const BYTES_MAX: f64 = 600.0;

/// Maximum number of thread names in the CPU breakdown.
const THREADS_SHOWN: usize = 8;
/// Threads that use fewer microseconds per transaction are omitted from the CPU breakdown.
const THREAD_SHOWN_MIN: f64 = 0.1;

pub(crate) fn print_header() {
    println!(
        "{:>12} {:>9} {:>11} {:>8} {:>8} {:>8} {:>12} {:>9} {:>8} {:>8}",
        "", "offered/s", "finalized/s", "p50 ms", "p95 ms", "p99 ms", "CPU us/tx", "syncs/tx", "B/tx", "MiB"
    );
}

pub(crate) fn print_run(name: &str, run: &Run) {
    println!(
        "{name:>12} {:>9} {:>11.0} {:>8.1} {:>8.1} {:>8.1} {:>12.1} {:>9.4} {:>8.0} {:>8.0}",
        run.rate,
        run.throughput(),
        run.number("/latencyMilliseconds/p50"),
        run.number("/latencyMilliseconds/p95"),
        run.number("/latencyMilliseconds/p99"),
        run.cpu_per_transaction(),
        run.syncs_per_transaction().unwrap_or_default(),
        run.bytes_per_transaction(),
        run.usage.resident_bytes_max / f64::from(1 << 20),
    );
}

pub(crate) fn print_threads(run: &Run) {
    let threads = run.threads_per_transaction().take(THREADS_SHOWN);
    let threads = threads.map(|(name, time)| (name, time.as_f64().unwrap_or_default()));
    let threads = threads.filter(|(_, time)| *time >= THREAD_SHOWN_MIN);
    let threads: Vec<_> = threads.map(|(name, time)| format!("{name} {time:.1}")).collect();
    println!("         us of CPU per transaction by thread, last run: {}", threads.join(", "));
}

/// Returns the minimum and maximum of a value over the runs.
pub(crate) fn spread<T>(runs: &[T], figure: impl Fn(&T) -> f64) -> (f64, f64) {
    runs.iter().map(figure).fold((f64::MAX, f64::MIN), |(least, most), value| (least.min(value), most.max(value)))
}

/// Compares the worst run with the targets. `check` is `None` if signatures are not verified.
pub(crate) fn print_verdicts(runs: &[Run], check: Option<CheckCost>) {
    let line = |met: bool, what: &str, (least, most): (f64, f64), unit: &str, aim: &str| {
        println!("  {} {what}: {least:.1} to {most:.1}{unit} in {} runs, target {aim}", label(met), runs.len());
    };
    let share = spread(runs, |run| run.applied_share() * 100.0);
    line(share.0 >= APPLIED_SHARE_MIN * 100.0, "finalized", share, " %", "at least 99.9 %");
    let p95 = spread(runs, |run| run.number("/latencyMilliseconds/p95"));
    line(p95.1 < P95_MAX, "P95", p95, " ms", "below 200 ms");
    let p99 = spread(runs, |run| run.number("/latencyMilliseconds/p99"));
    line(p99.1 < P99_MAX, "P99", p99, " ms", "below 500 ms");
    let (least, most) = spread(runs, Run::throughput);
    println!("         finalized per second: {least:.0} to {most:.0}");
    let (least, most) = spread(runs, |run| run.syncs_per_transaction().unwrap_or_default());
    println!("         syncs per transaction: {least:.4} to {most:.4}");
    let bytes = spread(runs, Run::bytes_per_transaction);
    line(bytes.1 <= BYTES_MAX, "written per transaction", bytes, " B", "at most 600 B");
    let (least, most) = spread(runs, |run| run.usage.resident_bytes_max / f64::from(1 << 20));
    println!("         memory of the largest validator: {least:.0} to {most:.0} MiB");
    runs.last().into_iter().for_each(print_threads);
    let (least, most) = spread(runs, |run| run.load_cpu_per_transaction().unwrap_or_default());
    println!("         load generator, on the same CPUs: {least:.1} to {most:.1} us of CPU per transaction");
    if let Some(CheckCost { node, zebra }) = check {
        let checks = spread(runs, |run| run.cpu_per_transaction() / zebra);
        line(checks.1 <= CHECKS_MAX, "CPU per transaction, in ed25519-zebra signature checks", checks, "", "at most 2");
        let (least, most) = spread(runs, |run| run.cpu_per_transaction() / node);
        println!("         in the node's signature checks: {least:.1} to {most:.1}");
    }
}

/// Compares the run at the highest sustained rate with its target.
pub(crate) fn print_cost_near_saturation(run: &Run, check: CheckCost) {
    let [checks, own] = [check.zebra, check.node].map(|unit| run.cpu_per_transaction() / unit);
    println!(
        "  {} the same at {} per second: {checks:.2}, target at most {CHECKS_NEAR_SATURATION_MAX}; in the node's signature checks {own:.2}",
        label(checks <= CHECKS_NEAR_SATURATION_MAX),
        run.rate
    );
}

fn label(met: bool) -> &'static str {
    if met { "met   " } else { "missed" }
}
