#!/usr/bin/env bash
# generate.sh FOLDER: has the built programs in FOLDER write all generated files.
set -euo pipefail
bin=$1
cd "$(dirname "${BASH_SOURCE[0]}")/.."
"$bin/bizra-operator" crds --out crds
"$bin/bizra-operator" crds --out charts/bizra-operator/files/crds
"$bin/bizra-operator" reference --out docs/reference/resources.md
section() {
    printf '\n## %s\n\n| name | type | labels | |\n| --- | --- | --- | --- |\n' "$1"
    "$bin/$2" metrics
}
{
    printf '# Metrics\n\nOf each process, in the text format of Prometheus under `/metrics`. Names stay from version to version. A histogram has the series `_bucket`, `_sum` and `_count`.\n'
    section 'Nodes, port 7500' bizra-node
    section 'Projections' bizra-projection
    section 'Operator, port 8080' bizra-operator
} >docs/reference/metrics.md
echo docs/reference/metrics.md
