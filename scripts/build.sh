#!/usr/bin/env bash
# build.sh: builds the product and, for the embedded cluster, Kubernetes, both at once: each has steps that use one processor only. The
# product goes first, whose longest steps come last; its image is made while Kubernetes is not ready. What the cluster needs of the machine
# is installed meanwhile.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(cd "$here/.." && pwd)
embedded=$([[ ${CLUSTER:-embedded} == embedded ]] && echo yes || true)
stop() {
    # shellcheck disable=SC2046 # one word each
    kill $(jobs -p) 2>/dev/null || true
}
trap stop EXIT
"$root/scripts/packages.sh" "$root/tools/cluster/packages.txt" &
packages=$!
cluster=
if [[ -n $embedded && -z ${BIZRA_CLUSTER_BIN:-} ]]; then
    nice -n 5 "$root/tools/cluster/build.sh" >/dev/null &
    cluster=$!
fi
"$root/scripts/step.sh" build cargo build --release --locked --manifest-path "$root/Cargo.toml" \
    --workspace --bin bizra-image --bin bizra-node --bin kubectl-bizra
wait "$packages"
[[ -z $embedded ]] || "$here/cluster.sh" archive
[[ -z $cluster ]] || wait "$cluster"
trap - EXIT
