//! The `bizra-operator` binary.

use std::process::ExitCode;

use bizra_operator::command::CommandLine;
use clap::Parser as _;

const _: () = assert!(!bizra_operator::planted::PLANTABLE, "the feature `planted` is for the crash campaign alone");

/// As in the image, so that what is measured is what ships.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    CommandLine::parse().run()
}
