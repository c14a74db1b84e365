#!/usr/bin/env bash
# build.sh: builds ory/hydra, an identity provider, into the cache and prints its path. Nothing is said when it is there.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
cd "$here"

. "$here/../../../scripts/go-settings.sh"
. "$here/../../../scripts/cached.sh"
# Its database is in the process, and that is written in C.
export CGO_ENABLED=1
build() {
    echo "building an identity provider (some minutes)" >&2
    go build -buildvcs=false -tags sqlite,json1 -ldflags '-s -w' -o "$1" github.com/ory/hydra/v2 2> >(grep -v '^go: downloading ' >&2)
}
{ go env GOVERSION GOARCH; cat build.sh go.mod go.sum; } | cached hydra build
