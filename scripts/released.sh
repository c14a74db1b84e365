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
    mkdir -p "$folder/source"
    git -C "$root" archive "$1" | tar --extract --directory "$folder/source"
    # Links the same RocksDB as this checkout instead of compiling it.
    native=$root/.cargo/native.toml
    settings=()
    [[ ! -f $native ]] || settings=(--config "$native")
    (cd "$folder/source" && CARGO_TARGET_DIR=$folder/target CARGO_PROFILE_RELEASE_DEBUG=0 cargo build --release --locked \
        --package "$program" --bin "$program" "${settings[@]}") >&2
    mv "$folder/target/release/$program" "$binary"
    rm -rf "$folder/source" "$folder/target"
fi
echo "$binary"
