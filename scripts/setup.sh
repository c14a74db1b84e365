#!/usr/bin/env bash
# setup.sh [LIST...]: installs the missing build prerequisites and the programs in these lists. It prints nothing if all
# are present.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
command -v cargo >/dev/null || { echo "setup.sh: no cargo in PATH; install Rust with https://rustup.rs, then open a new shell" >&2; exit 1; }
"$here/packages.sh" "$here/packages.txt" "$@"
exec "$here/native.sh"
