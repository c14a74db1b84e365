#!/usr/bin/env bash
# build.sh: builds CometBFT, its load tools and ours into the cache, and prints their directory. It prints nothing else
# once they are cached.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
cd "$here"

. "$here/../../scripts/go-settings.sh"
. "$here/../../scripts/cached.sh"

build() {
    echo "building CometBFT for the benchmark (the first build takes several minutes)" >&2
    local started=$SECONDS comet=github.com/cometbft/cometbft
    mkdir "$1"
    go build -buildvcs=false -o "$1/" "$comet/cmd/cometbft" "$comet/test/loadtime/cmd/load" \
        "$comet/test/loadtime/cmd/report" ./cmd/signed-node ./cmd/peer-network ./cmd/peer-load
    echo "built CometBFT for the benchmark in $((SECONDS - started)) s" >&2
}

# The cache key covers the dependency versions and our own sources.
{
    go env GOVERSION GOARCH
    cat go.mod go.sum
    find cmd internal -type f ! -name '*_test.go' -print0 | LC_ALL=C sort -z | xargs -0 sha256sum
} | cached peer build
