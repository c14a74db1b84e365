#!/usr/bin/env bash
# step.sh NAME COMMAND...: runs a command and keeps its output in target/log/NAME.log. It prints progress while the
# command runs, and one line when it is done (unless that took less than a second). On failure, it prints the failed
# tests and the end of the log.
#
# STEP_POSITION, such as "3 of 12", is printed before the name. STEP_PROGRESS_SECONDS is the interval between progress
# lines.
set -uo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
label=${STEP_POSITION:+[$STEP_POSITION] }$1
log=$root/target/log/$1.log
shift
unset STEP_POSITION
mkdir -p "$(dirname "$log")"
started=$SECONDS
# A terminal shows one line that is overwritten; a log gets a new line each time.
if [[ -t 1 ]]; then
    interval=${STEP_PROGRESS_SECONDS:-2} clear=$'\r\e[K' end=
else
    interval=${STEP_PROGRESS_SECONDS:-30} clear='' end=$'\n'
fi

# Prints the number of finished tests or compiled crates or, for other commands, the last line of the log.
position() {
    tr '\r' '\n' <"$log" | awk '
        /^running [0-9]+ tests?$/ { tests += $2; line = "" }
        /^test [^ ]+ .*\.\.\. (ok|FAILED|ignored)|^(ok|FAILED)$/ { finished++ }
        /Building \[/ && match($0, /[0-9]+\/[0-9]+/) { crates = substr($0, RSTART, RLENGTH); sub("/", " of ", crates) }
        /^ *Finished / { crates = "" }
        NF { line = $0 }
        END { print (crates ? crates " crates" : tests ? finished + 0 " of " tests " tests" : substr(line, 1, 80)) }'
}

# Job control gives each background command a process group, so that everything it started can be stopped.
set -m
CARGO_TERM_PROGRESS_WHEN=always CARGO_TERM_PROGRESS_WIDTH=80 "$@" </dev/null >"$log" 2>&1 &
child=$!
while sleep "$interval"; do
    printf '%s%s: %d s, %s%s' "$clear" "$label" $((SECONDS - started)) "$(position)" "$end"
done </dev/null &
reporter=$!
set +m
stop_reporter() {
    kill -KILL -- "-$reporter"
    wait "$reporter"
    printf '%s' "$clear"
} 2>/dev/null
stop() {
    trap '' INT TERM HUP PIPE
    stop_reporter
    echo "$label: interrupted after $((SECONDS - started)) s; the end of $log:" >&2
    tail -n 5 "$log" >&2
    # Only root can signal the processes that sudo has started.
    { [[ $(id -u) -ne 0 ]] && sudo -n kill -TERM -- "-$child"; } 2>/dev/null || kill -TERM -- "-$child" 2>/dev/null
    wait "$child"
    exit 130
}
trap stop INT TERM HUP
wait "$child"
status=$?
stop_reporter
took=$((SECONDS - started))
if [[ $status -eq 0 ]]; then
    [[ $took -lt 1 ]] || echo "$label: done in $took s"
else
    echo "$label: FAILED after $took s; failures and the end of $log:" >&2
    grep -aE -A 12 "^(thread '.*' .*panicked at|---- .* stdout ----)" "$log" | tail -n 120 >&2
    # When output is not captured, a test's error is on another line than its name.
    grep -aE -B 2 '^Error: ' "$log" | cut -c 1-1000 | tail -n 40 >&2
    grep -aE '^test .* FAILED$|^error: test failed|^timeout: ' "$log" >&2
    tr '\r' '\n' <"$log" | grep -avE '^ *(Building \[|$)' | tail -n 40 >&2
    exit "$status"
fi
