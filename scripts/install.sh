#!/usr/bin/env bash
# install.sh: builds the product, starts the cluster that CLUSTER names, loads the image and installs the chart. Prints nothing but
# progress; after it, `cluster.sh kubeconfig` names the kubeconfig.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(cd "$here/.." && pwd)
image=${BIZRA_IMAGE:-localhost/bizra:dev}
cluster=${CLUSTER:-embedded}

# Another team's operator must not be replaced by that of a demo. The mark is on the namespace that the demo made.
if [[ $cluster == existing ]] && kubectl get crd networks.bizra.io >/dev/null 2>&1 &&
    [[ $(kubectl get namespace bizra-system --output jsonpath='{.metadata.labels.bizra\.io/demo}' 2>/dev/null) != true ]]; then
    echo "install.sh: BIZRA is installed in the cluster of $KUBECONFIG already, and not by a demo: nothing was changed there." >&2
    echo "Use what is there: kubectl apply --filename config/samples/network-demo.yaml" >&2
    exit 1
fi

"$root/scripts/setup.sh"
"$here/build.sh"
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
# A revision of the binaries, so that the same tag with another content restarts the operator.
revision=$(sha256sum "${CARGO_TARGET_DIR:-$root/target}/release/bizra-image" | cut -c 1-12)
echo "helm upgrade --install bizra charts/bizra-operator --namespace bizra-system --create-namespace"
"$root/scripts/step.sh" helm "$helm" upgrade --install bizra "$root/charts/bizra-operator" \
    --namespace bizra-system --create-namespace --wait --timeout 600s \
    --set statusIntervalSeconds=2 --set probeIntervalSeconds=2 --set repairCoolDownSeconds=30 \
    --set "image.repository=${image%:*}" --set-string "image.tag=${image##*:}" --set-string "podAnnotations.bizra\.io/binary=$revision"
[[ $cluster != existing ]] || kubectl label --overwrite namespace bizra-system bizra.io/demo=true >/dev/null
