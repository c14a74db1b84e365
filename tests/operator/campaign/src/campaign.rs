//! Runs plans concurrently and stores their results, so that an interrupted campaign can resume.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    fmt,
    fs::File,
    hash::Hasher as _,
    io::{BufRead as _, BufReader, Write as _},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use futures::{StreamExt as _, stream};
use regex::Regex;
use serde::{Deserialize, Serialize};

use crate::{
    bed::{Outcome, attempt},
    plan::{Mode, Plan, derive, spread},
    reference::Reference,
    workload::{self, Workload},
};

/// A plan fails after this long without a fault or any progress toward the reference state.
const TIMEOUT: Duration = Duration::from_secs(90);

/// Selects the plans to run.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Approximate number of plans to run, or `None` for all.
    pub limit: Option<usize>,
    /// Only plans whose names match.
    pub only: Option<Regex>,
    /// The workloads to run. An empty list selects all.
    pub workloads: Vec<String>,
    /// Number of concurrent plans.
    pub jobs: usize,
    /// Directory in which results are stored and from which a campaign resumes. With `None`, nothing is stored.
    pub folder: Option<PathBuf>,
}

/// The results of a campaign.
#[derive(Debug, Default)]
pub struct Summary {
    /// Counts by mode of plans that converged, never reached their injection point, and failed.
    pub modes: BTreeMap<&'static str, [usize; 3]>,
    /// The same by workload.
    pub workloads: BTreeMap<&'static str, [usize; 3]>,
    /// Names of the failed plans, with the problems found.
    pub failures: Vec<(String, Vec<String>)>,
    /// Time from the last fault to the final state, for each plan that converged.
    pub recoveries: Vec<Duration>,
    /// Number of plans whose results come from an earlier campaign.
    pub kept: usize,
    /// Plans that failed in an earlier campaign of the same build and converged in a later one.
    pub flaky: BTreeSet<String>,
    /// Duration of the campaign.
    pub elapsed: Duration,
}

/// A line of the result file.
#[derive(Deserialize, Serialize)]
struct Line {
    plan: String,
    outcome: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    recovery_milliseconds: Option<u64>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    found: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    writes: Vec<String>,
}

const CONVERGED: &str = "converged";
const UNMET: &str = "unmet";
const FAILED: &str = "failed";

impl Summary {
    /// Whether no plan failed and at least one converged.
    pub fn is_clean(&self) -> bool {
        self.failures.is_empty() && self.count(0) > 0
    }

    /// Returns the number of plans that converged (0), never reached their injection point (1) or failed (2).
    pub fn count(&self, outcome: usize) -> usize {
        self.modes.values().map(|counts| counts[outcome]).sum()
    }

    fn add(&mut self, plan: &Plan, line: &Line) {
        let index = [CONVERGED, UNMET, FAILED].iter().position(|outcome| *outcome == line.outcome).unwrap_or(2);
        self.modes.entry(plan.mode.name()).or_default()[index] += 1;
        self.workloads.entry(plan.workload).or_default()[index] += 1;
        if index == 2 {
            self.failures.push((line.plan.clone(), line.found.clone()));
        }
        if plan.mode != Mode::Calm && index == 0 {
            self.recoveries.extend(line.recovery_milliseconds.map(Duration::from_millis));
        }
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (title, table) in [("mode", &self.modes), ("workload", &self.workloads)] {
            writeln!(formatter, "{title:<26} converged  not met  failed")?;
            for (name, [converged, unmet, failed]) in table {
                writeln!(formatter, "{name:<26} {converged:>9}  {unmet:>7}  {failed:>6}")?;
            }
        }
        for (plan, found) in &self.failures {
            writeln!(formatter, "FAILED {plan}")?;
            for what in found.iter().take(6) {
                writeln!(formatter, "    {}", what.chars().take(240).collect::<String>())?;
            }
        }
        for plan in &self.flaky {
            writeln!(formatter, "UNSTEADY {plan}: failed once, and converged on a retry; see results.jsonl")?;
        }
        let mut sorted = self.recoveries.clone();
        sorted.sort_unstable();
        let at = |percent: usize| sorted.get((sorted.len() * percent / 100).min(sorted.len().saturating_sub(1)));
        let seconds = |percent| at(percent).map_or(0.0, Duration::as_secs_f64);
        write!(
            formatter,
            "campaign: {} plans ({} of an earlier one), {} converged, {} not met, {} failed; from fault to end p50 {:.1} s, p99 {:.1} s, longest {:.1} s; {:.0} s in all",
            self.count(0) + self.count(1) + self.count(2),
            self.kept,
            self.count(0),
            self.count(1),
            self.count(2),
            seconds(50),
            seconds(99),
            seconds(100),
            self.elapsed.as_secs_f64(),
        )
    }
}

/// Returns the selected workloads, which live until the process exits.
pub(crate) fn workloads(names: &[String]) -> &'static [Workload] {
    let mut all = workload::all();
    all.retain(|workload| names.is_empty() || names.iter().any(|name| name == workload.name));
    assert!(!all.is_empty(), "no such workload: {names:?}");
    Box::leak(all.into_boxed_slice())
}

/// Runs every workload without a fault.
pub(crate) async fn references(
    workloads: &'static [Workload],
    jobs: usize,
    mut known: HashMap<String, Reference>,
) -> (HashMap<String, Reference>, Vec<(String, String)>) {
    let unknown: Vec<&'static Workload> =
        workloads.iter().filter(|workload| !known.contains_key(workload.name)).collect();
    let recorded = stream::iter(unknown).map(|workload| async move {
        let reference = tokio::spawn(Reference::record(workload)).await;
        (workload.name.to_owned(), reference.unwrap_or_else(|error| Err(error.to_string())))
    });
    let mut failures = Vec::new();
    for (name, reference) in recorded.buffer_unordered(jobs).collect::<Vec<_>>().await {
        match reference {
            Ok(reference) => drop(known.insert(name, reference)),
            Err(why) => failures.push((name, why)),
        }
    }
    (known, failures)
}

/// Every plan of the workloads that have a reference.
pub(crate) fn plans_of(workloads: &'static [Workload], references: &HashMap<String, Reference>) -> Vec<Plan> {
    workloads
        .iter()
        .filter_map(|workload| Some((workload.name, references.get(workload.name)?)))
        .flat_map(|(name, reference)| derive(name, &reference.writes, &reference.events))
        .collect()
}

/// Runs a plan. A panic counts as a failure of the plan.
pub(crate) async fn execute(
    plan: Plan,
    workload: &'static Workload,
    reference: Reference,
    timeout: Duration,
) -> (Plan, Outcome) {
    let name = plan.clone();
    let attempted = tokio::spawn(async move { attempt(workload, &plan, &reference, timeout).await });
    let outcome = attempted.await.unwrap_or_else(|error| Outcome::Failed(vec![error.to_string()], Vec::new()));
    (name, outcome)
}

/// Runs a campaign.
pub async fn run_campaign(settings: &Settings) -> Summary {
    let started = Instant::now();
    let workloads = workloads(&settings.workloads);
    let store = settings.folder.as_deref().map(Store::open);
    let known = store.as_ref().map_or_default(Store::references);
    let (references, failures) = references(workloads, settings.jobs, known).await;
    if let Some(store) = &store {
        store.keep_references(&references);
    }
    let mut plans = plans_of(workloads, &references);
    println!(
        "{} plans in {} workloads; references took {:.0} s",
        plans.len(),
        workloads.len(),
        started.elapsed().as_secs_f64()
    );
    plans.retain(|plan| settings.only.as_ref().is_none_or(|only| only.is_match(&plan.name())));
    if let Some(limit) = settings.limit {
        plans = spread(plans, limit);
    }
    let mut summary = Summary::default();
    let without_fault = |(name, why)| (format!("{name} without a fault"), vec![why]);
    summary.failures.extend(failures.into_iter().map(without_fault));
    let done = store.as_ref().map_or_default(Store::done);
    plans.retain(|plan| {
        let Some(line) = done.get(&plan.name()) else { return true };
        summary.add(plan, line);
        summary.kept += 1;
        false
    });
    // Shuffle workloads and modes, because similar plans would all wait for the same thing at the same time.
    let total = plans.len();
    let order = |index: usize| (index * 7919) % total.max(1);
    let mut plans: Vec<(usize, Plan)> =
        plans.into_iter().enumerate().map(|(index, plan)| (order(index), plan)).collect();
    plans.sort_by_key(|(place, _)| *place);
    let of = |plan: &Plan| {
        workloads.iter().find(|workload| workload.name == plan.workload).expect("every plan has a workload")
    };
    let attempts = stream::iter(plans).map(|(_, plan)| {
        let (workload, reference) = (of(&plan), references[plan.workload].clone());
        execute(plan, workload, reference, TIMEOUT)
    });
    let mut attempts = std::pin::pin!(attempts.buffer_unordered(settings.jobs));
    let mut number = 0;
    while let Some((plan, outcome)) = attempts.next().await {
        number += 1;
        let line = Line::of(&plan, outcome);
        if line.outcome == FAILED {
            println!("FAILED {}: {}", line.plan, line.found.first().map_or("", String::as_str));
        }
        if number % 50 == 0 {
            println!("{number} of {total} plans after {:.0} s", started.elapsed().as_secs_f64());
        }
        if let Some(store) = &store {
            store.add(&line);
        }
        summary.add(&plan, &line);
    }
    summary.flaky = store.map_or_default(|store| store.flaky());
    summary.elapsed = started.elapsed();
    summary
}

impl Line {
    fn of(plan: &Plan, outcome: Outcome) -> Self {
        let plan = plan.name();
        let line = |outcome: &str| Self {
            plan,
            outcome: outcome.to_owned(),
            recovery_milliseconds: None,
            found: Vec::new(),
            writes: Vec::new(),
        };
        match outcome {
            Outcome::Converged(after) => {
                Self { recovery_milliseconds: u64::try_from(after.as_millis()).ok(), ..line(CONVERGED) }
            }
            Outcome::Unmet => line(UNMET),
            Outcome::Failed(found, writes) => Self { found, writes, ..line(FAILED) },
        }
    }
}

/// The stored results of one build. Results of another build are discarded.
struct Store {
    folder: PathBuf,
}

impl Store {
    fn open(folder: &Path) -> Self {
        std::fs::create_dir_all(folder).expect("the results directory can be created");
        let build = build();
        let stamp = folder.join("build");
        if std::fs::read_to_string(&stamp).ok().as_ref() != Some(&build) {
            for file in ["results.jsonl", "references.json"] {
                let _ = std::fs::remove_file(folder.join(file));
            }
            std::fs::write(stamp, build).expect("the results directory is writable");
        }
        Self { folder: folder.to_owned() }
    }

    fn references(&self) -> HashMap<String, Reference> {
        let file = std::fs::read(self.folder.join("references.json")).unwrap_or_default();
        serde_json::from_slice(&file).unwrap_or_default()
    }

    fn keep_references(&self, references: &HashMap<String, Reference>) {
        let file = serde_json::to_vec(references).unwrap();
        std::fs::write(self.folder.join("references.json"), file).expect("references can be written");
    }

    fn lines(&self) -> Vec<Line> {
        let Ok(file) = File::open(self.folder.join("results.jsonl")) else { return Vec::new() };
        // The last line may be incomplete.
        let lines = BufReader::new(file).lines().map_while(Result::ok);
        lines.filter_map(|line| serde_json::from_str::<Line>(&line).ok()).collect()
    }

    /// Returns the plans that converged. All others are run again.
    fn done(&self) -> HashMap<String, Line> {
        let lines = self.lines().into_iter();
        lines.filter(|line| line.outcome == CONVERGED).map(|line| (line.plan.clone(), line)).collect()
    }

    /// Returns the flaky plans: those that failed and then converged on a retry.
    fn flaky(&self) -> BTreeSet<String> {
        let done = self.done();
        let failed = self.lines().into_iter().filter(|line| line.outcome == FAILED).map(|line| line.plan);
        failed.filter(|plan| done.contains_key(plan)).collect()
    }

    fn add(&self, line: &Line) {
        let mut file = File::options().create(true).append(true).open(self.folder.join("results.jsonl")).unwrap();
        file.write_all(format!("{}\n", serde_json::to_string(line).unwrap()).as_bytes()).unwrap();
    }
}

/// Returns an ID for this build of the binary, which includes the operator.
fn build() -> String {
    let mut hasher = std::hash::DefaultHasher::new();
    hasher.write(&std::fs::read("/proc/self/exe").expect("the executable is readable"));
    format!("{:016x}", hasher.finish())
}
