#!/usr/bin/env bash
# released-image.sh COMMIT: builds the node of a release as localhost/bizra:COMMIT and loads it into the embedded cluster.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
node=$("$root/scripts/released.sh" "$1")
folder=$(dirname "$node")
ln -f "$node" "$folder/bizra-image"
"$root/scripts/as-root.sh" "$root/tools/cluster/image.sh" "$folder" "localhost/bizra:$1" "$folder/image.tar"
"$root/scripts/as-root.sh" "${BIZRA_CLUSTER_BIN:-$("$root/tools/cluster/build.sh")}/cluster" load-image "$folder/image.tar"
