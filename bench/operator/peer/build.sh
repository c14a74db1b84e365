#!/usr/bin/env bash
# build.sh: builds the benchmark's Go operator into the cache and prints its path. It prints nothing else once cached.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
cd "$here"

. "$here/../../../scripts/go-settings.sh"
. "$here/../../../scripts/cached.sh"
build() {
    echo "building the Go operator for the benchmark" >&2
    go build -buildvcs=false -o "$1" .
}
{ go env GOVERSION GOARCH; cat go.mod go.sum main.go; } | cached bench-operator-peer build
