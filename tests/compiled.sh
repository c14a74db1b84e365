#!/usr/bin/env bash
# compiled.sh: runs the node's tests with RocksDB and the allocator compiled from source, as the Dockerfile does.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
target=${CARGO_TARGET_DIR:-$root/target}/compiled
# Build a copy of the sources, which has no .cargo/native.toml. Its path and modification times are stable, so that a
# second run compiles nothing.
rm -rf "$target/source"
mkdir -p "$target/source"
(cd "$root" && git ls-files -z --cached --others --exclude-standard | xargs -0 cp --preserve=timestamps --parents --target-directory "$target/source")
cd "$target/source"
cargo test --release --locked --package bizra-node --package bizra-node-core --target-dir "$target"
