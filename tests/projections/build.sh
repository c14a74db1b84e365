#!/usr/bin/env bash
# build.sh: finds PostgreSQL, or unpacks Debian's without installing it, which would start a server; prints the folder of its programs.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

"$here/../../scripts/packages.sh" "$here/packages.txt"
installed=$(compgen -G '/usr/lib/postgresql/*/bin/initdb' | sort -V | tail -n 1 || true)
[[ -z $installed ]] || { dirname "$installed"; exit 0; }
. "$here/../../scripts/cached.sh"
build() {
    local version
    version=$(apt-cache depends postgresql | sed -nE 's/.*Depends: postgresql-([0-9]+)$/\1/p')
    mkdir "$1"
    (cd "$1" && apt-get download "postgresql-$version" "postgresql-client-$version" >/dev/null && for package in *.deb; do dpkg -x "$package" .; done && rm -- *.deb)
    # What a server needs beside itself; its compiler is left out.
    ln -s "usr/lib/postgresql/$version/bin" "$1/bin"
}
echo "$(apt-cache policy postgresql | sed -n 's/.*Candidate: //p' | cat - "$here/build.sh" | cached postgres build)/bin"
