#!/usr/bin/env bash
# build.sh [control-plane]: provides every binary of the test cluster and prints their directory. It prints nothing else
# once they are cached. With `control-plane`, it provides only Kubernetes, etcd and Helm, whose download needs no Go.
#
# Kubernetes and containerd are downloaded if possible. Otherwise, or with BIZRA_CLUSTER_SOURCE=1, they are compiled
# from the Go modules in go.mod, which takes more than ten minutes on two cores and gives newer versions.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
cd "$here"
. ../../scripts/cached.sh
. ../../scripts/download.sh

servers=(kube-apiserver kube-controller-manager kube-scheduler kubelet kube-proxy)
runtime=(containerd containerd-shim-runc-v2 ctr)

download_kubernetes() {
    local program
    download_conda kubernetes "$1/conda" --no-deps || return
    for program in "${servers[@]}" kubectl helm etcd coredns ../lib/cni/{bridge,loopback,host-local}; do
        mv "$1/conda/bin/$program" "$1/" || return
    done
    rm -rf "$1/conda"
}

compile_kubernetes() {
    local version=k8s.io/component-base/version plugins=github.com/containernetworking/plugins/plugins release minor server
    release=$(awk '$1 == "k8s.io/kubernetes" {print $2; exit}' go.mod)
    minor=${release#v1.}
    go_build -ldflags "-s -w -X $version.gitVersion=$release -X $version.gitMajor=1 -X $version.gitMinor=${minor%%.*}" -o "$1/" \
        ./cmd/kubeplane ./cmd/coredns k8s.io/kubernetes/cmd/kubectl helm.sh/helm/v4/cmd/helm "$plugins"/{main/bridge,main/loopback,ipam/host-local}
    go_build -o "$1/etcd" go.etcd.io/etcd/server/v3
    for server in "${servers[@]}"; do ln "$1/kubeplane" "$1/$server"; done
}

download_containerd() {
    download_debian "$1/debian" containerd && mv "${runtime[@]/#/$1/debian/usr/bin/}" "$1/" && rm -rf "$1/debian" || return
    # Kubernetes needs version 1 of the container runtime interface, and the binaries need this machine's libraries.
    "$1/containerd" --version | grep -qE ' v?(1\.[6-9]|[2-9])\.'
}

compile_containerd() { go_build -o "$1/" "${runtime[@]/#/github.com/containerd/containerd/v2/cmd/}"; }

# provide NAME DIRECTORY: fills the directory with download_NAME or, failing that, with compile_NAME.
provide() {
    if [[ -z ${BIZRA_CLUSTER_SOURCE:-} ]]; then
        echo "downloading $1" >&2
        mkdir "$2"
        ! "download_$1" "$2" || return 0
        rm -rf "$2"
    fi
    echo "compiling $1 from source" >&2
    mkdir "$2"
    . ../../scripts/go-settings.sh
    "compile_$1" "$2"
}
kubernetes() { provide kubernetes "$1"; }
containerd() { provide containerd "$1"; }
tools() {
    echo "compiling the cluster's supervisor, storage driver and policy agent" >&2
    mkdir "$1"
    go_skip_optimization
    go_build -o "$1/" ./cmd/cluster ./cmd/agent ./cmd/pause
}

# sources DIRECTORY...: prints what a cache entry depends on.
sources() {
    uname -m
    cat go.mod go.sum
    [[ $# -eq 0 ]] || find "$@" -type f ! -name '*_test.go' -print0 | LC_ALL=C sort -z | xargs -0 sha256sum
}

# The parts are cached separately, so that a change of our own code rebuilds only the last one.
parts=()
parts+=("$({ echo "${BIZRA_CLUSTER_SOURCE:-}"; conda_pins kubernetes; sources cmd/{kubeplane,coredns}; } | cached kubernetes kubernetes)")
[[ ${1:-} != control-plane ]] || { echo "${parts[0]}"; exit; }
. ../../scripts/go-settings.sh
# The Kubernetes version in go.mod is too new for the containerd of some distributions.
[[ ! -e ${parts[0]}/kubeplane ]] || BIZRA_CLUSTER_SOURCE=1
parts+=("$({ echo "${BIZRA_CLUSTER_SOURCE:-}"; sources; } | cached containerd containerd)")
parts+=("$(sources cmd/{cluster,agent,pause} csi internal policy | cached cluster-tools tools)")
link() {
    mkdir "$1"
    find "${parts[@]}" -maxdepth 1 -type f -exec ln --target-directory "$1" {} +
}
cached cluster link <<<"${parts[*]}"
