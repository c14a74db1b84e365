#!/usr/bin/env bash
# run.sh: every test of the project, and one line with the sum. Logs are in target/log/.
#
# After the builds three things go on at once: the end-to-end tests, which mostly wait for a cluster, all others, which take the
# processors that those leave, and the simulation, which takes the rest. What is interrupted ends with everything that it started, and the cluster with it.
set -uo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
cd "$root"
started=$SECONDS
results=$root/target/log/results
bin=${CARGO_TARGET_DIR:-$root/target}/release

stop() {
    trap '' INT TERM HUP
    # shellcheck disable=SC2046 # one word each
    kill -TERM $(jobs -p) 2>/dev/null
    wait
    exit 130
}
trap stop INT TERM HUP

# run NAME COMMAND...: a step whose end `sum` will find. In the background, because a shell that waits for a command in the
# foreground hears no signal. `starter` may name a program that starts it.
run() {
    local status
    "${starter:-env}" scripts/step.sh "$@" &
    wait "$!"
    status=$?
    echo "$status" >"$results/$1"
    return "$status"
}

# both FUNCTION FUNCTION: two groups of steps at once.
both() {
    local lane lanes=()
    for lane in "$@"; do
        (trap stop INT TERM HUP && "$lane") &
        lanes+=($!)
    done
    wait "${lanes[@]}"
}

# left_out LOG...: how many tests are for other commands, and which those are.
left_out() {
    awk '/^test .* \.\.\. (ok|FAILED)$/ { ran[$2] }
        /^test .* \.\.\. ignored, / && match($0, /make [a-z0-9-]+/) { ignored[$2] = substr($0, RSTART, RLENGTH) }
        END {
            for (test in ignored) if (!(test in ran)) { count++; if (!seen[ignored[test]]++) commands = commands ", " ignored[test] }
            if (count) printf "left out: %d tests, which take longer (%s)\n", count, substr(commands, 3)
        }' "$@"
}

# sum: adds up the tests that the steps reported; a step without such lines is one test.
sum() {
    local result name status ok bad log passed=0 failed=0
    for result in "$results"/*; do
        name=${result##*/} status=$(<"$result") log=$root/target/log/${result##*/}.log
        ok=$(sed -nE 's/^test result: .* ([0-9]+) passed; .*/\1/p; s/^ok +[^ ]+\t.*/1/p' "$log" | awk '{s += $1} END {print s + 0}')
        bad=$(sed -nE 's/^test result: .* ([0-9]+) failed; .*/\1/p; s/^FAIL\t.*/1/p' "$log" | awk '{s += $1} END {print s + 0}')
        # Builds count when they fail.
        [[ $((ok + bad)) -gt 0 || $status -ne 0 || $name == build* ]] || ok=1
        [[ $status -eq 0 || $bad -gt 0 ]] || bad=1
        passed=$((passed + ok)) failed=$((failed + bad))
    done
    sed -nE 's/^(found .*)/planted: \1/p' target/log/planted.log
    sed -nE 's/^totals +/simulation: /p' target/log/simulation.log
    left_out target/log/*.log
    echo "total: $((SECONDS - started)) s; logs in $root/target/log"
    echo "$passed passed, $failed failed"
    [[ $failed -eq 0 && $passed -gt 0 ]]
}

# Every build names the whole workspace: a package alone would choose other features of what all share, and compile it again.
build_rust() {
    run build cargo build --release --locked --workspace --bins
    run build-tests cargo test --release --locked --workspace --no-run
    run build-planted cargo build --release --locked --workspace --features bizra-simulator/planted --bin bizra-planted
    run lint scripts/lint.sh
}
# Takes what the other leaves, which has the longer way.
build_cluster() {
    run build-cluster nice -n 5 tools/cluster/build.sh
    run build-edge nice -n 5 tests/edge/build.sh
}

end_to_end() { run e2e tests/e2e/test.sh; }
all_others() {
    renice --priority 10 --pid "$BASHPID" >/dev/null
    # A program of tests that hangs fails by its name, and the others run.
    export "CARGO_TARGET_$(rustc --print host-tuple | tr a-z- A-Z_)_RUNNER=timeout --foreground --verbose --kill-after 10 1200"
    run unit cargo test --release --locked --workspace --exclude bizra-e2e --no-fail-fast --lib --bins --test '[!a]*'
    # Not every machine can get MongoDB's server.
    [[ -z $BIZRA_MONGODB ]] || run stores cargo test --release --locked --workspace --test stores -- --include-ignored
    # `api_server`, whose tests mostly wait for one, and its neighbours in the alphabet.
    RUST_TEST_THREADS=6 run api-server cargo test --release --locked --workspace --exclude bizra-e2e --no-fail-fast --test 'a*'
    # Not every machine can get the oldest Kubernetes.
    [[ -z $BIZRA_OLDEST ]] || BIZRA_KUBERNETES=$BIZRA_OLDEST BIZRA_HELM=$BIZRA_OLDEST/helm run api-server-oldest \
        cargo test --release --locked --workspace --exclude bizra-e2e --no-fail-fast --test api_server
    run faults-node "$bin/bizra-faults" run --node "$bin/bizra-node" --kills 16 --cuts 5 --flips 24
    # All of them: a change of the engine can blunt an attack, and only the bug that is then missed tells.
    run planted "$bin/bizra-planted" --seeds 400
    run cluster-unit tests/go-unit.sh tools/cluster ./cmd/cluster ./csi/... ./internal/...
    run peer-unit tests/go-unit.sh bench/cometbft ./internal/...
}
# The simulator needs processors and nothing else: it takes what all others leave.
simulation() {
    starter=tests/idle.sh run simulation "$bin/bizra-sim" \
        --seeds "${SIM_SEEDS:-1250}" --require-views 1000000 --require-faults 100000 --require-epochs 10000
}

scripts/check.sh test || exit 1
scripts/setup.sh tools/cluster/packages.txt || exit 1
rm -rf "$results"
mkdir -p "$results"
both build_cluster build_rust
# What does not compile is no reason to wait for the rest.
[[ $(<"$results/build") -eq 0 && $(<"$results/build-tests") -eq 0 ]] || { sum; exit 1; }
BIZRA_CLUSTER_BIN=$(tools/cluster/build.sh) || exit 1
BIZRA_EDGE_BIN=$(tests/edge/build.sh) || exit 1
BIZRA_POSTGRES=$(tests/projections/build.sh) || exit 1
BIZRA_KAFKA=$(tests/projections/java.sh kafka) || exit 1
BIZRA_CASSANDRA=$(tests/projections/java.sh cassandra) || exit 1
BIZRA_PROMETHEUS=$(tests/monitoring/prometheus.sh) || exit 1
BIZRA_MONGODB=$(tests/projections/mongodb.sh)
BIZRA_OLDEST=$(tools/cluster/oldest.sh)
export BIZRA_CASSANDRA BIZRA_CLUSTER_BIN BIZRA_EDGE_BIN BIZRA_KAFKA BIZRA_MONGODB BIZRA_POSTGRES BIZRA_PROMETHEUS BIZRA_NODE_BINARY=$bin/bizra-node
both end_to_end all_others simulation
sum
