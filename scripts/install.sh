#!/usr/bin/env bash
# install.sh: builds the product, starts the cluster that CLUSTER selects, loads the image and installs the chart. It
# prints only progress. Afterwards, `cluster.sh kubeconfig` prints the path of the kubeconfig.
#
# With --no-build, it installs BIZRA_IMAGE_ARCHIVE, or the binaries of an earlier build.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(cd "$here/.." && pwd)
image=${BIZRA_IMAGE:-localhost/bizra:dev}
cluster=${CLUSTER:-embedded}

[[ $cluster != existing ]] || "$here/cluster.sh" kubeconfig >/dev/null
# Never replace an operator that the demo did not install. The demo labels the namespace that it creates.
if [[ $cluster == existing ]] && kubectl get crd networks.bizra.io >/dev/null 2>&1 &&
    [[ $(kubectl get namespace bizra-system --output jsonpath='{.metadata.labels.bizra\.io/demo}' 2>/dev/null) != true ]]; then
    echo "install.sh: BIZRA is already installed in the cluster of $KUBECONFIG, and not by the demo. Nothing was changed." >&2
    echo "To use that installation, run: kubectl apply --filename config/samples/network-demo.yaml" >&2
    exit 1
fi

if [[ $cluster == existing && $image == localhost/bizra:dev ]]; then
    echo "install.sh: the cluster of $KUBECONFIG cannot pull $image. Nothing was changed." >&2
    echo "Push the image (docs/install.md), then add its name to the command: BIZRA_IMAGE=registry.example.com/bizra:TAG" >&2
    exit 1
fi

if [[ ${1:-} != --no-build ]]; then
    "$root/scripts/setup.sh"
    "$here/build.sh"
fi
"$here/cluster.sh" up
"$here/cluster.sh" image
KUBECONFIG=$("$here/cluster.sh" kubeconfig)
export KUBECONFIG
if [[ $cluster == embedded ]]; then
    programs=${BIZRA_CLUSTER_BIN:-$("$root/tools/cluster/build.sh")}
    helm=${BIZRA_HELM:-$programs/helm}
else
    helm=${BIZRA_HELM:-helm}
fi
# Annotate the pod with the binary's hash, so that a new image under the same tag restarts the operator.
revision=$(sha256sum "${BIZRA_IMAGE_ARCHIVE:-${CARGO_TARGET_DIR:-$root/target}/debug/bizra-image}" | cut -c 1-12)
echo "helm upgrade --install bizra charts/bizra-operator --namespace bizra-system --create-namespace"
"$root/scripts/step.sh" "helm${BIZRA_CLUSTER_NAME:+-$BIZRA_CLUSTER_NAME}" "$helm" upgrade --install bizra "$root/charts/bizra-operator" \
    --namespace bizra-system --create-namespace --wait --timeout 600s \
    --set replicas=1 --set statusIntervalSeconds=2 --set probeIntervalSeconds=2 --set repairCoolDownSeconds=30 \
    --set "image.repository=${image%:*}" --set-string "image.tag=${image##*:}" --set-string "podAnnotations.bizra\.io/binary=$revision"
[[ $cluster != existing ]] || kubectl label --overwrite namespace bizra-system bizra.io/demo=true >/dev/null
