#!/usr/bin/env bash
# build.sh: builds Argo CD's controller and repository server into the cache, copies its CRDs there, and prints the
# directory. It prints nothing else once they are cached.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
cd "$here"

. "$here/../../scripts/go-settings.sh"
. "$here/../../scripts/cached.sh"
build() {
    echo "building Argo CD (about ten minutes)" >&2
    mkdir "$1"
    go build -buildvcs=false -ldflags '-s -w' -o "$1/argocd" github.com/argoproj/argo-cd/v3/cmd 2> >(grep -v '^go: downloading ' >&2)
    local module
    module=$(go list -m -f '{{.Dir}}' github.com/argoproj/argo-cd/v3)
    mkdir "$1/crds"
    install -m 644 -t "$1/crds" "$module"/manifests/crds/*-crd.yaml
    # Argo CD needs this script in addition to git.
    install -m 755 -t "$1" "$module/hack/git-verify-wrapper.sh"
}
{ go env GOVERSION GOARCH; cat build.sh go.mod go.sum; } | cached argocd build
