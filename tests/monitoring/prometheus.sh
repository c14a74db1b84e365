#!/usr/bin/env bash
# prometheus.sh: finds Prometheus and promtool, or unpacks Debian's without installing them, which would start a server; prints the folder of the
# programs.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
installed=$(command -v promtool || true)
[[ -z $installed ]] || { dirname "$installed"; exit 0; }
. "$here/../../scripts/cached.sh"
build() {
    mkdir "$1"
    (cd "$1" && apt-get -o APT::Sandbox::User=root download prometheus >/dev/null && dpkg -x prometheus_*.deb . && rm -- *.deb)
}
echo "$(apt-cache policy prometheus | sed -n 's/.*Candidate: //p' | cat - "$here/prometheus.sh" | cached prometheus build)/usr/bin"
