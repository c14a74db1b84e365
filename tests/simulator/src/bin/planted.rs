//! `bizra-planted`: injects bugs into the core and the driver, one at a time, and reports how soon the oracles find
//! each.
//!
//! Most of a search is spent on seeds that do not expose the bug. A seed file names the seed that exposed each bug
//! before, which is tried first. The file only saves time: if that seed no longer exposes the bug, the search runs.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use bizra_simplex::planted::{Bug, plant_on_thread};
use bizra_simulator::campaign::{cpu_nanoseconds, run_scenario};
use bizra_simulator::{Scenario, Trace, catch_up, clients, customers, pace, wallets};
use clap::Parser;

const EXAMPLES: &str = "\
Examples:
  bizra-planted --seeds 400         Try up to 400 seeds for each bug
  bizra-planted --bug wrong_quorum  Search for one bug";

/// Inject known bugs one at a time, and fail unless the simulator finds every one.
#[derive(Debug, Parser)]
#[command(name = "bizra-planted", version, after_help = EXAMPLES)]
struct Arguments {
    /// Search for each bug for at most this many CPU seconds, summed over all threads.
    #[arg(long, default_value_t = 120)]
    seconds: u64,
    /// Try this many seeds for each bug, without a time limit, so that every machine gives the same result.
    #[arg(long, conflicts_with = "seconds")]
    seeds: Option<u64>,
    /// Search only for this bug. Repeat the option for several bugs; the default is all.
    #[arg(long = "bug", value_name = "NAME", value_parser = parse_bug)]
    bugs: Vec<Bug>,
    /// Start at this seed.
    #[arg(long, default_value_t = 1)]
    start: u64,
    /// Use this many threads.
    #[arg(long, default_value_t = 2)]
    jobs: u32,
    /// Try the seed that this file names for each bug before searching. Each line has a bug's name and a seed.
    #[arg(long, value_name = "FILE")]
    seed_file: Option<PathBuf>,
    /// Write the seeds that expose the bugs to the seed file.
    #[arg(long, requires = "seed_file")]
    record: bool,
}

/// The seed that exposed each bug, by the bug's name.
type KnownSeeds = BTreeMap<&'static str, u64>;

fn read_seeds(path: &Path) -> Result<KnownSeeds, String> {
    let parse = |line: &str| {
        let (name, seed) = line.split_once(' ')?;
        Some((parse_bug(name).ok()?.name(), seed.parse::<u64>().ok()?))
    };
    let invalid = |line: &str| format!("{}: `{line}` is not a bug's name and a seed; remove the line", path.display());
    let text = std::fs::read_to_string(path).map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    text.lines().map(|line| parse(line).ok_or_else(|| invalid(line))).collect()
}

fn write_seeds(path: &Path, seeds: &KnownSeeds) -> Result<(), String> {
    let lines: Vec<String> = seeds.iter().map(|(name, seed)| format!("{name} {seed}\n")).collect();
    std::fs::write(path, lines.concat()).map_err(|error| format!("cannot write {}: {error}", path.display()))
}

fn parse_bug(name: &str) -> Result<Bug, String> {
    let names = || Bug::ALL.iter().map(|bug| bug.name()).collect::<Vec<_>>().join(", ");
    Bug::ALL.iter().copied().find(|bug| bug.name() == name).ok_or_else(|| format!("expected one of: {}", names()))
}

struct Found {
    bug: Bug,
    seeds: u64,
    /// The CPU time of all threads, if the system reports it. It excludes other load on the machine.
    spent: Duration,
    real: Duration,
    /// The seed that exposes the bug, and the violation.
    violation: Option<(u64, String)>,
    /// The violation of the same seed without the bug. If there is one, the search did not find the injected bug.
    without: Option<String>,
}

impl Found {
    /// Returns the seed that has a violation with the bug and none without it.
    fn exposing_seed(&self) -> Option<u64> {
        self.violation.as_ref().filter(|_| self.without.is_none()).map(|(seed, _)| *seed)
    }

    fn print(&self) {
        let (seed, by) = self.violation.as_ref().map_or(("-".to_owned(), "NOT FOUND".to_owned()), |(seed, found)| {
            (seed.to_string(), found.chars().take(90).collect::<String>().replace('\n', " "))
        });
        let (name, spent, real) = (self.bug.name(), self.spent.as_secs_f64(), self.real.as_secs_f64());
        println!("{name:<32} {seed:>6} {spent:>8.2} {real:>8.2}  {by}");
        if let Some(without) = &self.without {
            println!("{name:<32} {seed:>6} WITHOUT THE BUG: {without}");
        }
    }
}

/// Returns the first violation of a seed, in the suite that tests the rule that the bug breaks. Every case is one that
/// the suite also runs without a bug.
fn violation_of(bug: Bug, seed: u64) -> Option<String> {
    match bug {
        Bug::ExpiryBeforeReceipt
        | Bug::HistoryAssumed
        | Bug::OneNodeBelieved
        | Bug::PendingRivalWins
        | Bug::EarlierVersionIgnored => clients::run(seed..seed + 1).violations.pop().map(|(_, violation)| violation),
        Bug::FeeCapIgnored | Bug::ExemptionsFree | Bug::ExpiryRisked | Bug::NeverCautious => {
            customers::run(seed..seed + 1).violations.pop().map(|(_, violation)| violation)
        }
        Bug::HeadOfLastTag | Bug::TagUnauthorized | Bug::FailureUntagged => {
            wallets::run(seed..seed + 1).violations.pop().map(|(_, violation)| violation)
        }
        Bug::RequestsRepeated => catch_up::Case::new(seed).run().violations.into_iter().next(),
        _ => campaign_violation(bug, seed),
    }
}

/// Returns the first violation of a seed of the main campaign. Some bugs only cause excess work, so one seed in sixteen
/// measures an attack strategy instead.
fn campaign_violation(bug: Bug, seed: u64) -> Option<String> {
    let scenario = Scenario::new(seed);
    let reaches_bug = reaches(&scenario, bug);
    if reaches_bug.is_none() && seed % 16 == 8 {
        return pace::compare(seed / 16).violations().into_iter().next();
    }

    // Long runs take most of the time, and few bugs need them.
    if !reaches_bug.unwrap_or(!scenario.is_long_running() || seed.is_multiple_of(16)) {
        return None;
    }
    run_scenario(scenario, Trace::Off).violations.into_iter().next().map(|found| found.what)
}

/// For a bug whose code only few scenarios reach, returns whether this one does.
fn reaches(scenario: &Scenario, bug: Bug) -> Option<bool> {
    let has_approvals = scenario.schedule.blocks().is_some() && scenario.adopts_approval;
    let has_hostile_owner = scenario.hostile_owner.is_some();

    Some(match bug {
        Bug::OverdraftIgnored => !scenario.schedule.overdrafts().is_empty(),
        Bug::ApprovalSkipsProbation => has_approvals,
        Bug::ExpulsionsUnbounded => has_approvals && scenario.expels,
        Bug::VoteAwaitsEra | Bug::BudgetOrderIgnored => has_approvals && has_hostile_owner,
        Bug::UnpaidChangeRides => has_hostile_owner && scenario.is_long_running(),
        _ => return None,
    })
}

/// Runs seeds on `jobs` threads until one exposes the bug. The result does not depend on the number of threads, because
/// seeds are assigned in order and every started seed is completed.
fn search(bug: Bug, start: u64, seeds: Option<u64>, cpu_time: Duration, jobs: u32) -> Found {
    let limit = cpu_time / jobs;
    let began = Instant::now();
    let (next, shown) = (AtomicU64::new(start), AtomicBool::new(false));
    let work = || {
        plant_on_thread(Some(bug));
        let (began, spent) = (Instant::now(), cpu_nanoseconds());
        let elapsed = || match (spent, cpu_nanoseconds()) {
            (Some(before), Some(now)) => Duration::from_nanos(now.saturating_sub(before)),
            _ => began.elapsed(),
        };
        let mut violation = None;
        while violation.is_none() && !shown.load(Ordering::Relaxed) {
            let is_allowed = |seed| seeds.map_or_else(|| elapsed() < limit, |seeds| seed - start < seeds);
            let take = |seed| is_allowed(seed).then(|| seed + 1);
            let Ok(seed) = next.try_update(Ordering::Relaxed, Ordering::Relaxed, take) else { break };
            violation = violation_of(bug, seed).map(|found| (seed, found));
            shown.fetch_or(violation.is_some(), Ordering::Relaxed);
        }
        (violation, elapsed())
    };
    let results: Vec<(Option<(u64, String)>, Duration)> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..jobs).map(|_| scope.spawn(work)).collect();
        threads.into_iter().filter_map(|thread| thread.join().ok()).collect()
    });
    let spent = results.iter().map(|(_, spent)| *spent).sum();
    let violation = results.into_iter().filter_map(|(violation, _)| violation).min_by_key(|(seed, _)| *seed);
    let real = began.elapsed();
    let without = violation.as_ref().and_then(|(seed, _)| violation_of(bug, *seed));
    Found { bug, seeds: next.into_inner() - start, spent, real, violation, without }
}

/// Tries the known seed, if the search could reach it, and searches unless that seed has a violation.
fn find(bug: Bug, known_seed: Option<u64>, arguments: &Arguments, jobs: u32) -> Found {
    let (start, seeds, cpu_time) = (arguments.start, arguments.seeds, Duration::from_secs(arguments.seconds));
    known_seed
        .filter(|seed| (start..start.saturating_add(seeds.unwrap_or(u64::MAX))).contains(seed))
        .map(|seed| search(bug, seed, Some(1), cpu_time, 1))
        .filter(|found| found.violation.is_some())
        .unwrap_or_else(|| search(bug, start, seeds, cpu_time, jobs))
}

/// Gives each thread its own bug, so that no thread waits for another or runs a seed after the bug is found. Threads
/// share a bug only if they outnumber the bugs.
fn find_all(bugs: &[Bug], known: &KnownSeeds, arguments: &Arguments) -> Vec<Found> {
    let jobs = arguments.jobs.max(1);
    let workers = jobs.min(bugs.len() as u32);
    let next = AtomicUsize::new(0);
    let work = || {
        let mut found = Vec::new();
        while let Some(&bug) = bugs.get(next.fetch_add(1, Ordering::Relaxed)) {
            let result = find(bug, known.get(bug.name()).copied(), arguments, jobs / workers);
            result.print();
            found.push(result);
        }
        found
    };
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..workers).map(|_| scope.spawn(work)).collect();
        threads.into_iter().flat_map(|thread| thread.join().unwrap_or_default()).collect()
    })
}

fn main() -> ExitCode {
    run(&Arguments::parse()).unwrap_or_else(|error| {
        eprintln!("{error}");
        ExitCode::FAILURE
    })
}

fn run(arguments: &Arguments) -> Result<ExitCode, String> {
    let bugs = if arguments.bugs.is_empty() { Bug::ALL } else { &arguments.bugs };
    let mut known = arguments.seed_file.as_deref().map(read_seeds).transpose()?.unwrap_or_default();
    // A panic counts as a violation, which includes its message.
    std::panic::set_hook(Box::new(|_| {}));
    println!("{:<32} {:>6} {:>8} {:>8}  found by", "planted bug", "seed", "seconds", "real");
    let found = find_all(bugs, &known, arguments);
    let mut times: Vec<Duration> = found.iter().map(|result| result.spent).collect();
    times.sort_unstable();
    let exposed: Vec<_> =
        found.iter().filter_map(|result| Some((result.bug.name(), result.exposing_seed()?))).collect();
    let hits = exposed.len();
    println!(
        "found {hits} of {} planted bugs; median {:.2} s, slowest {:.2} s of CPU time, {} seeds",
        bugs.len(),
        times.get(times.len() / 2).map_or(0.0, Duration::as_secs_f64),
        times.last().map_or(0.0, Duration::as_secs_f64),
        found.iter().map(|result| result.seeds).sum::<u64>(),
    );
    if let Some(path) = &arguments.seed_file {
        let outdated = exposed.iter().filter(|(name, seed)| known.get(name) != Some(seed)).count();
        if arguments.record {
            known.extend(exposed);
            write_seeds(path, &known)?;
        } else if outdated > 0 {
            println!("{outdated} bugs needed a search; --record saves their seeds in {}", path.display());
        }
    }
    Ok(if hits == bugs.len() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
