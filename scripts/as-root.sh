#!/usr/bin/env bash
# as-root.sh COMMAND...: runs one command as root, through sudo if necessary, so that builds can run unprivileged.
set -euo pipefail
if [[ $(id -u) -eq 0 ]]; then
    exec "$@"
fi
command -v sudo >/dev/null || { echo "as-root.sh: '$*' needs root, and sudo is not installed" >&2; exit 1; }
# Set HOME to root's, so that no root-owned files are left in the user's home directory.
settings=("PATH=$PATH:/usr/sbin:/sbin" "BIZRA_CACHE=${BIZRA_CACHE:-$HOME/.cache/bizra}")
for name in DEBIAN_FRONTEND KUBECONFIG CARGO_MANIFEST_DIR ${!RUST_@} ${!BIZRA_@}; do
    [[ -z ${!name:-} ]] || settings+=("$name=${!name}")
done
exec sudo --set-home -- env "${settings[@]}" "$@"
