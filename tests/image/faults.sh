#!/usr/bin/env bash
# faults.sh ARCHIVE [OPTION...]: runs the fault tests with these options on the node binary of a Docker image archive.
set -euo pipefail
[[ -f $1 ]] || { echo "faults.sh: $1 does not exist; build it with make test-dockerfile" >&2; exit 1; }
node=usr/local/bin/bizra-node
work=$(mktemp -d "$(realpath "$1").XXXXXX")
trap 'rm -rf "$work"' EXIT
# buildah writes everything that the Dockerfile adds into the last layer.
layer=$(tar --extract --to-stdout --file "$1" manifest.json |
    python3 -c 'import json, sys; print(json.load(sys.stdin)[0]["Layers"][-1])')
tar --extract --file "$1" --directory "$work" "$layer"
tar --extract --file "$work/$layer" --directory "$work" "$node"
"$(dirname "${BASH_SOURCE[0]}")/../faults/run.sh" "$work/$node" "${@:2}"
