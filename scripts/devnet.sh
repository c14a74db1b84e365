#!/usr/bin/env bash
# devnet.sh: four validators on this machine, without Kubernetes, that finalise payments. The shortest way to something that runs: only
# the node is built.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(cd "$here/.." && pwd)
cd "$root"
scripts/check.sh devnet
scripts/setup.sh
# With the features that the whole workspace asks for, so that a later build goes on from here.
scripts/step.sh build-node cargo build --release --locked --workspace --bin bizra-node
echo "bizra-node devnet --rate ${RATE:-500}"
exec "${CARGO_TARGET_DIR:-$root/target}/release/bizra-node" devnet --dir "${DIR:-devnet}" --rate "${RATE:-500}" "$@"
