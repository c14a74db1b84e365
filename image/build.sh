#!/usr/bin/env bash
# build.sh FOLDER [amd64|arm64]: compiles the programs of the image and puts them there, for this machine's architecture or the other one.
# PROFILE is one of Cargo's (dist). Runs as root on Debian, and installs the compiler that it needs.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
fail() { echo "build.sh: $*" >&2; exit 1; }
own=$(dpkg --print-architecture)
[[ $# -ge 1 ]] || fail "usage: build.sh FOLDER [amd64|arm64]"
folder=$1 wanted=${2:-$own} profile=${PROFILE:-dist}
case $wanted in
    amd64) machine=x86_64 ;;
    arm64)
        machine=aarch64
        # Hosts with pages of 64 KiB: the allocator takes any that are smaller than those it was compiled for.
        export JEMALLOC_SYS_WITH_LG_PAGE=16
        ;;
    *) fail "there is no image for $wanted, only for amd64 and arm64" ;;
esac
target=$machine-unknown-linux-gnu

if [[ $wanted != "$own" ]]; then
    compiler=$machine-linux-gnu
    apt-get install --yes --no-install-recommends "g++-${compiler/_/-}" >/dev/null
    rustup target add "$target"
    upper=${target^^}
    export "CARGO_TARGET_${upper//-/_}_LINKER=$compiler-gcc"
    # Some libraries have build systems that know of one compiler only.
    export CC=$compiler-gcc CXX=$compiler-g++ HOST_CC=gcc HOST_CXX=g++
    # Headers of the other architecture, for the bindings to C libraries.
    export BINDGEN_EXTRA_CLANG_ARGS="-isystem /usr/$compiler/include"
fi
cargo build --profile "$profile" --locked --package bizra-image --features all-stores --target "$target"

made=${CARGO_TARGET_DIR:-target}/$target/${profile/#dev/debug}/bizra-image
[[ $wanted == "$own" ]] || export STRIP=$machine-linux-gnu-strip
image/lay-out.sh "$made" "$folder"
