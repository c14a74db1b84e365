#!/usr/bin/env bash
# released.sh COMMIT [PROGRAM]: builds `bizra-node`, or another binary, from a commit in this repository's history and
# prints its path. The result is cached for all checkouts. The CRDs of that commit are next to it, in crds/.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
folder=${BIZRA_CACHE:-$HOME/.cache/bizra}/released/$1
program=${2:-bizra-node}
binary=$folder/$program
if [[ ! -x $binary || ! -d $folder/crds ]]; then
    git -C "$root" cat-file -e "$1^{commit}" 2>/dev/null ||
        { echo "released.sh: this clone has no commit $1; get it with: git fetch --unshallow" >&2; exit 1; }
    mkdir -p "$folder"
    git -C "$root" archive "$1" crds | tar --extract --directory "$folder"
fi
if [[ ! -x $binary ]]; then
    "$root/scripts/setup.sh" <(echo protoc protobuf-compiler)
    # All releases are built in one place, one at a time, so that they share their dependencies.
    source=${folder%/*}/source
    exec 9>"$source.lock"
    flock 9
    rm -rf "$source"
    mkdir "$source"
    # With the commit's modification times, Cargo would take another release's crates as current.
    git -C "$root" archive "$1" | tar --extract --touch --directory "$source"
    # Use this checkout's toolchain, development profile and prebuilt libraries.
    cp "$root/rust-toolchain.toml" "$source/"
    awk '/^\[/ { wanted = /^\[profile\.dev/ } wanted' "$root/Cargo.toml" >"$source/profile.toml"
    (cd "$source" && CARGO_INCREMENTAL=0 RUSTC_WORKSPACE_WRAPPER='' cargo build --locked --target-dir target \
        --package "$program" --bin "$program" --config profile.toml --config "$root/.cargo/native.toml") >&2
    install "$source/target/debug/$program" "$binary.new"
    mv "$binary.new" "$binary"
    rm -rf "$source"
fi
echo "$binary"
