#!/usr/bin/env bash
# run.sh [fast|all]: runs the steps of `make test` or `make test-all` one at a time, and prints a summary. tests/suites.sh lists them.
#
# `all` resumes: it does not repeat a step that has passed with the same source files. An interruption stops everything that was started.
# STEPS is a regular expression that selects steps by their whole name.
set -uo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
cd "$root" || exit
suite=${1:-fast}
started=$SECONDS
results=target/log/$suite
selection="^(${STEPS:-.*})$"
omitted=()
. tests/suites.sh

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

# run NAME COMMAND...: runs a step and records its exit status and duration. The step runs in the background, because a shell that waits
# for a foreground command handles no signals.
run() {
    local status begun=$SECONDS
    scripts/step.sh "$suite/$1" "${@:2}" &
    wait "$!"
    status=$?
    echo "$status $((SECONDS - begun))" >"$results/$1.result"
    return "$status"
}

# step NAME COMMAND...: runs a step of the suite, unless it has passed before or is not selected.
step() {
    position=$((position + 1))
    if [[ -f $results/$1.result && $(<"$results/$1.result") == 0\ * ]]; then
        echo "[$position of $steps] $suite/$1: passed in an earlier run"
    elif [[ $1 =~ $selection ]]; then
        STEP_POSITION="$position of $steps" run "$@"
    elif [[ ! -f $results/$1.result ]]; then
        omitted+=("$1")
    fi
}

summarize() {
    local result status seconds total=0 strict=${CI:-} complete=
    [[ $suite == fast ]] || strict=yes
    if [[ ${#omitted[@]} -gt 0 ]]; then
        echo "the suite is incomplete, because STEPS omits: ${omitted[*]}"
    elif [[ $suite == all ]]; then
        complete=yes
    fi
    : >"$results/summary"
    for result in "$results"/*.result; do
        read -r status seconds <"$result"
        [[ $result == */build-* ]] || total=$((total + seconds))
        echo "$(basename "$result" .result) $status ${result%.result}.log" >>"$results/summary"
    done
    echo "this run took $((SECONDS - started)) s, and all test steps $total s; the logs are in $root/$results"
    awk -v complete="$complete" -v strict="$strict" -f tests/summary.awk "$results/summary"
}

# Prints a hash of the source files. Outside a Git checkout it is never the same twice.
sources() {
    { git ls-files -z --cached --others --exclude-standard || date +%s%N; } 2>/dev/null | xargs -0 sha256sum 2>&1 | sha256sum
}

mapfile -t names < <(step() { echo "$1"; } && "suite_$suite")
steps=${#names[@]}
printf '%s\n' "${names[@]}" | grep -E -- "$selection" >/dev/null ||
    { echo "run.sh: STEPS='${STEPS:-}' matches no step; the steps are: ${names[*]}" >&2; exit 1; }

scripts/check.sh "$([[ $suite == all ]] && echo test-all || echo test)" || exit 1
. scripts/sudo-session.sh
run_sources=$([[ $suite == fast ]] || sources)
[[ $suite == all && -f $results/sources && $(<"$results/sources") == "$run_sources" ]] || rm -rf "$results"
mkdir -p "$results"
echo "$run_sources" >"$results/sources"

# Downloads mostly wait for the network, so they overlap with the compiler. A failure there must not wait for the compiler either.
run build-packages scripts/setup.sh tools/cluster/packages.txt tests/packages.txt || { summarize; exit 1; }
for build in build_tools build_rust; do
    (trap stop INT TERM HUP && "$build") &
done
for _ in 1 2; do
    wait -n || { stop_jobs; summarize; exit 1; }
done

position=0
"suite_$suite"
summarize
