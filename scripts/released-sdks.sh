#!/usr/bin/env bash
# released-sdks.sh COMMIT PROFILE: prints a directory with the SDKs of a commit in this repository's history, ready to
# run: Python and TypeScript in sdk/, and the Rust program `bizra-payer`. It needs npm, and caches its result.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. scripts/cached.sh
commit=$1 profile=$2

build() {
    git cat-file -e "$commit^{commit}" 2>/dev/null ||
        { echo "released-sdks.sh: this clone has no commit $commit; get it with: git fetch --unshallow"; exit 1; }
    scripts/setup.sh <(echo protoc protobuf-compiler)
    mkdir -p "$1/tools" "$1/sdk/rust/examples"
    git archive "$commit" sdk node/{driver,ledger,proto,simplex,transaction} | tar --extract --directory "$1"
    (cd "$1/sdk/typescript" && npm ci --ignore-scripts --no-audit --no-fund && npm run build -- --noCheck)

    # The released crates get this checkout's profiles, dependencies and features, so that Cargo compiles only them.
    # Their version keeps them apart from the current crates in the build directory.
    sed -e '/^default-members = /,/^]/d' -e '/^members = /,/^]/c members = ["sdk/rust"]' \
        -e "s/^version = .*/version = \"0.0.0-git$commit\"/" Cargo.toml >"$1/Cargo.toml"
    cp Cargo.lock "$1"
    cp -r tools/workspace-hack "$1/tools"
    sed -i '/^\[dev-dependencies]/a bizra-workspace-hack.workspace = true' "$1/sdk/rust/Cargo.toml"
    git show "$commit:tests/edge/src/bin/bizra-payer.rs" >"$1/sdk/rust/examples/released-payer.rs"
    local target=${CARGO_TARGET_DIR:-$PWD/target}
    cargo build --manifest-path "$1/Cargo.toml" --target-dir "$target" --profile "$profile" --example released-payer
    install "$target/${profile/#dev/debug}/examples/released-payer" "$1/bizra-payer"
} >&2

{ echo "$commit $profile"; rustc --version; sed -n '/^\[profile/,$p' Cargo.toml; } | cached released-sdks build
