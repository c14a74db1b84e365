#!/usr/bin/env bash
# full.sh BIN_DIR [OPTION...]: runs `bizra-faults full` with the programs in BIN_DIR. It runs as root, because it mounts
# file systems. The report is target/soak/full.json.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
bin=$1
shift
mkdir -p target/soak
trap 'scripts/as-root.sh chown -R "$(id -u):$(id -g)" target/soak' EXIT
scripts/as-root.sh "$bin/bizra-faults" full --node "$bin/bizra-node" "$@"
