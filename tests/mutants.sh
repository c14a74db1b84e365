#!/usr/bin/env bash
# Usage: mutants.sh [FILTER]
#
# Mutates the consensus core and the signing record in one place at a time, and runs the crate's fast tests on each
# mutant. Fails if a surviving mutant is not listed in tests/mutants-survivors.txt, or if a listed one no longer
# survives. docs/development/testing.md explains the listed survivors, and .cargo/mutants.toml selects the files.
#
# FILTER is a regular expression that selects mutants by name, for example
# "state.rs:279:9: replace State::in_window -> bool with true".
set -uo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
cd "$root" || exit
cache=${BIZRA_CACHE:-$HOME/.cache/bizra}
tool=$cache/tools/bin/cargo-mutants
out=target/mutants
filter=${1:-}
accepted=tests/mutants-survivors.txt

[[ -r $accepted ]] || { echo "cannot read $accepted" >&2; exit 1; }

if [[ $("$tool" mutants --version 2>/dev/null) != "cargo-mutants 27.1.0" ]]; then
    scripts/step.sh install-cargo-mutants env CARGO_TARGET_DIR="$cache/target-tools" CARGO_PROFILE_RELEASE_OPT_LEVEL=0 \
        CARGO_PROFILE_RELEASE_LTO=off cargo install cargo-mutants --version 27.1.0 --locked --force --root "$cache/tools" || exit 1
    rm -rf "$cache/target-tools"
fi

# run_mutants NAME PACKAGE ARGUMENTS...: tests the mutants of one package. The exit codes for survivors (2) and timeouts
# (3) are results; any other failure aborts the run.
run_mutants() {
    local name=$1 package=$2
    shift 2
    # cargo-mutants builds a temporary copy of the tree. The memory limit stops a mutant that allocates without bound.
    # The tests take seconds, so the timeout of one minute only stops a mutant that loops.
    scripts/step.sh "mutants-$name" env -u CARGO_TARGET_DIR bash -c '
        ulimit -v 8388608
        "$@"
        status=$?
        [[ $status -eq 0 || $status -eq 2 || $status -eq 3 ]]' _ \
        "$tool" mutants --jobs 1 --no-shuffle --timeout 60 --colors never --output "$out/$name" ${filter:+--re "$filter"} \
        --cargo-arg="--config=profile.dev.package.$package.opt-level=0" --package "$package" "$@" || exit 1
}

rm -rf "$out"
mkdir -p "$out"
run_mutants signing-record bizra-driver -- --locked --lib -- signing_record golden
run_mutants record-file bizra-node-core --cargo-arg=--lib -- --locked -- consensus::record_file
run_mutants simplex bizra-simplex -- --locked --lib --tests

# named: converts "file:line:column: mutation" to the format of the survivors file, which does not depend on line
# numbers: the file, the mutation, and the line of code with the mutated operator in double brackets.
named() {
    local file line column what text operator
    while IFS=: read -r file line column what; do
        text=$(sed -n "${line}p" "$file")
        operator=
        [[ $what =~ ^' replace '([^[:alnum:]_ ]+)' with ' ]] && operator=${BASH_REMATCH[1]}
        [[ $what =~ ^' delete '([^[:alnum:]_ ]+)' in ' ]] && operator=${BASH_REMATCH[1]}
        if [[ -n $operator && ${text:column-1:${#operator}} == "$operator" ]]; then
            text="${text:0:column-1}[[$operator]]${text:column-1+${#operator}}"
        fi
        echo "${file#node/}:$what | $(sed -E 's/^ +//' <<<"$text")"
    done
}

list() {
    cat "$out"/*/mutants.out/"$1".txt 2>/dev/null
}
list missed | named | sort >"$out/survivors"
grep -vE '^(#|[[:space:]]*$)' "$accepted" | sort >"$out/explained"
new=$(comm -23 "$out/survivors" "$out/explained")
gone=
[[ -n $filter ]] || gone=$(comm -13 "$out/survivors" "$out/explained")
if [[ -n $new ]]; then
    printf 'mutants that survived and are not listed in %s:\n%s\n' "$accepted" "$new"
fi
if [[ -n $gone ]]; then
    printf 'mutants listed in %s that are now caught or no longer exist:\n%s\n' "$accepted" "$gone"
fi
echo "mutants: $(list caught | wc -l) caught, $(list timeout | wc -l) hung, $(list unviable | wc -l) do not compile," \
    "$(list missed | wc -l) survived; logs are in $out"
[[ -z $new && -z $gone ]]
