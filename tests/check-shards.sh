#!/usr/bin/env bash
# check-shards.sh: checks that every Rust test belongs to exactly one step of tests/suites.sh, that no step is repeated,
# and that tests/affected.txt is current. It calls the steps' own commands with TEST_LIST=1, so it also fails if a step
# selects no test.
set -euo pipefail
shopt -s inherit_errexit
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. tests/suites.sh
. tests/affected.sh
export TEST_LIST=1 CLUSTER=embedded
shards=$(tests/run.sh shards)
failed=0

# reject MESSAGE LINES: fails the check unless there are no lines.
reject() {
    [[ -n $2 ]] || return 0
    printf '%s:\n%s\n' "$1" "$2" >&2
    failed=1
}

# without LINES OTHERS: prints the lines that are not among the others.
without() { comm -23 <(sort -u <<<"$1") <(sort -u <<<"$2") | sed '/^$/d'; }

repeated() { sort <<<"$1" | uniq -d; }

# for_each_step ANY RUST: calls one function with the name and command of each ordinary step, and the other with those of
# each Rust step.
# shellcheck disable=SC2317 # the suites call these functions
for_each_step() (
    any=$1
    rust=$2
    step() { "$any" "$@"; }
    rust_step() { "$rust" "$@"; }
    suite_fast
    suite_system
    for shard in $shards; do "shard_$shard"; done
)
print_name() { echo "$1"; }
print_command() { echo "${*:2}"; }
print_tests() { "${@:2}" | sed "s/^/${variant:-default} /"; }

check_table() {
    local files path row used=() named
    files=$(git -c core.quotePath=false ls-files --cached --others --exclude-standard)
    while IFS= read -r path; do
        if [[ -e $path ]] && find_row "$path"; then used[row]=yes; fi
    done <<<"$files"
    reject "These rows of tests/affected.txt apply to no file; update or remove them" \
        "$(for row in "${!row_patterns[@]}"; do [[ -n ${used[row]:-} ]] || echo "${row_patterns[row]}"; done)"

    reject "These rows of tests/affected.txt list nothing; name their shards, or write -" \
        "$(for row in "${!row_patterns[@]}"; do [[ -n ${row_shards[row]} ]] || echo "${row_patterns[row]}"; done)"

    named=$(tr -s ' ' '\n' <<<"${row_shards[*]}" | sed '/^-$/d')
    reject "These names in tests/affected.txt are neither shards nor groups" "$(without "$named" "$shards")"
    reject "No row of tests/affected.txt lists these shards" "$(without "$shards" "$named")"
}

# Without a row of its own, a page that a test reads would count as mere documentation.
check_pages() {
    local literals pages
    literals=$(git grep --untracked -ohE "[\"'][./a-zA-Z-]+\.md[\"']" -- '*tests/*' 'sdk/*/test/*' ':!tests/scripts') ||
        [[ $? -eq 1 ]]
    pages=$(sed -E "s/[\"']//g; s#^(\.\./)*(docs/)?##" <<<"$literals")
    reject "Tests read these pages; give each a row in tests/affected.txt" \
        "$(without "$pages" "$(printf '%s\n' "${row_patterns[@]#docs/}")")"
}

check_steps() {
    local names commands
    names=$(for_each_step print_name print_name)
    commands=$(for_each_step print_command true)
    reject "Several steps have these names" "$(repeated "$names")"
    reject "Several steps run these commands" "$(repeated "$commands")"
}

check_tests() {
    local selected existing
    selected=$(for_each_step true print_tests)
    # --tests omits the programs that have `test = false`.
    existing=$(for targets in --tests '--test=*'; do
        tests/cargo-test.sh "$targets" -- --include-ignored --skip "$open_ended"
    done | sort -u)
    reject "These tests belong to no tier or shard; add them to one in tests/suites.sh" \
        "$(without "$existing" "$(cut -d ' ' -f 2- <<<"$selected")")"
    reject "Several steps run these tests in the same environment" "$(repeated "$selected" | cut -d ' ' -f 2-)"
    [[ $failed -ne 0 ]] || echo "found a step for each of $(wc -l <<<"$existing") tests"
}

check_table
check_pages
check_steps
check_tests
exit "$failed"
