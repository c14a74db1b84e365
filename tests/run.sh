#!/usr/bin/env bash
# run.sh [fast|system|all]: runs the steps of `make test`, `make test-system` or `make test-all` one at a time, and prints
# a summary. tests/suites.sh lists the steps. STEPS is a regular expression that selects steps by their whole name. An
# interruption stops everything that was started.
#
# `all` runs the shard that SHARD names, or every shard. It does not repeat a step that has passed, until a change affects
# its shard. Different shards can run at the same time.
#
# run.sh shards: prints the names of the shards.
# run.sh affected COMMIT: prints the shards that the changes since the commit affect, including uncommitted ones.
set -uo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
cd "$root" || exit
suite=${1:-fast}
started=$SECONDS
results=target/log/$suite
locks=${BIZRA_CACHE:-$HOME/.cache/bizra}/locks
selection="^(${STEPS:-.*})$"
# Time limits of a few seconds are enforced only on idle cores.
cores=$([[ -n ${BIZRA_IDLE_CORES:-} ]] && echo idle || echo shared)
omitted=()
reported=()
. tests/suites.sh
. tests/affected.sh
shards=$(declare -F | sed -n 's/^declare -f shard_//p')

fail() { echo "run.sh: $*" >&2; exit 1; }

case $suite in
    fast | system) ;;
    all)
        [[ -z ${SHARD:-} ]] || grep -qxF -- "$SHARD" <<<"$shards" ||
            fail "there is no shard '$SHARD'; the shards are: ${shards//$'\n'/ }"
        ;;
    shards)
        echo "$shards"
        exit
        ;;
    affected)
        [[ $# -eq 2 ]] || fail "usage: tests/run.sh affected COMMIT"
        base=$(git rev-parse --verify --quiet "$2^{commit}") || fail "'$2' is not a commit of this repository"
        changed_paths "$base" | affected_shards
        exit
        ;;
    *) fail "usage: tests/run.sh [fast|system|all|shards|affected COMMIT]" ;;
esac

suite_all() {
    local shard
    for shard in ${SHARD:-$shards}; do "shard_$shard"; done
}

stop_jobs() {
    # shellcheck disable=SC2046 # one word each
    kill -TERM $(jobs -p) 2>/dev/null
    wait
}
stop() {
    trap '' INT TERM HUP
    stop_jobs
    exit 130
}
trap stop INT TERM HUP

# run NAME COMMAND...: runs a command, and records its exit status, duration, commit and uncommitted changes. It runs in
# the background, because a shell that waits for a foreground command handles no signals.
run() {
    local status head begun=$SECONDS
    rm -f "$results/$1.result"
    head=$(git rev-parse HEAD 2>/dev/null) && changes "$head" >"$results/$1.changes" || head=unknown

    # A server that outlives the step must not inherit its locks.
    scripts/step.sh "$suite/$1" "${@:2}" 8>&- 9>&- &
    wait "$!"
    status=$?

    echo "$status $((SECONDS - begun)) $head $cores" >"$results/$1.result"
    return "$status"
}

# lock --shared|--exclusive DESCRIPTOR
lock() {
    ! flock --nonblock "$@" || return 0
    echo "[$position of $steps] waiting for a step of another shard"
    flock "$@" &
    wait "$!"
}

# Runs a step of a shard once those of other shards have released what it needs.
run_in_turn() {
    if [[ ${exclusive:-} == machine || $cores == idle ]]; then
        lock --exclusive 8
    else
        lock --shared 8
    fi
    [[ ${exclusive:-} != cluster ]] || lock --exclusive 9
    run "$@"
} 8>>"$locks/machine" 9>>"$locks/cluster${BIZRA_CLUSTER_NAME:+-$BIZRA_CLUSTER_NAME}"

# earlier_result NAME: prints the exit status and the commit of the step's last run, if that result is still valid.
earlier_result() {
    local status head earlier_cores
    [[ $suite == all && -f $results/$1.result ]] || return 0
    read -r status _ head earlier_cores <"$results/$1.result"
    [[ $earlier_cores == idle || $earlier_cores == "$cores" ]] || return 0
    ! is_unaffected "$shard" "$head" "$results/$1.changes" || echo "$status ${head:0:8}"
}

# step NAME COMMAND...: runs a step of the suite, unless it has passed before or is not selected.
step() {
    local status head runner=run
    position=$((position + 1))
    read -r status head <<<"$(earlier_result "$1")"
    [[ $suite != all ]] || runner=run_in_turn

    if [[ $status == 0 ]]; then
        echo "[$position of $steps] $suite/$1: passed at commit $head, and no later change affects it"
    elif [[ $1 =~ $selection ]]; then
        STEP_POSITION="$position of $steps" "$runner" "$@"
    else
        omitted+=("$1")
        # An earlier failure stays in the summary.
        [[ -n $status ]] || return 0
    fi
    reported+=("$1")
}
rust_step() { step "$@"; }

summarize() {
    local name status seconds total=0 lines=()
    [[ ${#omitted[@]} -eq 0 ]] || echo "the suite is incomplete, because STEPS omits: ${omitted[*]}"
    for name in "${reported[@]}"; do
        read -r status seconds _ <"$results/$name.result" || status=1 seconds=0
        total=$((total + seconds))
        lines+=("$name $status $results/$name.log")
    done
    echo "this run of commit $commit took $((SECONDS - started)) s, and all test steps $total s; the logs are in $root/$results"
    printf '%s\n' "${lines[@]}" | awk -v strict="${CI:-}" -f tests/summary.awk
}

# shellcheck disable=SC2317 # the suite calls step
names_of() (
    step() { echo "$1"; }
    "$1"
)

all_steps=suite_$suite
# `make test STEPS=e2e` also selects from the system tier.
if [[ $suite == fast && -n ${STEPS:-} ]] && grep -qE -- "$selection" <<<"$(names_of suite_system)"; then
    both_tiers() { suite_fast; suite_system; }
    suite=system results=target/log/system all_steps=both_tiers
fi
mapfile -t names < <(names_of "$all_steps")
steps=${#names[@]}
printf '%s\n' "${names[@]}" | grep -E -- "$selection" >/dev/null ||
    fail "STEPS='${STEPS:-}' matches no step; the steps are: ${names[*]}. CONTRIBUTING.md describes the other tiers."

if [[ $suite == all && ${SHARD:-} =~ ^(manual|simulation|twins|planted-copy)$ || $suite == fast && -n ${STEPS:-} ]]; then
    scripts/check.sh devnet && scripts/setup.sh || exit 1
elif [[ $suite == fast ]]; then
    scripts/check.sh test && scripts/setup.sh tests/packages.txt || exit 1
else
    scripts/check.sh "test-$suite" || exit 1
    . scripts/sudo-session.sh
    scripts/setup.sh tools/cluster/packages.txt tests/packages{,-system}.txt || exit 1
fi
commit=$(git describe --always --abbrev=8 --dirty --exclude '*' 2>/dev/null) || commit=unknown
if [[ $suite == all ]]; then
    mkdir -p "$locks" || exit 1
else
    rm -rf "$results"
fi
mkdir -p "$results"

if [[ $suite != all && -z ${STEPS:-} ]]; then
    # Downloads mostly wait for the network, so they overlap with the compiler. A failure there must not wait for the compiler either.
    for build in "tools_$suite" "build_$suite"; do
        (trap stop INT TERM HUP && "$build") &
    done
    for _ in 1 2; do
        wait -n || { stop_jobs; exit 1; }
    done
fi

position=0
"$all_steps"
summarize
