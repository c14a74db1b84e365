#!/usr/bin/env bash
# check-shards.sh: fails if a Rust test belongs to no shard of `make test-all`, or if a shard's step selects no test. It
# calls the steps' own commands, with TEST_LIST=1.
set -euo pipefail
shopt -s inherit_errexit
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. tests/suites.sh
export TEST_LIST=1 CLUSTER=embedded
step() { :; }
rust_step() { "${@:2}"; }
covered=$(for shard in $(tests/run.sh shards); do "shard_$shard"; done | sort -u)
# --tests omits the programs that have `test = false`.
existing=$(for targets in --tests '--test=*'; do
    tests/cargo-test.sh "$targets" -- --include-ignored --skip "$open_ended"
done | sort -u)
missing=$(comm -23 <(echo "$existing") <(echo "$covered"))
[[ -z $missing ]] || { printf 'These tests belong to no shard; add them to one in tests/suites.sh:\n%s\n' "$missing" >&2; exit 1; }
echo "found a shard for each of $(wc -l <<<"$existing") tests"
