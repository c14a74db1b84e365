#!/usr/bin/env bash
# oldest.sh: prints the directory with Helm 3 and with the API server and controller manager of the oldest Kubernetes
# that the chart accepts.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
. scripts/cached.sh
. scripts/download.sh
version=$(sed -nE 's/^kubeVersion: ">=([0-9]+\.[0-9]+)\..*/\1/p' charts/bizra-operator/Chart.yaml)
[[ $(conda_pins oldest) == *"kubernetes-server $version."* ]] ||
    { echo "oldest.sh: the chart accepts Kubernetes $version; pin that version in scripts/conda-packages.txt" >&2; exit 1; }
download() { download_conda oldest "$1" --no-deps; }
directory=$(conda_pins oldest | cached oldest download)
echo "$directory/bin"
