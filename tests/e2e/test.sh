#!/usr/bin/env bash
# test.sh [ordinary|all|repeat|alerts] [arguments]: the end-to-end tests on the cluster, which is stopped afterwards unless it ran before.
#
#   ordinary   what CI runs: arguments go to the tests (default)
#   all        every scene; BIZRA_E2E_LONG=1 lets the long faults last five minutes
#   alerts     networks under the eyes of Prometheus and Alertmanager, at first for QUIET=60 minutes without a fault
#   repeat     one fault after the other, and a table of the times: arguments go to bizra-e2e-repeat
#
# With BIZRA_LOGS=1 every line of the product's pods goes into a real OpenSearch, and none may be refused.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(cd "$here/../.." && pwd)
cd "$root"
what=ordinary
case ${1:-} in
    ordinary | all | repeat | alerts)
        what=$1
        shift
        ;;
esac
cluster=${CLUSTER:-embedded}
if [[ $cluster == embedded && ${BIZRA_CLUSTER_FAMILY:-} == ipv6 ]]; then
    # The others break what is the same for both families.
    tests=(on_kubernetes platforms gateway security)
elif [[ $cluster == embedded ]]; then
    tests=(on_kubernetes platforms gateway read_models ends security changes faults healing leadership validators replacement mass_loss status)
else
    # Faults of hosts and a second image need the embedded cluster.
    tests=(on_kubernetes ends security)
fi

ran_before=yes
if ! "$root/scripts/cluster.sh" status >/dev/null 2>&1; then
    ran_before=no
fi
logs=
finish() {
    [[ -z $logs ]] || kill "$logs" 2>/dev/null || true
    if [[ $ran_before == no ]]; then
        "$root/scripts/cluster.sh" down
    fi
}
trap finish EXIT
"$root/scripts/install.sh"
if [[ $cluster == embedded ]]; then
    BIZRA_CLUSTER_BIN=${BIZRA_CLUSTER_BIN:-$("$root/tools/cluster/build.sh")}
    # Tests use the cluster's own program, which knows nothing of the cache.
    BIZRA_CLUSTER_DIR=${BIZRA_CLUSTER_DIR:-${BIZRA_CACHE:-$HOME/.cache/bizra}/cluster/run}
    export BIZRA_CLUSTER_BIN BIZRA_CLUSTER_DIR PATH=$PATH:$BIZRA_CLUSTER_BIN
    "$here/gateway-image.sh"
    BIZRA_POSTGRES=${BIZRA_POSTGRES:-$("$root/tests/projections/build.sh")}
    BIZRA_KAFKA=${BIZRA_KAFKA:-$("$root/tests/projections/java.sh" kafka)}
    export BIZRA_POSTGRES BIZRA_KAFKA
fi
KUBECONFIG=$("$root/scripts/cluster.sh" kubeconfig)
export KUBECONFIG
export BIZRA_NODE_BINARY=${CARGO_TARGET_DIR:-$root/target}/release/bizra-node
if [[ $what == repeat ]]; then
    "$root/scripts/step.sh" build-repeat cargo build --release --locked --workspace --bin bizra-e2e-repeat
    "${CARGO_TARGET_DIR:-$root/target}/release/bizra-e2e-repeat" "$@"
    exit
fi
if [[ $what == alerts ]]; then
    BIZRA_ALERTMANAGER=${BIZRA_ALERTMANAGER:-$("$root/tests/monitoring/go.sh" alertmanager)}
    BIZRA_PROMETHEUS=${BIZRA_PROMETHEUS:-$("$root/tests/monitoring/go.sh" prometheus)}
    export BIZRA_ALERTMANAGER BIZRA_PROMETHEUS
    tests=(dashboards alerts)
fi
arguments=(--test-threads 1 --nocapture)
[[ $what == ordinary ]] || arguments+=(--include-ignored)
arguments+=("$@")
status=0
if [[ -n ${BIZRA_LOGS:-} ]]; then
    BIZRA_OPENSEARCH=$("$root/tests/projections/java.sh" opensearch)
    export BIZRA_OPENSEARCH
    "$root/scripts/step.sh" build-logs cargo build --release --locked --workspace --bin bizra-e2e-logs
    "${CARGO_TARGET_DIR:-$root/target}/release/bizra-e2e-logs" "$BIZRA_CLUSTER_DIR" &
    logs=$!
fi
run() { cargo test --release --locked --workspace --no-fail-fast "${@/#/--test=}" -- "${arguments[@]}" || status=$?; }
# One after the other: they share the cluster.
run "${tests[@]}"
# The README ends with the end of the cluster, so it comes last, and only to one that was made for these tests.
if [[ $what != alerts && $cluster == embedded && -z ${BIZRA_CLUSTER_FAMILY:-} && $ran_before == no && $# -eq 0 ]]; then
    run install_page
    run readme
fi
if [[ -n $logs ]]; then
    kill "$logs"
    wait "$logs" || status=$?
    logs=
fi
exit "$status"
