//! Judges a soak.
//!
//! The first third of the run is warm-up. After that, the least-squares lines through memory, CPU time per transaction
//! and written bytes per transaction may each rise by at most [`RISE_PERCENT`] of their mean. CPU time is normalized by
//! the cost of a signature check in the same minute, because other processes on the machine raise both. Write buffers
//! and logs fill and empty every few minutes, so these trends are evaluated only over at least [`JUDGED_SECONDS_MIN`].
//!
//! With pruning enabled, receipts are kept for 100,000 blocks and the rest is deleted. The disk may then grow by
//! [`DISK_BYTES_PER_TRANSACTION_MAX`] per transaction, which is less than half of the size of a transaction with its
//! body.

use std::fmt::{Display, Formatter};
use std::time::Duration;

use serde_json::Value;

use super::samples::{Pause, Sample};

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

/// The default memory limit of a node's container.
const RESIDENT_MAX_MEBIBYTES: f64 = 1_024.0;

const MEBIBYTE: f64 = (1 << 20) as f64;

pub(super) struct Verdict {
    /// `None` if the run was too short to evaluate.
    pub(super) good: Option<bool>,
    pub(super) text: String,
}

impl Display for Verdict {
    fn fmt(&self, formatter: &mut Formatter<'_>) -> std::fmt::Result {
        let word = self.good.map_or("short", |good| if good { "ok" } else { "FAILED" });
        write!(formatter, "{word:<6} {}", self.text)
    }
}

/// Describes the machine's speed, and the growth of a database.
pub(super) fn conditions(samples: &[Sample]) -> String {
    let mut checks: Vec<f64> = samples.iter().map(|sample| sample.check_microseconds).collect();
    checks.sort_by(f64::total_cmp);
    let check = checks.get(checks.len() / 2).copied().unwrap_or_default();
    let growth = disk_growth(settled(samples));
    format!("the speed probe took {check:.1} µs (median); a database grew by {growth:.0} bytes per transaction")
}

/// The samples after the warm-up.
fn settled(samples: &[Sample]) -> &[Sample] {
    &samples[samples.len() / 3..]
}

/// Returns the steepest least-squares line through a measurement of each validator.
fn steepest(samples: &[Sample], x: fn(&Sample) -> f64, y: fn(&Sample) -> &[f64]) -> (f64, f64) {
    let xs: Vec<f64> = samples.iter().map(x).collect();
    let of = |node| line(&xs, &samples.iter().map(|sample| y(sample)[node]).collect::<Vec<_>>());
    let lines = (0..samples.first().map_or(0, |sample| y(sample).len())).map(of);
    lines.max_by(|left, right| left.0.total_cmp(&right.0)).unwrap_or_default()
}

/// Bytes per transaction.
fn disk_growth(samples: &[Sample]) -> f64 {
    steepest(samples, |sample| sample.finalised as f64, |sample| &sample.disk_bytes).0
}

/// `joined` is the time that a node without a database took to get in sync.
pub(super) fn of_join(joined: Option<Duration>) -> Verdict {
    let time = joined.map_or("the timeout".to_owned(), |time| format!("{:.1} s", time.as_secs_f64()));
    Verdict {
        good: Some(joined.is_some_and(|time| time <= JOIN_MAX)),
        text: format!("join: a node without a database was in sync after {time} (at most {} s)", JOIN_MAX.as_secs()),
    }
}

pub(super) fn of_samples(samples: &[Sample], pauses: &[Pause], prunes: bool) -> Vec<Verdict> {
    let settled = settled(samples);
    let (Some(first), Some(last)) = (settled.first(), settled.last()) else {
        return vec![Verdict { good: Some(false), text: "the run was too short to evaluate".to_owned() }];
    };
    let seconds = last.seconds - first.seconds;
    let judged = seconds >= JUDGED_SECONDS_MIN;
    let rises = |name: &str, unit: &str, (slope, mean): (f64, f64)| {
        let rise = slope * seconds / mean * 100.0;
        Verdict {
            good: judged.then_some(rise <= RISE_PERCENT),
            text: format!(
                "{name}: {mean:.1} {unit} on average, {rise:+.1} % in {seconds:.0} s after warm-up (at most {RISE_PERCENT} %)"
            ),
        }
    };
    let (slope, mean) = steepest(settled, |sample| sample.seconds, |sample| &sample.resident_bytes);
    let memory = (slope / MEBIBYTE, mean / MEBIBYTE);
    let peak = samples.iter().flat_map(|sample| &sample.resident_bytes).copied().fold(0.0, f64::max) / MEBIBYTE;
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
        Verdict {
            good: Some(peak < RESIDENT_MAX_MEBIBYTES),
            text: format!("peak memory: {peak:.0} MiB (below {RESIDENT_MAX_MEBIBYTES})"),
        },
    ];
    if prunes {
        let each = disk_growth(settled);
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
pub(super) fn of_load(load: &Value) -> [Verdict; 3] {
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::samples::generate;
    use super::*;

    fn pause(length: Duration) -> Pause {
        Pause { length, ..Pause::default() }
    }

    fn good(samples: &[Sample], gap: Duration) -> Vec<Option<bool>> {
        of_samples(samples, &[pause(gap)], true).into_iter().map(|verdict| verdict.good).collect()
    }

    #[test]
    fn a_leak_rising_costs_disk_growth_and_a_pause_are_detected() {
        let (flat, steady, short) = (|_| 1e8, |second| second, Duration::from_millis(300));
        assert_eq!(good(&generate(flat, flat, steady), short), [Some(true); 6]);
        assert_eq!(good(&generate(|second| 1e8 + 1e5 * second, flat, steady), short)[0], Some(false));
        // Growth during warm-up is not a leak.
        assert_eq!(good(&generate(|second| 1e8 + 1e6 * second.min(300.0), flat, steady), short)[0], Some(true));
        // Each transaction costs more than the one before.
        let mut costlier = generate(flat, flat, |second| second * second);
        assert_eq!(good(&costlier, short)[1], Some(false));
        // The same rise passes if the whole machine slows down.
        for sample in &mut costlier {
            sample.check_microseconds = sample.seconds;
        }
        assert_eq!(good(&costlier, short)[1], Some(true));
        assert_eq!(good(&generate(flat, flat, steady), Duration::from_millis(1_001))[3], Some(false));
        // Bodies that are not pruned: 3,000 per second, of 300 bytes each.
        assert_eq!(good(&generate(flat, |second| 9e5 * second, steady), short)[5], Some(false));
        assert_eq!(good(&generate(|_| 1.1e9, flat, steady), short)[4], Some(false));
        // One minute is too short to evaluate memory and disk.
        let minute = generate(|second| 1e6 * second, flat, steady);
        assert_eq!(good(&minute[..60], short)[0], None);
    }

    #[test]
    fn a_lost_transaction_and_one_slow_minute_are_detected() {
        let verdicts = |applied: u64, p95: f64, p99: f64| {
            let usual = json!({ "p95": 20.0, "p99": 20.0 });
            let minutes = [&usual, &json!({ "p95": p95, "p99": p99 })].map(|it| json!({ "latencyMilliseconds": it }));
            let load = json!({ "offered": 10, "applied": applied, "latencyMilliseconds": usual, "minutes": minutes });
            of_load(&load).map(|verdict| verdict.good == Some(true))
        };
        assert_eq!(verdicts(10, 199.0, 499.0), [true, true, true]);
        assert_eq!(verdicts(9, 30.0, 30.0), [false, true, true]);
        assert_eq!(verdicts(10, 201.0, 499.0), [true, false, true]);
        assert_eq!(verdicts(10, 199.0, 501.0), [true, true, false]);
    }
}
