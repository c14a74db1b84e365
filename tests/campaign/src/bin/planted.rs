//! `bizra-planted-operator`: injects bugs into the operator one at a time, and shows which plan detects each.

use std::process::ExitCode;

use clap::Parser;

/// Inject known bugs into the operator and check that the crash campaign detects each of them.
#[derive(Parser)]
#[command(name = "bizra-planted-operator", version)]
struct Arguments {
    /// Inject only this bug. May be repeated. By default, inject all.
    #[arg(long = "bug")]
    bugs: Vec<String>,
    /// Number of plans to run concurrently.
    #[arg(long, default_value_t = 6)]
    jobs: usize,
}

#[tokio::main]
async fn main() -> ExitCode {
    let arguments = Arguments::parse();
    if bizra_campaign::hunt(&arguments.bugs, arguments.jobs.max(1)).await {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}
