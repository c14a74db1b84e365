#!/usr/bin/env bash
# test.sh [MODE] [ARGUMENT...]: runs end-to-end tests on the cluster, which is stopped afterward unless it was running before.
#
#   ordinary      the scenarios that `make test-system` runs (default); arguments select tests by name
#   all           every scenario; with BIZRA_E2E_LONG=1, the long faults last five minutes
#   slow          the scenarios that `ordinary` omits
#   pages         the commands of the installation and upgrade pages
#   alerts        networks that Prometheus and Alertmanager watch, first for QUIET=60 minutes without a fault
#   restore       chains that are restored from their backups, after a drill and in a new cluster
#   repeat        each fault several times, with a table of recovery times; arguments go to bizra-e2e-repeat
#   installation  the release chart and the Kustomize manifests, each until a Network is Ready
#
# With BIZRA_LOGS=1, every log line of the product's pods is sent to a real OpenSearch, which must accept all of them.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
. scripts/on-exit.sh
mode=ordinary
case ${1:-} in
    ordinary | all | slow | pages | alerts | restore | repeat | installation)
        mode=$1
        shift
        ;;
esac
ignored=--include-ignored
[[ $mode != slow && $mode != pages ]] || ignored=--ignored
cluster=${CLUSTER:-embedded}
# The scenarios need five hosts, and a named cluster has one by default.
[[ -z ${BIZRA_CLUSTER_NAME:-} ]] || export BIZRA_CLUSTER_NODES=5
bin=${CARGO_TARGET_DIR:-$PWD/target}/debug
if [[ $mode == alerts ]]; then
    modules=(dashboards alerts)
elif [[ $mode == installation ]]; then
    modules=(installation)
elif [[ $cluster != embedded ]]; then
    # Host faults and a second image need the embedded cluster.
    modules=(on_kubernetes ends security)
elif [[ ${BIZRA_CLUSTER_FAMILY:-} == ipv6 ]]; then
    # The other modules do not depend on the address family.
    modules=(on_kubernetes platforms gateway security)
else
    mapfile -t modules < <(sed -nE 's/^mod ([a-z_]+);$/\1/p' tests/e2e/tests/it/main.rs | grep -vxE 'alerts|backup|dashboards|install_page|installation|readme|regions')
fi

filters=("$@")
[[ $# -gt 0 ]] || filters=("${modules[@]/%/::}")
tools=() as_root=() logs='' ran_before=no
# The scenarios signal the embedded cluster's processes and change its volumes and links.
[[ $cluster != embedded ]] || tools=(postgres kafka) as_root=(--as-root)
# A runbook derives owner keys with the operator's command line.
[[ $mode != all && $mode != slow ]] || tools+=(bizra-operator)
[[ $mode != alerts ]] || tools+=(alertmanager prometheus-kubernetes)

finish() {
    [[ -z $logs ]] || scripts/as-root.sh kill "$logs" 2>/dev/null || true
    [[ $ran_before == yes ]] || scripts/cluster.sh down
}
start_cluster() {
    local selected release
    [[ $cluster != embedded ]] || . scripts/sudo-session.sh
    ! scripts/cluster.sh status >/dev/null 2>&1 || ran_before=yes
    if [[ $mode =~ ^(restore|installation|pages)$ && ($cluster != embedded || $ran_before == yes) ]]; then
        echo "test.sh: this test destroys what is in its cluster; use the embedded one, and run make cluster-down first" >&2
        exit 1
    fi
    [[ $mode != restore ]] || scripts/packages.sh <(echo age age)
    on_exit finish
    scripts/install.sh
    KUBECONFIG=$(scripts/cluster.sh kubeconfig)
    export KUBECONFIG BIZRA_E2E_KUBECONFIG=$KUBECONFIG
    [[ $cluster == embedded ]] || return 0
    BIZRA_CLUSTER_BIN=${BIZRA_CLUSTER_BIN:-$(tools/cluster/build.sh)}
    # Tests call the cluster's own program, which does not know the cache.
    BIZRA_CLUSTER_DIR=${BIZRA_CLUSTER_DIR:-${BIZRA_CACHE:-$HOME/.cache/bizra}/cluster/run}
    export BIZRA_CLUSTER_BIN BIZRA_CLUSTER_DIR PATH=$PATH:$BIZRA_CLUSTER_BIN
    [[ $mode == all || $mode == slow ]] || return 0
    # The scenarios run as root and must not compile anything, so their images are loaded here.
    selected=$(TEST_LIST=1 tests/cargo-test.sh --test e2e -- "$ignored" "${filters[@]}")
    [[ $selected != *' gateway::'* ]] || tests/e2e/gateway-image.sh
    [[ $selected == *' rollback::'* ]] || return 0
    for release in 072e8a8 d0957b77; do
        scripts/step.sh "build-image-$release" tests/e2e/released-image.sh "$release"
    done
}
[[ -n ${TEST_LIST:-} ]] || start_cluster

if [[ $mode == restore ]]; then
    tests/with.sh s3 -- tests/cargo-test.sh --test e2e -- --ignored --nocapture backup::
    exit
fi
if [[ $mode == repeat ]]; then
    scripts/step.sh build-repeat scripts/programs.sh bizra-e2e-repeat
    tests/with.sh -- scripts/as-root.sh "$bin/bizra-e2e-repeat" "$@"
    exit
fi
if [[ -n ${BIZRA_LOGS:-} && -z ${TEST_LIST:-} ]]; then
    scripts/step.sh build-logs scripts/programs.sh bizra-e2e-logs
    tests/with.sh opensearch -- true
    tests/with.sh opensearch -- scripts/as-root.sh "$bin/bizra-e2e-logs" "$BIZRA_CLUSTER_DIR" &
    logs=$!
fi

status=0
export TEST_HANG_SECONDS=${TEST_HANG_SECONDS:-21600}
# run_scenarios THREADS ARGUMENT...
run_scenarios() {
    tests/with.sh ${tools[@]+"${tools[@]}"} -- tests/cargo-test.sh ${as_root[@]+"${as_root[@]}"} --test e2e -- --test-threads "$@" || status=$?
}
if [[ $mode == ordinary && $# -eq 0 ]]; then
    # Of the scenarios that are not ignored, only `resilience` disturbs hosts. The others mostly wait, each in its own namespace.
    run_scenarios 4 "${filters[@]}" --skip resilience::
    [[ ${filters[*]} != *resilience* ]] || run_scenarios 1 --nocapture resilience::
elif [[ $mode == ordinary ]]; then
    run_scenarios 1 --nocapture "${filters[@]}"
elif [[ $mode != pages ]]; then
    run_scenarios 1 --nocapture "$ignored" "${filters[@]}"
fi
# These uninstall the operator and remove the cluster, so they come last, and only on a cluster that was started for this run.
if [[ $mode != alerts && $mode != installation && $cluster == embedded && -z ${BIZRA_CLUSTER_FAMILY:-} && $ran_before == no && $# -eq 0 ]]; then
    # The other modules' tests are ignored. They are named here so that the summary lists them as skipped.
    pages=(install_page:: readme:: alerts:: backup:: dashboards:: installation:: regions::)
    [[ $mode == ordinary ]] || pages=(install_page:: readme:: "$ignored")
    tests/with.sh -- tests/cargo-test.sh --test e2e -- --test-threads 1 --nocapture "${pages[@]}" || status=$?
fi
if [[ -n $logs ]]; then
    scripts/as-root.sh kill "$logs"
    wait "$logs" || status=$?
    logs=
fi
exit "$status"
