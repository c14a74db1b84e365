//! Operator, node and projections in one file, since most of each is the same libraries: it is the program by whose name it is called.

use std::path::Path;
use std::process::ExitCode;

use clap::Parser as _;

const _: () = assert!(!bizra_operator::planted::PLANTABLE, "the feature `planted` is for the crash campaign alone");

/// As each of them has it.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    let called = std::env::args_os().next().unwrap_or_default();
    match Path::new(&called).file_name().and_then(|name| name.to_str()) {
        Some("bizra-operator") => bizra_operator::command::CommandLine::parse().run(),
        Some("bizra-projection") => bizra_projection::command::CommandLine::parse().run(),
        _ => bizra_node::cli::main(),
    }
}
