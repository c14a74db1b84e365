#!/usr/bin/env bash
# go.sh NAME: builds the server that the module in the folder NAME names as its tool into the cache, and prints the folder of the program. Nothing
# is said when it is there. Debian's Alertmanager needs files that only its installation puts in place, and its Prometheus knows no Kubernetes.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
name=$1
cd "$here/$name"

. "$here/../../scripts/go-settings.sh"
. "$here/../../scripts/cached.sh"
build() {
    echo "building $name (some minutes)" >&2
    mkdir "$1"
    go build -buildvcs=false -ldflags '-s -w' -o "$1/" tool 2> >(grep -v '^go: downloading ' >&2)
}
{ go env GOVERSION GOARCH; cat "$here/go.sh" go.mod go.sum; } | cached "$name" build
