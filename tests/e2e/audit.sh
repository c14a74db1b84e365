#!/usr/bin/env bash
# audit.sh [arguments of test.sh]: runs the end-to-end tests, then compares the operator's RBAC permissions with those
# it used. Unless the cluster is the embedded one, BIZRA_AUDIT_LOG must be the path of its audit log.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(cd "$here/../.." && pwd)
. "$root/scripts/on-exit.sh"
log=${BIZRA_AUDIT_LOG:-}
if [[ ${CLUSTER:-embedded} != embedded && -z $log ]]; then
    echo "audit.sh: set BIZRA_AUDIT_LOG to the audit log of the cluster's API server" >&2
    exit 2
fi
ran_before=yes
if ! "$root/scripts/cluster.sh" status >/dev/null 2>&1; then
    ran_before=no
    # Start the cluster here, so that the tests leave it running and its audit log and roles can be read.
    "$root/scripts/cluster.sh" up
fi
finish() {
    [[ $ran_before == yes ]] || "$root/scripts/cluster.sh" down
}
on_exit finish
"$here/test.sh" "$@"
"$root/scripts/step.sh" build-audit cargo build --locked --workspace --bin bizra-audit-rbac
KUBECONFIG=$("$root/scripts/cluster.sh" kubeconfig)
export KUBECONFIG BIZRA_E2E_KUBECONFIG=$KUBECONFIG
"${CARGO_TARGET_DIR:-$root/target}/debug/bizra-audit-rbac" "${log:-$(dirname "$KUBECONFIG")/logs/audit.log}" \
    "$root/target/audit/rbac.json"
