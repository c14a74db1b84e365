#!/usr/bin/env bash
# as-root.sh COMMAND...: runs one command as root, through sudo if necessary, so that builds never run as root for a user.
set -euo pipefail
if [[ $(id -u) -eq 0 ]]; then
    exec "$@"
fi
command -v sudo >/dev/null || { echo "as-root.sh: '$*' needs root, and there is no sudo" >&2; exit 1; }
# HOME becomes root's, so that no program leaves files of root in the user's home directory.
settings=("PATH=$PATH:/usr/sbin:/sbin" "BIZRA_CACHE=${BIZRA_CACHE:-$HOME/.cache/bizra}")
for name in DEBIAN_FRONTEND KUBECONFIG CARGO_MANIFEST_DIR ${!RUST_@} ${!BIZRA_@}; do
    [[ -z ${!name:-} ]] || settings+=("$name=${!name}")
done
exec sudo --set-home -- env "${settings[@]}" "$@"
