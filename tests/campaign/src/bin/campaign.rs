//! `bizra-crash-campaign`: injects crashes, stale watches and broken connections at every step of the operator's work.

#![allow(clippy::expect_used)]

use std::{path::PathBuf, process::ExitCode};

use bizra_campaign::{Settings, run_campaign};
use clap::Parser;
use regex::Regex;

/// Run all or some of the fault-injection plans against the operator.
#[derive(Parser)]
#[command(name = "bizra-crash-campaign", version)]
#[command(after_help = "Examples:
  bizra-crash-campaign --limit 100
  bizra-crash-campaign --workload pool-scale-up --only '/seen/'")]
struct Arguments {
    /// Run approximately this many plans, spread evenly over workloads and modes. By default, run all.
    #[arg(long)]
    limit: Option<usize>,
    /// Run only plans whose names match this regular expression, such as `^pool-.*/seen/`.
    #[arg(long)]
    only: Option<Regex>,
    /// Run only this workload. May be repeated.
    #[arg(long = "workload", value_name = "NAME")]
    workloads: Vec<String>,
    /// Number of plans to run concurrently.
    #[arg(long, default_value_t = 6)]
    jobs: usize,
    /// Directory for the results. A campaign resumes where the last campaign of the same build stopped.
    #[arg(long, value_name = "DIR", default_value = "target/campaign")]
    out: PathBuf,
}

#[tokio::main]
async fn main() -> ExitCode {
    let Arguments { limit, only, workloads, jobs, out } = Arguments::parse();
    let settings = Settings { limit, only, workloads, jobs: jobs.max(1), folder: Some(out) };
    let summary = run_campaign(&settings).await;
    println!("{summary}");
    if summary.is_clean() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
