#!/usr/bin/env bash
# record.sh COMMIT [DIRECTORY]: records the objects that a released operator writes on a real API server, in
# COMMIT.json.gz. record.rs describes the file. DIRECTORY has the release's `bizra-operator` and `crds`; by default, they
# are built from the commit.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$here/../../../..
released=$(realpath "${2:-$(dirname "$("$root/scripts/released.sh" "$1" bizra-operator)")}")
cd "$root"
cargo build --locked --workspace --example record-resources
recording=$(tests/with.sh control-plane -- "${CARGO_TARGET_DIR:-target}/debug/examples/record-resources" "$1" "$released")
gzip --best --no-name <<<"$recording" >"$here/$1.json.gz"
