#!/usr/bin/env bash
# build.sh: builds Flux's source controller into the cache, copies its CRDs there, and prints the directory. It prints
# nothing else once they are cached.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
cd "$here"

. "$here/../../scripts/go-settings.sh"
. "$here/../../scripts/cached.sh"
build() {
    local controller=github.com/fluxcd/source-controller module
    echo "building Flux's source controller (about seven minutes)" >&2
    mkdir "$1"
    go build -buildvcs=false -ldflags '-s -w' -o "$1/" "$controller" 2> >(grep -v '^go: downloading ' >&2)
    module=$(go list -m -f '{{.Dir}}' "$controller")
    mkdir "$1/crds"
    install -m 644 -t "$1/crds" "$module"/config/crd/bases/*.yaml
}
{ go env GOVERSION GOARCH; cat build.sh go.mod go.sum; } | cached flux build
