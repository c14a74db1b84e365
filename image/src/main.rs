//! Multi-call binary for the operator, the node and the projections, which share most of their libraries. The name
//! under which the binary is invoked selects the program.

use std::path::Path;
use std::process::ExitCode;

use clap::Parser as _;

const _: () = assert!(!bizra_operator::planted::PLANTABLE, "only the crash campaign may enable `planted`");

/// The allocator that all three standalone binaries use.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    bizra_monitoring::record_commit!();
    let called = std::env::args_os().next().unwrap_or_default();
    match Path::new(&called).file_name().and_then(|name| name.to_str()) {
        Some("bizra-operator") => bizra_operator::command::CommandLine::parse().run(),
        Some("bizra-projection") => bizra_projection::command::CommandLine::parse().run(),
        _ => bizra_node_cli::main(),
    }
}
