#!/usr/bin/env bash
# as-root.sh COMMAND...: runs one command as root, by sudo where that is needed, so that builds never run as root for a user.
set -euo pipefail
if [[ $(id -u) -eq 0 ]]; then
    exec "$@"
fi
command -v sudo >/dev/null || { echo "as-root.sh: '$*' needs root, and there is no sudo" >&2; exit 1; }
settings=("PATH=$PATH" "HOME=$HOME")
for name in DEBIAN_FRONTEND KUBECONFIG ${!BIZRA_@}; do
    [[ -z ${!name:-} ]] || settings+=("$name=${!name}")
done
exec sudo -- env "${settings[@]}" "$@"
