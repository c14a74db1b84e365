#!/usr/bin/env bash
# setup.sh [LIST...]: installs what builds need and the machine lacks, and what these lists name; says nothing when all is there.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
command -v cargo >/dev/null || { echo "setup.sh: no cargo in PATH; install Rust with https://rustup.rs, then open a new shell" >&2; exit 1; }
"$here/packages.sh" "$here/packages.txt" "$@"
exec "$here/native.sh"
