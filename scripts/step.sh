#!/usr/bin/env bash
# step.sh NAME COMMAND...: runs a command, says one line when it is done, and keeps its output in target/log/NAME.log. On
# failure shows the tests that failed, with what they said, and the end of it. Silent for steps that took less than a second.
set -uo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
name=$1
shift
log=$root/target/log/$name.log
mkdir -p "$(dirname "$log")"
started=$SECONDS
if [[ -t 1 ]]; then
    printf '%s ...\r' "$name"
fi
# A process group of its own, so that all that the command started ends with this script.
set -m
"$@" >"$log" 2>&1 &
child=$!
set +m
stop() {
    trap '' INT TERM HUP PIPE
    echo "$name: interrupted after $((SECONDS - started)) s; the end of $log:" >&2
    tail -n 5 "$log" >&2
    kill -TERM -- "-$child" 2>/dev/null
    wait "$child"
    exit 130
}
trap stop INT TERM HUP
wait "$child"
status=$?
took=$((SECONDS - started))
if [[ $status -eq 0 ]]; then
    [[ $took -lt 1 ]] || echo "$name: done in $took s"
else
    echo "$name: FAILED after $took s; failures and the end of $log:" >&2
    grep -aE -A 12 "^(thread '.*' .*panicked at|---- .* stdout ----)" "$log" | tail -n 120 >&2
    # Tests whose output is not captured have their error and their name apart from their verdict.
    grep -aE -B 2 '^Error: ' "$log" | cut -c 1-1000 | tail -n 40 >&2
    grep -aE '^test .* FAILED$|^error: test failed|^timeout: ' "$log" >&2
    tail -n 40 "$log" >&2
    exit "$status"
fi
