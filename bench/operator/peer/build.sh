#!/usr/bin/env bash
# build.sh: builds the Go operator of the bench into the cache and prints its path. Nothing is said when it is there.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
cd "$here"

. "$here/../../../scripts/go-settings.sh"
. "$here/../../../scripts/cached.sh"
build() {
    echo "building the Go operator of the bench" >&2
    go build -buildvcs=false -o "$1" .
}
{ go env GOVERSION GOARCH; cat go.mod go.sum main.go; } | cached bench-operator-peer build
