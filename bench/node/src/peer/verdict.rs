//! Prints the comparison table and evaluates the results against the targets.

use serde_json::{Value, json};

use super::comet::{Application, Settings};
use super::ladder::Outcome;
use super::{Mode, Side, Subject};
use crate::cores;
use crate::load::Run;
use crate::nodes::VALIDATORS;
use crate::report::spread;
use bizra_signature_cost::CheckCost;

/// Minimum ratio of `signed` throughput to that of CometBFT with signature verification.
const SIGNED_MIN: f64 = 8.0;
/// Minimum ratio of `signed` throughput to the CPUs' signature verification capacity.
const CEILING_SHARE_MIN: f64 = 0.65;
/// Minimum ratio of `opaque` throughput to that of CometBFT without signature verification.
const OPAQUE_MIN: f64 = 3.0;

/// Minimum ratio of a subject's lowest peak to its highest, so that they agree within 15 %.
const AGREEMENT_MIN: f64 = 1.0 / 1.15;

/// Label for the throughput at the highest rate within the latency limit.
const IN_TIME: &str = "rate with P99 below 500 ms";

/// The results of a comparison.
pub(super) struct Verdicts(Vec<Verdict>);

struct Verdict {
    what: String,
    /// `None` if it was not measured.
    value: Option<f64>,
    /// The minimum target, if there is one.
    aim: Option<f64>,
}

pub(super) fn print_header() {
    println!(
        "{:>32} {:>9} {:>11} {:>7} {:>8} {:>8} {:>8} {:>9} {:>8} {:>6}",
        "", "offered/s", "finalized/s", "final %", "p50 ms", "p95 ms", "p99 ms", "CPU us/tx", "B/tx", "MiB"
    );
}

pub(super) fn print_run(subject: Subject, run: &Run, outcome: Outcome) {
    let remark = match outcome {
        Outcome::InTime => "",
        Outcome::Late => "  late",
        Outcome::Overloaded => "  did not keep up",
    };
    println!(
        "{:>32} {:>9} {:>11.0} {:>7.2} {:>8.1} {:>8.1} {:>8.1} {:>9.1} {:>8.0} {:>6.0}{remark}",
        subject.name(),
        run.rate,
        run.throughput(),
        run.applied_share() * 100.0,
        run.number("/latencyMilliseconds/p50"),
        run.number("/latencyMilliseconds/p95"),
        run.number("/latencyMilliseconds/p99"),
        run.cpu_per_transaction(),
        run.bytes_per_transaction(),
        run.usage.resident_bytes_max / f64::from(1 << 20),
    );
}

/// Compares BIZRA with CometBFT's best configuration: tuned, without signature verification, and with the faster of the
/// two gossip settings.
pub(super) fn evaluate(sides: &[Side], check: CheckCost) -> Verdicts {
    let signed = Comparison::new(sides, Subject::Ours(Mode::Signed));
    let opaque = Comparison::new(sides, Subject::Ours(Mode::Opaque));
    let best = [Settings::Tuned, Settings::TunedSparse].map(|settings| Subject::Comet(settings, Application::Kvstore));
    let ceiling = cores() as f64 * 1e6 / (check.node * VALIDATORS as f64);
    let near = Verdict {
        what: format!(
            "bizra signed, peak rate, as a share of the verification ceiling ({:.0} / {ceiling:.0})",
            signed.most()
        ),
        value: Some(signed.most() / ceiling),
        aim: Some(CEILING_SHARE_MIN),
    };
    let mut verdicts = vec![
        signed.over("peak rate", Side::finalised_max, &best, None),
        signed.over(IN_TIME, Side::finalised_in_time_max, &best, None),
        signed.takes_part(signed.ours).then_some(near),
        opaque.over("peak rate", Side::finalised_max, &best, Some(OPAQUE_MIN)),
        opaque.over(IN_TIME, Side::finalised_in_time_max, &best, None),
    ];
    for (application, aim) in [(Application::Signed, Some(SIGNED_MIN)), (Application::SignedInBlocks, None)] {
        let peer = [Subject::Comet(Settings::Tuned, application)];
        verdicts.push(signed.over("peak rate", Side::finalised_max, &peer, aim));
        verdicts.push(signed.over(IN_TIME, Side::finalised_in_time_max, &peer, None));
    }
    let tuned = [best[0], best[1], Subject::Comet(Settings::Tuned, Application::Signed)];
    for ours in [&signed, &opaque] {
        for point in ["p50", "p99"] {
            verdicts.push(ours.takes_part(ours.ours).then(|| ours.least_lead(point, &tuned)));
        }
    }
    Verdicts(verdicts.into_iter().flatten().chain(sides.iter().filter_map(agreement)).collect())
}

fn agreement(side: &Side) -> Option<Verdict> {
    let (least, most) = spread(&side.peaks, Run::throughput);
    (!side.peaks.is_empty()).then(|| Verdict {
        what: format!("{}, lowest peak relative to the highest ({least:.0} / {most:.0})", side.subject.name()),
        value: Some(least / most),
        aim: Some(AGREEMENT_MIN),
    })
}

/// Compares one BIZRA mode with the other subjects.
struct Comparison<'a> {
    sides: &'a [Side],
    ours: Subject,
}

impl<'a> Comparison<'a> {
    const fn new(sides: &'a [Side], ours: Subject) -> Self {
        Self { sides, ours }
    }

    fn side(&self, subject: Subject) -> Option<&'a Side> {
        self.sides.iter().find(|side| side.subject == subject && !side.runs.is_empty())
    }

    fn takes_part(&self, subject: Subject) -> bool {
        self.sides.iter().any(|side| side.subject == subject)
    }

    fn most(&self) -> f64 {
        self.side(self.ours).map_or(0.0, Side::finalised_max)
    }

    /// Returns the ratio of our result to the best peer's. It is infinite if only the peer's result is zero, and absent
    /// if both are.
    fn over(&self, what: &str, figure: fn(&Side) -> f64, peers: &[Subject], aim: Option<f64>) -> Option<Verdict> {
        if !self.takes_part(self.ours) || !peers.iter().any(|peer| self.takes_part(*peer)) {
            return None;
        }
        let theirs = peers.iter().filter_map(|peer| Some((figure(self.side(*peer)?), peer.name())));
        let theirs = theirs.max_by(|(one, _), (other, _)| one.total_cmp(other));
        let ours = self.side(self.ours).map(figure);
        let name = self.ours.name();
        Some(match ours.zip(theirs) {
            Some((ours, (theirs, peer))) => {
                let what = format!("{name}, {what}, relative to {peer} ({ours:.0} / {theirs:.0})");
                // Zero divided by zero is undefined.
                Verdict { what, value: (ours > 0.0 || theirs > 0.0).then(|| ours / theirs), aim }
            }
            None => Verdict { what: format!("{name}, {what}: not measured"), value: None, aim },
        })
    }

    /// Returns the smallest ratio, over all rates, of the fastest peer's latency to ours.
    fn least_lead(&self, point: &str, peers: &[Subject]) -> Verdict {
        let latency = |run: &Run| run.number(&format!("/latencyMilliseconds/{point}"));
        let theirs = |rate| {
            let runs = peers.iter().filter_map(|peer| self.side(*peer)?.at(rate));
            runs.map(latency).min_by(f64::total_cmp)
        };
        let ours = self.side(self.ours);
        let runs = ours.into_iter().flat_map(|side| side.runs.iter().filter_map(|run| side.at(run.rate)));
        let lead = runs.filter_map(|run| Some((theirs(run.rate)? / latency(run), run.rate)));
        let least = lead.min_by(|(one, _), (other, _)| one.total_cmp(other));
        let at =
            least.map_or_else(|| "no rate that both sustained".to_owned(), |(_, rate)| format!("{rate} per second"));
        Verdict {
            what: format!("{}, {point} of comet tuned relative to bizra, lowest at {at}", self.ours.name()),
            value: least.map(|(lead, _)| lead),
            aim: Some(1.0),
        }
    }
}

impl Verdict {
    /// Returns `None` if there is no target. A value that could not be measured misses its target.
    fn met(&self) -> Option<bool> {
        self.aim.map(|aim| self.value.is_some_and(|value| value >= aim))
    }
}

impl Verdicts {
    pub(super) fn print(&self) {
        for verdict in &self.0 {
            let label = verdict.met().map_or("       ", |met| if met { "met    " } else { "missed " });
            let value = verdict.value.map(|value| format!(": {value:.2}")).unwrap_or_default();
            let aim = verdict.aim.map(|aim| format!(", target at least {aim:.2}")).unwrap_or_default();
            println!("  {label}{}{value}{aim}", verdict.what);
        }
    }

    pub(super) fn json(&self) -> Value {
        let verdict = |verdict: &Verdict| {
            json!({
                "what": verdict.what,
                "value": verdict.value,
                "aimAtLeast": verdict.aim,
                "met": verdict.met(),
            })
        };
        self.0.iter().map(verdict).collect()
    }
}
