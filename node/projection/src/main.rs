//! The `bizra-projection` binary.

use std::process::ExitCode;

use bizra_projection::command::CommandLine;
use clap::Parser as _;

/// One thread allocates rows and another frees them, as do the C client libraries. With the C library's allocator, this
/// takes a third of the time.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    bizra_monitoring::record_commit!();
    CommandLine::parse().run()
}
