#!/usr/bin/env bash
# build.sh: builds CometBFT, its own load tools and ours into a cache and prints the folder that holds them. Nothing is said when
# everything is there.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
cd "$here"

. "$here/../../scripts/go-settings.sh"
. "$here/../../scripts/cached.sh"

build() {
    echo "building the peer of the bench (the very first time this takes some minutes)" >&2
    local started=$SECONDS comet=github.com/cometbft/cometbft
    mkdir "$1"
    go build -buildvcs=false -o "$1/" "$comet/cmd/cometbft" "$comet/test/loadtime/cmd/load" \
        "$comet/test/loadtime/cmd/report" ./cmd/signed-node ./cmd/peer-network ./cmd/peer-load
    echo "built the peer of the bench in $((SECONDS - started)) s" >&2
}

# Everything the programs are made from: versions and our own sources.
{
    go env GOVERSION GOARCH
    cat go.mod go.sum
    find cmd internal -type f ! -name '*_test.go' -print0 | LC_ALL=C sort -z | xargs -0 sha256sum
} | cached peer build
