#!/usr/bin/env bash
# generate.sh BIN_DIR: writes all generated files, using the built programs in BIN_DIR.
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
    cat <<'END'
# Metrics

Nodes, projections and the operator serve metrics at `/metrics` in the Prometheus text format. Metric names are stable
across versions. Each histogram is exposed as three series, with the suffixes `_bucket`, `_sum` and `_count`. To collect
the metrics, see [Monitoring](../monitoring.md).
END
    section 'Nodes, port 7500' bizra-node
    section 'Projections' bizra-projection
    section 'Operator, port 8080' bizra-operator
} >docs/reference/metrics.md
echo docs/reference/metrics.md
python3 -B scripts/reference "$bin"
