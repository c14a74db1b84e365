#!/usr/bin/env bash
# programs.sh NAME...: builds programs in target/debug. It selects the whole workspace, so that they share their
# dependencies with the tests.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
cargo build --locked --workspace "${@/#/--bin=}"
# Scripts written for version 0.1.0 look for the devnet's and the demo's programs in target/release. An optimized build
# replaces these links.
release=${CARGO_TARGET_DIR:-target}/release
mkdir -p "$release"
for program in "$@"; do
    [[ -e $release/$program ]] || ln -sf "../debug/$program" "$release/$program"
done
