//! The results of a load run.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use hdrhistogram::Histogram;
use serde::Serialize;
use tokio::time::Instant;

use super::RunArgs;
use super::signing::Target;
use super::stream::{self, Outcome};
use crate::output::terminal;

/// Collects the outcomes of all streams.
pub(super) struct Report {
    summary: Summary,
    minutes: Vec<stream::Minute>,
}

/// The results of a run, as printed.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Summary {
    /// Number of target nodes.
    pub targets: usize,
    /// Initially requested rate, in transactions per second.
    pub rate: u32,
    /// Number of sending accounts.
    pub accounts: u32,
    /// Size of each transaction.
    pub transaction_bytes: u32,
    /// Transactions that were scheduled.
    pub offered: u64,
    /// Transactions that were handed to a connection.
    pub sent: u64,
    /// Transactions a node accepted for ordering.
    pub admitted: u64,
    /// Transactions a node did not accept, by reason.
    pub rejected: BTreeMap<String, u64>,
    /// Transactions with a receipt.
    pub finalised: u64,
    /// Transactions that changed the ledger.
    pub applied: u64,
    /// Transactions with a failed receipt, by reason.
    pub failed: BTreeMap<String, u64>,
    /// Transactions that were neither rejected nor finalized when the run ended.
    pub unanswered: u64,
    /// From the start to the last receipt.
    pub elapsed_seconds: f64,
    /// Applied transactions per elapsed second. Failed transactions do not count.
    pub finalised_per_second: f64,
    /// Time from the scheduled submission to the finality notification.
    pub latency_milliseconds: Latency,
    /// The same from the admission. The difference is the wait at the client, which grows while a node is overloaded.
    pub admitted_latency_milliseconds: Latency,
    /// Results for each minute, if the run is longer than one minute.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub minutes: Vec<Minute>,
    /// Errors that ended streams.
    pub errors: Vec<String>,
}

/// The transactions that were scheduled for one minute.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Minute {
    /// Transactions that changed the ledger.
    pub applied: u64,
    /// Time from the scheduled submission to the finality notification.
    pub latency_milliseconds: Latency,
}

/// Latency percentiles, in milliseconds.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Latency {
    /// The median.
    pub p50: f64,
    /// The 95th percentile.
    pub p95: f64,
    /// The 99th percentile.
    pub p99: f64,
    /// The maximum.
    pub max: f64,
}

impl Latency {
    fn of(latency: &Histogram<u64>) -> Self {
        let at = |quantile: f64| latency.value_at_quantile(quantile) as f64 / 1000.0;
        Self { p50: at(0.50), p95: at(0.95), p99: at(0.99), max: latency.max() as f64 / 1000.0 }
    }
}

impl Report {
    pub(super) fn new(arguments: &RunArgs, target: Target, offered: u64) -> Self {
        let summary = Summary {
            targets: arguments.targets.len(),
            rate: arguments.rate.get(),
            accounts: arguments.accounts.get(),
            transaction_bytes: target.transaction_bytes(arguments.asset_payments.unwrap_or(1))
                + u32::from(arguments.memo_bytes)
                + u32::from(arguments.tags) * bizra_transaction::TagLink::BYTES as u32,
            offered,
            ..Summary::default()
        };
        Self { summary, minutes: Vec::new() }
    }

    pub(super) fn add(&mut self, outcome: Outcome, start: Instant) {
        let summary = &mut self.summary;
        summary.sent += outcome.sent;
        summary.admitted += outcome.admitted;
        summary.applied += outcome.applied;
        for (total, counts) in [(&mut summary.rejected, outcome.rejected), (&mut summary.failed, outcome.failed)] {
            for (reason, count) in counts {
                *total.entry(reason).or_default() += count;
            }
        }
        summary.errors.extend(outcome.error);
        if let Some(last) = outcome.last_receipt {
            summary.elapsed_seconds = summary.elapsed_seconds.max(last.duration_since(start).as_secs_f64());
        }

        if self.minutes.len() < outcome.minutes.len() {
            self.minutes.resize_with(outcome.minutes.len(), stream::Minute::default);
        }
        for (sum, minute) in self.minutes.iter_mut().zip(&outcome.minutes) {
            sum.add(minute);
        }
    }

    pub(super) fn summary(mut self) -> Summary {
        let summary = &mut self.summary;
        summary.finalised = summary.applied + summary.failed.values().sum::<u64>();
        let answered = summary.finalised + summary.rejected.values().sum::<u64>();
        summary.unanswered = summary.offered.saturating_sub(answered);
        if summary.elapsed_seconds > 0.0 {
            summary.finalised_per_second = summary.applied as f64 / summary.elapsed_seconds;
        }

        let mut all = stream::Minute::default();
        self.minutes.iter().for_each(|minute| all.add(minute));
        summary.latency_milliseconds = Latency::of(&all.latency);
        summary.admitted_latency_milliseconds = Latency::of(&all.admitted_latency);
        if self.minutes.len() > 1 {
            let minute = |minute: &stream::Minute| Minute {
                applied: minute.applied,
                latency_milliseconds: Latency::of(&minute.latency),
            };
            summary.minutes = self.minutes.iter().map(minute).collect();
        }
        self.summary
    }
}

impl Summary {
    /// Formats the results as text.
    pub fn text(&self) -> String {
        let Latency { p50, p95, p99, max } = self.latency_milliseconds;
        let finalized = terminal::finalized();
        let mut text = format!(
            "offered     {}  ({} a second, {} bytes each, {} accounts, {} targets)\n\
             admitted    {}\n\
             rejected    {}\n\
             {finalized}   {}  ({:.0} a second)\n\
             failed      {}\n\
             unanswered  {}\n\
             latency     p50 {p50:.1} ms  p95 {p95:.1} ms  p99 {p99:.1} ms  max {max:.1} ms",
            self.offered,
            self.rate,
            self.transaction_bytes,
            self.accounts,
            self.targets,
            self.admitted,
            counts_text(&self.rejected),
            self.finalised,
            self.finalised_per_second,
            counts_text(&self.failed),
            self.unanswered,
        );

        let Latency { p50, p95, p99, max } = self.admitted_latency_milliseconds;
        let _ = write!(text, "\nin the node p50 {p50:.1} ms  p95 {p95:.1} ms  p99 {p99:.1} ms  max {max:.1} ms");
        for (number, Minute { applied, latency_milliseconds: Latency { p50, p95, p99, max } }) in
            (1..).zip(&self.minutes)
        {
            let _ = write!(
                text,
                "\nminute {number:<4} p50 {p50:.1} ms  p95 {p95:.1} ms  p99 {p99:.1} ms  max {max:.1} ms  applied {applied}"
            );
        }

        for error in &self.errors {
            // Writing to a string cannot fail.
            let _ = write!(text, "\nerror       {error}");
        }
        text
    }
}

/// The total, followed by the count of each reason.
fn counts_text(counts: &BTreeMap<String, u64>) -> String {
    let total: u64 = counts.values().sum();
    let reasons: Vec<_> = counts.iter().map(|(reason, count)| format!("{reason} {count}")).collect();
    if total == 0 { "0".to_owned() } else { format!("{total} ({})", reasons.join(", ")) }
}
