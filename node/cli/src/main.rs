//! The `bizra-node` binary.

use std::process::ExitCode;

/// Batches, blocks and RocksDB's buffers are allocated on one thread and freed on another. The C library's allocator
/// keeps such memory in per-thread arenas and never returns it. jemalloc also replaces `malloc` for RocksDB.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    bizra_monitoring::record_commit!();
    bizra_node_cli::main()
}
