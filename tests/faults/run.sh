#!/usr/bin/env bash
# run.sh NODE [OPTION...]: runs `bizra-faults run` against this binary. It runs as root, because it mounts file systems.
# The report is target/faults/faults.json.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
. scripts/on-exit.sh
mkdir -p target/faults
on_exit "scripts/as-root.sh chown -R $(id -u):$(id -g) target/faults"
scripts/as-root.sh "${CARGO_TARGET_DIR:-$PWD/target}/debug/bizra-faults" run --node "$@"
