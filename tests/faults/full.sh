#!/usr/bin/env bash
# full.sh BIN_DIR [OPTION...]: runs `bizra-faults full` with the programs in BIN_DIR. It runs as root, because it mounts
# file systems. The report is target/soak/full.json.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
. scripts/on-exit.sh
bin=$1
shift
mkdir -p target/soak
on_exit "scripts/as-root.sh chown -R $(id -u):$(id -g) target/soak"
scripts/as-root.sh "$bin/bizra-faults" full --node "$bin/bizra-node" "$@"
