#!/usr/bin/env bash
# debian-base.sh: prints the path of a minimal Debian 12 root file system, which debootstrap makes as it does for
# debian:bookworm-slim. The directory is cached, so copy it before you change it. Needs root.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
. scripts/cached.sh

make_base() {
    local mirror
    # shellcheck disable=SC2016 # apt expands it
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Codename: bookworm' 'Label: Debian' | sed -n 1p)
    debootstrap --variant=minbase bookworm "$1" ${mirror:+"$mirror"} >&2
}
echo bookworm minbase | cached debian-base make_base
