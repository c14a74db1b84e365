#!/usr/bin/env bash
# cargo-test.sh [--as-root] ARGUMENT...: runs `cargo test` for the workspace, without the benchmarks. Selecting a single
# package instead would change the features of shared dependencies and recompile them, so select tests with --lib,
# --test NAME and filters.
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
export "CARGO_TARGET_$(rustc --print host-tuple | tr a-z- A-Z_)_RUNNER=$runner"
exec cargo test --release --locked --workspace --exclude 'bizra-bench*' --no-fail-fast "$@"
