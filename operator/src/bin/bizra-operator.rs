//! The `bizra-operator` binary.

use std::process::ExitCode;

use bizra_operator::command::CommandLine;
use clap::Parser as _;

const _: () = assert!(!bizra_operator::planted::PLANTABLE, "the `planted` feature is only for the crash campaign");

/// The same allocator as in the image, so that measurements match the shipped binary.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    bizra_monitoring::record_commit!();
    CommandLine::parse().run()
}
