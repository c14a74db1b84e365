#!/usr/bin/env bash
# lay-out.sh PROGRAM FOLDER: puts the programs of the image there, which are names of one. STRIP is that of its architecture.
set -euo pipefail
mkdir -p "$2"
# Names of functions stay, for stack traces; what only a debugger reads is most of the size.
"${STRIP:-strip}" --strip-debug -o "$2/bizra-node" "$1"
chmod 755 "$2/bizra-node"
ln -sf bizra-node "$2/bizra-operator"
ln -sf bizra-node "$2/bizra-projection"
