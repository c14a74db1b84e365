#!/usr/bin/env bash
# lint-features.sh: fails if tests or `all-stores` change the features of a dependency that the binaries use too.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
features() {
    cargo tree --locked --workspace --prefix none --format '{p} {f}' "$@" | sed '/^bizra-/d; s/ (\*)$//' | sort -u
}
binaries=$(features --edges no-dev)
everything=$(features --features bizra-projections/all-stores)
changed=$(comm -13 <(echo "$binaries") <(echo "$everything") |
    awk 'NR == FNR { shared[$1, $2]; next } ($1, $2) in shared' <(echo "$binaries") -)
if [[ -n $changed ]]; then
    printf 'These crates are compiled twice; enable these features in tools/features/Cargo.toml:\n%s\n' "$changed" >&2
    exit 1
fi
