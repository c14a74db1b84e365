#!/usr/bin/env bash
# lint-features.sh: fails if tests, `all-stores` or `cargo test -p` would compile a dependency with other features than
# the workspace's binaries do. .config/hakari.toml has the remedy.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
all_features() {
    cargo tree --locked --prefix none --format '{p} {f}' "$@" | sed 's/ (\*)$//' | sort -u
}
features() { all_features "$@" | sed '/^bizra-/d'; }
own_features() { all_features "$@" | sed -n '/^bizra-/p'; }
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

# `make test` builds the workspace and then selects the node's package, so our own crates must not differ either.
rebuilt=$(comm -13 <(own_features --workspace) <(own_features --package bizra-node))
if [[ -n $rebuilt ]]; then
    echo "cargo test --package bizra-node compiles these crates again; enable their default features in its dev-dependencies:" >&2
    echo "$rebuilt" >&2
    status=1
fi
exit "$status"
