#!/usr/bin/env bash
# oldest.sh: prints the folder with the API server and the controller manager of the oldest Kubernetes that the chart accepts, and Helm 3.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
version=$(sed -nE 's/^kubeVersion: ">=([0-9]+\.[0-9]+)\..*/\1/p' "$here/../../charts/bizra-operator/Chart.yaml")
. "$here/../../scripts/cached.sh"
. "$here/../../scripts/fetched.sh"
fetched oldest "kubernetes-server=$version" kubernetes-helm=3
