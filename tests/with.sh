#!/usr/bin/env bash
# with.sh TOOL... -- COMMAND...: downloads or builds the third-party programs that tests need, and runs a command with
# environment variables that point to them. A variable that is already set is kept, so that another installation can be
# used. A TOOL can also be one of our programs, such as bizra-node, which is then built.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
# Python packages are installed for the checkout's version, which pyenv would not select in a temporary directory.
export PYENV_VERSION=${PYENV_VERSION:-$(<"$root/.python-version")}

# provide VARIABLE SCRIPT [ARGUMENT...]
provide() {
    local path=${!1:-}
    [[ -n $path ]] || path=$("$root/$2" "${@:3}")
    export "$1=$path"
}

programs=()
while [[ $1 != -- ]]; do
    # Listing tests needs no tools.
    [[ -z ${TEST_LIST:-} ]] || { shift; continue; }
    case $1 in
        bizra | bizra-* | kubectl-bizra) programs+=("$1") ;;
        cluster | control-plane)
            provide BIZRA_CLUSTER_BIN tools/cluster/build.sh "$1"
            # The API server takes about half of these tests' CPU time. Let it collect garbage less often.
            export GOGC=${GOGC:-400} GOMEMLIMIT=${GOMEMLIMIT:-2GiB}
            ;;
        edge) provide BIZRA_EDGE_BIN tools/servers/edge/build.sh ;;
        hydra) provide BIZRA_HYDRA tools/servers/hydra/build.sh ;;
        argocd | flux) provide "BIZRA_${1^^}" "tools/servers/$1/build.sh" ;;
        postgres) provide BIZRA_POSTGRES tools/servers/postgres.sh ;;
        nginx | pgbouncer) provide "BIZRA_${1^^}" tools/servers/debian.sh "$1" ;;
        schemathesis) provide BIZRA_SCHEMATHESIS tools/servers/schemathesis/build.sh ;;
        s3) provide BIZRA_S3 tools/servers/s3.sh ;;
        mongodb) provide BIZRA_MONGODB tools/servers/mongodb.sh ;;
        kafka | opensearch) provide "BIZRA_${1^^}" tools/servers/java/build.sh "$1" ;;
        cassandra)
            provide BIZRA_CASSANDRA tools/servers/java/build.sh cassandra
            provide BIZRA_CASSANDRA_JAVA tools/servers/java/cassandra-java.sh
            ;;
        prometheus) provide BIZRA_PROMETHEUS tools/servers/monitoring/prometheus.sh ;;
        prometheus-kubernetes) provide BIZRA_PROMETHEUS tools/servers/monitoring/go.sh prometheus ;;
        alertmanager | jaeger) provide "BIZRA_${1^^}" tools/servers/monitoring/go.sh "$1" ;;
        nodejs)
            provide BIZRA_NODEJS tools/servers/nodejs.sh
            export PATH=$BIZRA_NODEJS:$PATH
            ;;
        typescript) "$root/tests/with.sh" nodejs -- "$root/tests/npm.sh" build ;;
        python) provide BIZRA_PYTHON_PATH sdk/python/test.sh environment ;;
        browser) "$root/scripts/packages.sh" "$root/tests/packages-all.txt" ;;
        playwright) NPM_PACKAGE=tests/explorer "$root/tests/with.sh" browser nodejs -- "$root/tests/npm.sh" ;;
        released-node)
            provide BIZRA_NODE_0_1_2 scripts/released.sh b9989e2c
            provide BIZRA_PREVIOUS_NODE scripts/released.sh d0957b77
            ;;
        released-operator)
            provide BIZRA_RELEASED scripts/released.sh ea1cc75 bizra-operator
            BIZRA_RELEASED=${BIZRA_RELEASED%/bizra-operator}
            provide BIZRA_OPERATOR_0_1_2 scripts/released.sh b9989e2c bizra-operator
            provide BIZRA_PREVIOUS_OPERATOR scripts/released.sh d0957b77 bizra-operator
            ;;
        oldest-kubernetes)
            provide BIZRA_KUBERNETES tools/cluster/oldest.sh
            export BIZRA_HELM=$BIZRA_KUBERNETES/helm
            ;;
        *) echo "with.sh: unknown tool $1" >&2; exit 2 ;;
    esac
    shift
done
shift
[[ ${#programs[@]} -eq 0 ]] || "$root/scripts/programs.sh" "${programs[@]}"
export BIZRA_NODE_BINARY=${BIZRA_NODE_BINARY:-${CARGO_TARGET_DIR:-$root/target}/debug/bizra-node}
exec "$@"
