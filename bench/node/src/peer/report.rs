//! Prints the comparison table, and computes the ratios between the subjects.

use serde_json::{Value, json};

use super::comet::{Application, Settings};
use super::ladder::Outcome;
use super::{Mode, Side, Subject};
use crate::cores;
use crate::load::Run;
use crate::nodes::VALIDATORS;
use crate::report::spread;
use bizra_signature_cost::CheckCost;

/// Label for the throughput at the highest rate within the latency limit.
const IN_TIME: &str = "rate with P99 below 500 ms";

/// One result of a comparison.
pub(super) struct Ratio {
    what: String,
    /// `None` if it was not measured.
    value: Option<f64>,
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
pub(super) fn ratios(sides: &[Side], check: CheckCost) -> Vec<Ratio> {
    let signed = Comparison::new(sides, Subject::Ours(Mode::Signed));
    let opaque = Comparison::new(sides, Subject::Ours(Mode::Opaque));
    let best = [Settings::Tuned, Settings::TunedSparse].map(|settings| Subject::Comet(settings, Application::Kvstore));

    let ceiling = cores() as f64 * 1e6 / (check.node * VALIDATORS as f64);
    let near = Ratio {
        what: format!(
            "bizra signed, peak rate, as a share of the verification ceiling ({:.0} / {ceiling:.0})",
            signed.most()
        ),
        value: Some(signed.most() / ceiling),
    };

    let mut ratios = vec![
        signed.over("peak rate", Side::finalised_max, &best),
        signed.over(IN_TIME, Side::finalised_in_time_max, &best),
        signed.takes_part(signed.ours).then_some(near),
        opaque.over("peak rate", Side::finalised_max, &best),
        opaque.over(IN_TIME, Side::finalised_in_time_max, &best),
    ];
    for application in [Application::Signed, Application::SignedInBlocks] {
        let peer = [Subject::Comet(Settings::Tuned, application)];
        ratios.push(signed.over("peak rate", Side::finalised_max, &peer));
        ratios.push(signed.over(IN_TIME, Side::finalised_in_time_max, &peer));
    }

    let tuned = [best[0], best[1], Subject::Comet(Settings::Tuned, Application::Signed)];
    for ours in [&signed, &opaque] {
        for point in ["p50", "p99"] {
            ratios.push(ours.takes_part(ours.ours).then(|| ours.least_lead(point, &tuned)));
        }
    }
    ratios.into_iter().flatten().chain(sides.iter().filter_map(agreement)).collect()
}

fn agreement(side: &Side) -> Option<Ratio> {
    let (least, most) = spread(&side.peaks, Run::throughput);
    (!side.peaks.is_empty()).then(|| Ratio {
        what: format!("{}, lowest peak relative to the highest ({least:.0} / {most:.0})", side.subject.name()),
        value: Some(least / most),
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
    fn over(&self, what: &str, figure: fn(&Side) -> f64, peers: &[Subject]) -> Option<Ratio> {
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
                Ratio { what, value: (ours > 0.0 || theirs > 0.0).then(|| ours / theirs) }
            }
            None => Ratio { what: format!("{name}, {what}: not measured"), value: None },
        })
    }

    /// Returns the smallest ratio, over all rates, of the fastest peer's latency to ours.
    fn least_lead(&self, point: &str, peers: &[Subject]) -> Ratio {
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
        Ratio {
            what: format!("{}, {point} of comet tuned relative to bizra, lowest at {at}", self.ours.name()),
            value: least.map(|(lead, _)| lead),
        }
    }
}

impl Ratio {
    pub(super) fn print(&self) {
        let value = self.value.map_or_default(|value| format!(": {value:.2}"));
        println!("  {}{value}", self.what);
    }

    pub(super) fn json(&self) -> Value {
        json!({ "what": self.what, "value": self.value })
    }
}
