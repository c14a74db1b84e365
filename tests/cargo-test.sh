#!/usr/bin/env bash
# cargo-test.sh [--as-root] [--benchmarks] ARGUMENT...: runs `cargo test` for the workspace. Selecting a single package
# instead would change the features of shared dependencies and recompile them, so select tests with --lib, --test NAME
# and filters. The benchmark crates are included only with --benchmarks.
#
# With --as-root, the test binaries run as root; Cargo does not. A binary that hangs is stopped after TEST_HANG_SECONDS.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
cd "$root"
runner="timeout --foreground --verbose --kill-after 10 ${TEST_HANG_SECONDS:-3600}"
if [[ ${1:-} == --as-root ]]; then
    runner="$root/scripts/as-root.sh $runner"
    shift
fi
excluded=(--exclude 'bizra-bench*')
if [[ ${1:-} == --benchmarks ]]; then
    excluded=()
    shift
fi
export "CARGO_TARGET_$(rustc --print host-tuple | tr a-z- A-Z_)_RUNNER=$runner"
exec cargo test --release --locked --workspace ${excluded[@]+"${excluded[@]}"} --no-fail-fast "$@"
