#!/usr/bin/env bash
# build-portable.sh DIRECTORY: builds an optimized bizra-node and kubectl-bizra that also run on other machines, and
# copies them to DIRECTORY. Unlike `make build`, this compiles RocksDB into the node.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
destination=$(realpath -m "${1:?usage: build-portable.sh DIRECTORY}")
cd "$root"
scripts/packages.sh <(printf '%s\n' 'clang clang' 'g++ g++' 'make make')
PATH=$(rustc --print sysroot)/bin:$PATH
CARGO_TARGET_DIR=$(realpath -m "${CARGO_TARGET_DIR:-target}/portable")
CARGO_BUILD_BUILD_DIR=$(realpath -m "${BIZRA_CACHE:-$HOME/.cache/bizra}/build-portable")
export CARGO_TARGET_DIR CARGO_BUILD_BUILD_DIR RUSTC_WORKSPACE_WRAPPER=$root/scripts/rustc.sh
# Outside the checkout, Cargo does not read .cargo/native.toml, which links libraries from this machine's cache.
cd /
build() {
    cargo build --release --locked --manifest-path "$root/Cargo.toml" --config "$root/.cargo/cpu.toml" --package "$1" --bin "$2"
    install -D --strip --target-directory "$destination" "$CARGO_TARGET_DIR/release/$2"
}
build bizra-node bizra-node
build bizra-operator kubectl-bizra
