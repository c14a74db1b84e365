#!/usr/bin/env bash
# lint-features.sh: fails if tests, `all-stores` or `cargo test -p` would compile a dependency with other features than
# the workspace's binaries do. .config/hakari.toml has the remedy.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
features() {
    cargo tree --locked --prefix none --format '{p} {f}' "$@" | sed '/^bizra-/d; s/ (\*)$//' | sort -u
}
binaries=$(features --workspace --edges no-dev)
status=0
compare() {
    local changed
    changed=$(features "$@" | comm -13 <(echo "$binaries") - |
        awk 'NR == FNR { shared[$1, $2]; next } ($1, $2) in shared' <(echo "$binaries") -)
    [[ -n $changed ]] || return 0
    printf 'cargo test %s compiles these crates again; see .config/hakari.toml:\n%s\n' "$*" "$changed" >&2
    status=1
}
compare --workspace --features bizra-projections/all-stores
for package in $(cargo tree --locked --depth 0 --edges normal | cut -d ' ' -f 1); do
    compare --package "$package"
done
exit "$status"
