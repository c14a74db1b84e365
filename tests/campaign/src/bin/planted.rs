//! `bizra-planted-operator`: plants one bug after the other into the operator, and shows which plan finds it.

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
