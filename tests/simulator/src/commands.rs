//! The subcommands of `bizra-sim`. Each runs one kind of exploration and prints its results.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use bizra_simulator::model::{self, Bounds};
use bizra_simulator::pace::{self, Pace};
use bizra_simulator::scale::{self, Case, Row};
use bizra_simulator::twins::{self, Selection};
use bizra_simulator::{Behavior, campaign, catch_up, clients, customers, wallets};
use clap::Subcommand;
use serde_json::json;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run validators with duplicated keys (twins) through network partitions, view by view.
    Twins {
        /// Number of validators.
        #[arg(long, default_value_t = 4)]
        validators: usize,
        /// Number of validators that have a twin. With a third or more, forks are expected and counted.
        #[arg(long, default_value_t = 1)]
        twins: usize,
        /// Run this many random plans instead of all plans.
        #[arg(long)]
        sample: Option<u64>,
        /// Seed of the sample.
        #[arg(long, default_value_t = 1)]
        seed: u64,
        /// Number of threads. The result does not depend on it.
        #[arg(long, default_value_t = 2)]
        jobs: u64,
    },
    /// Run clients that follow the retry rule under lost responses, pruning, new nodes and one lying validator.
    Clients {
        /// Number of runs.
        #[arg(long, default_value_t = 10_000)]
        seeds: u64,
        /// First seed.
        #[arg(long, default_value_t = 1)]
        start: u64,
    },
    /// Let hostile customers and one hostile member attack the allowances of the honest members.
    Customers {
        /// Number of runs.
        #[arg(long, default_value_t = 200)]
        seeds: u64,
        /// First seed.
        #[arg(long, default_value_t = 1)]
        start: u64,
    },
    /// Let wallets with separate stores pay the same IDs, while stores are lost and a node lies.
    Wallets {
        /// Number of runs.
        #[arg(long, default_value_t = 1_000)]
        seeds: u64,
        /// First seed.
        #[arg(long, default_value_t = 1)]
        start: u64,
    },
    /// Run seeds twice, with different numbers of threads, and compare their event hashes.
    Determinism {
        /// Number of seeds.
        #[arg(long, default_value_t = 1_000)]
        seeds: u64,
        /// First seed.
        #[arg(long, default_value_t = 1)]
        start: u64,
        /// Number of threads in the first run. The second run uses one more.
        #[arg(long, default_value_t = 2)]
        jobs: u64,
    },
    /// Model-check every reachable state of four consensus cores within the given bounds.
    Model {
        /// Number of views.
        #[arg(long, default_value_t = 2)]
        views: u64,
        /// Number of Byzantine validators.
        #[arg(long, default_value_t = 1)]
        byzantine: usize,
        /// Total number of restarts.
        #[arg(long, default_value_t = 0)]
        crashes: u8,
        /// Stop after this many seconds.
        #[arg(long, default_value_t = 600)]
        seconds: u64,
        /// Number of threads.
        #[arg(long, default_value_t = 2)]
        jobs: usize,
    },
    /// Measure what each attack strategy of one Byzantine validator costs in block rate, frames and signature checks.
    Pace {
        /// Number of runs for each strategy.
        #[arg(long, default_value_t = 8)]
        seeds: u64,
        /// First seed.
        #[arg(long, default_value_t = 1)]
        start: u64,
        /// Run only this strategy, named as in the output table.
        #[arg(long, value_parser = parse_behavior)]
        habit: Option<Behavior>,
    },
    /// Check that a validator on a half-used link catches up after an outage as fast as the spare capacity allows.
    CatchUp {
        /// Number of runs.
        #[arg(long, default_value_t = 90)]
        seeds: u64,
        /// First seed.
        #[arg(long, default_value_t = 1)]
        start: u64,
    },
    /// Measure finality latency and traffic for 4 to 100 validators in five regions.
    Scale {
        /// Write the results to this file as JSON.
        #[arg(long)]
        out: Option<PathBuf>,
        /// Number of blocks in each run.
        #[arg(long, default_value_t = 20)]
        blocks: u64,
    },
}

pub(crate) fn run(command: Command) -> ExitCode {
    let clean = match command {
        Command::Twins { validators, twins, sample, seed, jobs } => run_twins(validators, twins, sample, seed, jobs),
        Command::Model { views, byzantine, crashes, seconds, jobs } => {
            run_model(Bounds { views, byzantine, crashes, depth: 0 }, jobs, Duration::from_secs(seconds))
        }
        Command::Clients { seeds, start } => run_clients(start, seeds),
        Command::Customers { seeds, start } => run_customers(start, seeds),
        Command::Wallets { seeds, start } => run_wallets(start, seeds),
        Command::Determinism { seeds, start, jobs } => run_twice(start, seeds, jobs),
        Command::CatchUp { seeds, start } => run_catch_up(start, seeds),
        Command::Scale { out, blocks } => run_scale(out, blocks),
        Command::Pace { seeds, start, habit } => run_pace(start, seeds, habit),
    };
    if clean { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn parse_behavior(name: &str) -> Result<Behavior, String> {
    let found = Behavior::ALL.iter().find(|behavior| format!("{behavior:?}").eq_ignore_ascii_case(name));
    found.copied().ok_or_else(|| format!("expected one of {:?}", Behavior::ALL))
}

fn run_pace(start: u64, seeds: u64, only: Option<Behavior>) -> bool {
    println!(
        "{:<24} {:>22} {:>8} {:>8} {:>12} {:>6}",
        "strategy", "rate: min, median", "frames", "checks", "turns missed", "after"
    );
    let mut found = Vec::new();
    for behavior in Behavior::ALL.iter().filter(|behavior| only.is_none_or(|only| only == **behavior)) {
        let runs: Vec<Pace> =
            (start..start + seeds.max(1)).map(|seed| pace::compare_with(seed, &[*behavior])).collect();
        let mut shares: Vec<f64> = runs.iter().map(Pace::share).collect();
        shares.sort_by(f64::total_cmp);
        let most = |of: fn((f64, f64)) -> f64| runs.iter().map(|pace| of(pace.efforts())).fold(0.0, f64::max);
        println!(
            "{:<24} {:>13.2} {:>8.2} {:>8.1} {:>8.1} {:>12.2} {:>6.1}",
            format!("{behavior:?}"),
            shares.first().copied().unwrap_or_default(),
            shares.get(shares.len() / 2).copied().unwrap_or_default(),
            most(|efforts| efforts.0),
            most(|efforts| efforts.1),
            runs.iter().map(Pace::missed).fold(0.0, f64::max),
            runs.iter().map(|pace| pace.waits).fold(0.0, f64::max),
        );
        found.extend((start..).zip(&runs).flat_map(|(seed, pace)| {
            pace.violations().into_iter().map(move |violation| format!("seed {seed} {violation}"))
        }));
    }
    for violation in &found {
        println!("VIOLATION         {violation}");
    }
    println!("violations        {}", found.len());
    found.is_empty()
}

fn run_catch_up(start: u64, seeds: u64) -> bool {
    println!("{:>6} {:>12} {:>12} {:>11}", "seed", "catch-up, ms", "shortest, ms", "duplicates");
    let mut found = 0;
    for seed in start..start.saturating_add(seeds) {
        let case = catch_up::Case::new(seed);
        let catch_up::Outcome { shortest_milliseconds, milliseconds, duplicate_percent, violations } = case.run();
        println!("{seed:>6} {milliseconds:>12} {shortest_milliseconds:>12} {duplicate_percent:>10}%");
        for violation in &violations {
            println!("VIOLATION         {violation} in {case:?}");
        }
        found += violations.len();
    }
    println!("violations        {found}");
    found == 0
}

fn run_twins(validators: usize, twins: usize, sample: Option<u64>, seed: u64, jobs: u64) -> bool {
    // The bits of all splits must fit the plan number. Symmetric plans are removed only for a single twin.
    if validators < 4 || twins == 0 || twins > validators || validators + twins > 17 {
        eprintln!("use 4 to 16 validators and 1 to --validators twins, with at most 17 processes in total");
        return false;
    }
    let selection = sample.map_or(Selection::All, |count| Selection::Sample { count, seed });
    let summary = twins::run(validators, twins, selection, jobs);
    let (real, busy) = (summary.elapsed.as_secs_f64(), summary.busy.as_secs_f64());
    println!("validators        {validators}, {twins} with a twin");
    println!("plans             {}", summary.total);
    match sample {
        None => println!("scenarios         {} (excluding symmetric plans)", summary.scenarios),
        Some(_) => println!("scenarios         {} (sampled, seed {seed})", summary.scenarios),
    }
    println!("with evidence     {}", summary.with_evidence);
    println!("blocks finalized  {}", summary.blocks);
    println!(
        "scenarios/s       {:.0}, {:.0} per core",
        summary.scenarios as f64 / real,
        summary.scenarios as f64 / busy
    );
    println!("time              {real:.1} s on {jobs} threads, {busy:.1} s of CPU time");
    if 3 * twins >= validators {
        let named = summary.forks.iter().filter(|(_, accused)| !accused.is_empty()).count();
        println!("forks             {}, {named} of them with evidence against a validator", summary.forks.len());
        return !summary.forks.is_empty();
    }
    for (plan, violation) in summary.violations.iter().take(10) {
        println!("VIOLATION         {plan:?}: {violation}");
    }
    println!("violations        {}", summary.violations.len());
    summary.violations.is_empty()
}

fn run_clients(start: u64, seeds: u64) -> bool {
    let summary = clients::run(start..start.saturating_add(seeds));
    println!("client runs       {seeds} (from {start})");
    println!("hash              {:016x}", summary.hash);
    print_model(&summary.counts(), &summary.violations, seeds)
}

fn run_customers(start: u64, seeds: u64) -> bool {
    let summary = customers::run(start..start.saturating_add(seeds));
    println!("customer runs     {seeds} (from {start})");
    println!("most used         {} of an honest allowance", summary.honest_use_max);
    print_model(&summary.counts(), &summary.violations, seeds)
}

fn run_wallets(start: u64, seeds: u64) -> bool {
    let summary = wallets::run(start..start.saturating_add(seeds));
    println!("wallet runs       {seeds} (from {start})");
    print_model(&summary.counts(), &summary.violations, seeds)
}

/// Prints the results of a model's runs. Returns true if they cover every case and have no violation.
fn print_model(counts: &[(&str, u64)], violations: &[(u64, String)], seeds: u64) -> bool {
    let mut is_covered = true;
    for &(name, count) in counts {
        let is_missing = count == 0 && seeds >= campaign::COVERING_SEEDS;
        println!("{name:<17} {count}{}", if is_missing { " MISSING: the model does not test it" } else { "" });
        is_covered &= !is_missing;
    }
    for (seed, violation) in violations.iter().take(10) {
        println!("VIOLATION         seed {seed}: {violation}");
    }
    println!("violations        {}", violations.len());
    is_covered && violations.is_empty()
}

fn run_twice(start: u64, seeds: u64, jobs: u64) -> bool {
    let (campaign, different) = campaign::run_twice(start, seeds, jobs);
    for seed in different.iter().take(10) {
        println!("DIFFERENT         seed {seed}");
    }
    println!("twice             {} seeds, {} of them different", campaign.seeds, different.len());
    println!("totals            {}", campaign.totals());
    different.is_empty() && campaign.violations.is_empty() && campaign.seeds == seeds
}

fn run_model(bounds: Bounds, jobs: usize, limit: Duration) -> bool {
    println!("bounds            4 validators, {bounds:?}");
    let summary = match model::check(bounds, jobs, Some(limit)) {
        Ok(summary) => summary,
        Err(error) => {
            eprintln!("{error}");
            return false;
        }
    };
    println!("states            {} ({} generated)", summary.states, summary.generated);
    println!("depth             {}", summary.depth);
    println!("complete          {}", if summary.is_complete { "yes" } else { "no: stopped early" });
    println!("time              {:.1} s on {jobs} threads", summary.elapsed.as_secs_f64());
    for name in &summary.unreached {
        println!("NOT REACHED       {name}");
    }
    for (name, actions) in &summary.violations {
        println!("VIOLATION         {name} after {actions}");
    }
    println!("violations        {}", summary.violations.len());
    summary.violations.is_empty()
}

fn run_scale(out: Option<PathBuf>, blocks: u64) -> bool {
    println!(
        "finality from proposal; milliseconds; delays are finality over the mean delay; bytes sent per validator and block"
    );
    println!("   n case          blocks    p50    p99 delays  dissemination p50   consensus B      batch B");
    let mut rows = Vec::new();
    let mut inexact = Vec::new();
    for validators in [4, 7, 10, 16, 31, 61, 100] {
        for case in [Case::Equal(50), Case::Regions, Case::Down, Case::SlowRegion] {
            let row = match scale::run(validators, case, blocks) {
                Ok(row) => row,
                Err(halt) => {
                    eprintln!("{validators} validators, {}: {halt}", case.name());
                    return false;
                }
            };
            if matches!(case, Case::Equal(delay) if row.finality.iter().any(|finality| *finality != 3 * delay)) {
                inexact.push(validators);
            }
            let [median, late] = [50, 99].map(|percent| Row::percentile(&row.finality, percent));
            let dissemination = Row::percentile(&row.dissemination, 50);
            let delays = median as f64 / row.mean_delay;
            println!(
                "{validators:>4} {:<12} {:>7} {median:>6} {late:>6} {delays:>6.2} {dissemination:>18} {:>13} {:>12}",
                case.name(),
                row.blocks,
                row.consensus_bytes,
                row.batch_bytes
            );
            rows.push(json!({
                "validators": validators,
                "case": case.name(),
                "blocks": row.blocks,
                "finality_p50_milliseconds": median,
                "finality_p99_milliseconds": late,
                "finality_delays": delays,
                "mean_delay_milliseconds": row.mean_delay,
                "dissemination_p50_milliseconds": dissemination,
                "consensus_bytes_per_node_per_block": row.consensus_bytes,
                "batch_bytes_per_node_per_block": row.batch_bytes,
            }));
        }
    }
    let complete = rows.iter().all(|row| row["blocks"].as_u64().is_some_and(|finalized| finalized >= blocks));
    if !inexact.is_empty() {
        eprintln!("with equal delays, finality is not three delays after the proposal for {inexact:?} validators");
    }
    if let Some(path) = out {
        let written = path.parent().map_or(Ok(()), std::fs::create_dir_all);
        if let Err(error) = written.and_then(|()| std::fs::write(&path, format!("{:#}\n", json!(rows)))) {
            eprintln!("{}: {error}", path.display());
            return false;
        }
    }
    complete && inexact.is_empty()
}
