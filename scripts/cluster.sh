#!/usr/bin/env bash
# cluster.sh up|down|status|archive|image|kubeconfig: manages the Kubernetes cluster for the demo and the end-to-end
# tests. `archive` builds the image and needs no cluster; `image` also loads it into every node. CLUSTER selects the
# cluster:
#
#   embedded              five nodes on this machine, without Docker (the default; see tools/cluster/)
#   kind, k3d, minikube   a dedicated cluster named bizra, created with that tool
#   existing              the cluster in KUBECONFIG; it is never started or stopped, and its nodes pull BIZRA_IMAGE
#
# BIZRA_CLUSTER_NAME selects a named embedded cluster, of which several can run side by side.
# BIZRA_IMAGE_ARCHIVE names an archive of BIZRA_IMAGE that is loaded instead of building one.
# Setting KUBECONFIG alone does not select a cluster: most shells set it, and it may point to production.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(cd "$here/.." && pwd)
cache=${BIZRA_CACHE:-$HOME/.cache/bizra}
image=${BIZRA_IMAGE:-localhost/bizra:dev}
cluster=${CLUSTER:-embedded}
command=${1:-}
archive=${BIZRA_IMAGE_ARCHIVE:-$cache/image/bizra.tar}
# The kubeconfig of a kind, k3d or minikube cluster.
own=$cache/$cluster/kubeconfig

fail() { echo "cluster.sh: $*" >&2; exit 1; }

# make_image: builds the image archive for the nodes. Without apt, Docker builds the image from source.
make_image() {
    [[ -z ${BIZRA_IMAGE_ARCHIVE:-} ]] || return 0
    # Create the directory before root does, so that the user can write to it.
    mkdir -p "$(dirname "$archive")"
    if command -v apt-get >/dev/null; then
        "$root/scripts/as-root.sh" "$root/tools/cluster/image.sh" "${CARGO_TARGET_DIR:-$root/target}/debug" "$image" "$archive"
    else
        docker build --tag "$image" "$root"
        docker save --output "$archive" "$image"
    fi
}

embedded() {
    local programs=${BIZRA_CLUSTER_BIN:-} base=${BIZRA_CLUSTER_DIR:-$cache/cluster/run} name=${BIZRA_CLUSTER_NAME:-}
    local state=$base bridge=bizra-br0
    [[ -z $name ]] || state=${base%/}-$name bridge=bz-$name-br0
    if [[ $command != up && $command != image && ! -e $state/state.json ]] && ! grep -qs "^ *$bridge:" /proc/net/dev; then
        # Report this without building the cluster's binaries first.
        echo "there is no embedded cluster ${name:+named $name }on this machine"
        [[ $command == down ]] && exit 0
        exit 1
    fi
    local owner
    owner=$(cat "/sys/class/net/$bridge/ifalias" 2>/dev/null || true)
    if [[ $command != up && $command != image && ! -e $state/state.json && -e $owner/state.json ]]; then
        local selection=BIZRA_CLUSTER_DIR=$owner
        [[ -z $name ]] || selection="BIZRA_CLUSTER_DIR=${owner%-"$name"} BIZRA_CLUSTER_NAME=$name"
        fail "the embedded cluster keeps its state in $owner; to remove it, run: make demo-down $selection"
    fi
    [[ -n $programs ]] || programs=$("$root/tools/cluster/build.sh")
    export BIZRA_CLUSTER_BIN=$programs BIZRA_CLUSTER_DIR=$base
    case $command in
        kubeconfig) "$programs/cluster" kubeconfig ;;
        image)
            make_image
            "$root/scripts/as-root.sh" "$programs/cluster" load-image "$archive"
            ;;
        *) "$root/scripts/as-root.sh" "$programs/cluster" "$command" ;;
    esac
}

kind_() {
    case $command in
        up)
            # Four workers, so that each validator of a network runs on a separate Kubernetes node.
            kind get clusters | grep -qx bizra || kind create cluster --name bizra --kubeconfig "$own" --wait 120s --config - <<'YAML'
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
nodes: [{role: control-plane}, {role: worker}, {role: worker}, {role: worker}, {role: worker}]
YAML
            ;;
        down) kind delete cluster --name bizra --kubeconfig "$own" ;;
        status) kind get clusters | grep -x bizra ;;
        image) make_image && kind load image-archive "$archive" --name bizra ;;
    esac
}

k3d_() {
    case $command in
        up)
            k3d cluster get bizra >/dev/null 2>&1 || k3d cluster create bizra --agents 4 --wait --kubeconfig-update-default=false
            (umask 077 && k3d kubeconfig get bizra >"$own")
            ;;
        down) k3d cluster delete bizra ;;
        status) k3d cluster get bizra ;;
        image) make_image && k3d image import "$archive" --cluster bizra ;;
    esac
}

minikube_() {
    # minikube writes its credentials to this file.
    export KUBECONFIG=$own
    case $command in
        up)
            minikube start --profile bizra --nodes 5
            # The default provisioner creates volumes on the first node only.
            minikube addons enable storage-provisioner-rancher --profile bizra
            ;;
        down) minikube delete --profile bizra ;;
        status) minikube status --profile bizra ;;
        image) make_image && minikube image load "$archive" --profile bizra ;;
    esac
}

existing() {
    [[ ${KUBECONFIG:-/dev/null} != /dev/null ]] || fail "CLUSTER=existing needs the cluster's KUBECONFIG: make demo KUBECONFIG=path"
    case $command in
        kubeconfig) echo "$KUBECONFIG" ;;
        *) echo "using the cluster of $KUBECONFIG: nothing to $command" ;;
    esac
}

case $command in
    up | down | status | image | kubeconfig) ;;
    archive)
        make_image
        exit
        ;;
    *) echo "usage: cluster.sh up|down|status|archive|image|kubeconfig" >&2; exit 2 ;;
esac
case $cluster in
    embedded) embedded ;;
    existing) existing ;;
    kind | k3d | minikube)
        command -v "$cluster" >/dev/null || fail "CLUSTER=$cluster needs $cluster in PATH"
        mkdir -p "$(dirname "$own")"
        if [[ $command == kubeconfig ]]; then
            [[ -f $own ]] || fail "there is no $cluster cluster called bizra; start it with make cluster-up CLUSTER=$cluster"
            echo "$own"
        else
            "${cluster}_"
            [[ $command != down ]] || rm -f "$own"
        fi
        ;;
    *) fail "CLUSTER=$cluster is not supported; use embedded, kind, k3d or minikube, or an existing cluster: make demo KUBECONFIG=path" ;;
esac
