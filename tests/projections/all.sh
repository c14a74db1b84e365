#!/usr/bin/env bash
# all.sh: runs every projection test, with all five databases and the browser. BIZRA_KILLS is the number of kills in
# each test.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# These tests can take most of an hour.
export TEST_HANG_SECONDS=${TEST_HANG_SECONDS:-10800}
# A list omits the tests of the optional stores, whose clients take minutes to compile.
[[ -z ${TEST_LIST:-} ]] || exec tests/cargo-test.sh --test projections -- --include-ignored
features=(--features bizra-projections/all-stores)
cargo build --locked --workspace --features bizra-projection/all-stores --bin bizra-node --bin bizra-projection
tests/with.sh nodejs -- tests/npm.sh build
tests/with.sh edge postgres pgbouncer kafka cassandra mongodb prometheus schemathesis browser nodejs python -- \
    tests/cargo-test.sh "${features[@]}" --test projections -- --include-ignored --test-threads 1
tests/cargo-test.sh --package bizra-projection --features all-stores --lib -- --include-ignored
