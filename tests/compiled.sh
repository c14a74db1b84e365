#!/usr/bin/env bash
# compiled.sh: runs the node's tests with RocksDB and the allocator compiled from source, as the Dockerfile does.
# compiled.sh image [OPTION...]: builds the image's binary and runs the fault tests on it with these options.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
target=${CARGO_TARGET_DIR:-$root/target}/compiled
# Build a copy of the sources, which has no .cargo/native.toml. Its path and modification times are stable, so that a
# second run compiles nothing.
rm -rf "$target/source"
mkdir -p "$target/source"
(cd "$root" && git ls-files -z --cached --others --exclude-standard | xargs -0 cp --preserve=timestamps --parents --target-directory "$target/source")
cd "$target/source"
if [[ ${1:-} == image ]]; then
    CARGO_TARGET_DIR=$target image/build.sh "$target/programs"
    "$root/tests/faults/run.sh" "$target/programs/bizra-node" "${@:2}"
else
    cargo test --release --locked --package bizra-node --target-dir "$target"
fi
