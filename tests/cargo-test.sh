#!/usr/bin/env bash
# cargo-test.sh [--as-root] ARGUMENT...: runs `cargo test` for the workspace, or for the packages that --package names.
# It fails if the arguments select no test. With TEST_LIST=1, it only prints the selected tests.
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
[[ " $* " == *" --package "* ]] || set -- --workspace "$@"
variable=CARGO_TARGET_$(rustc --print host-tuple | tr a-z- A-Z_)_RUNNER
selected=$(env "$variable=$root/tests/list.sh" cargo test --locked "$@")
[[ -n $selected ]] || { echo "cargo-test.sh: no test is selected by: $*; check the filters, and --include-ignored" >&2; exit 1; }
[[ -z ${TEST_LIST:-} ]] || { echo "$selected"; exit; }
exec env "$variable=$runner" cargo test --locked --no-fail-fast "$@"
