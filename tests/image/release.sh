#!/usr/bin/env bash
# release.sh DIRECTORY: tries the archives that `make release` wrote to DIRECTORY on a minimal Debian 12, the oldest
# system that the manual names. That system sees neither this checkout nor this machine's libraries, and has its own
# network. Needs root.
set -euo pipefail
here=$(dirname "${BASH_SOURCE[0]}")
. "$here/../../scripts/on-exit.sh"
release=$1
[[ -f $release/SHA256SUMS ]] || { echo "release.sh: $release has no SHA256SUMS; write it with make release" >&2; exit 1; }

base=$("$here/debian-base.sh")
system=$(mktemp -d)
on_exit 'rm -rf --one-file-system "$system"'
cp --archive "$base/." "$system"

# A user downloads only the files for one architecture.
mkdir "$system/downloads"
cp "$release/SHA256SUMS" "$release"/*-linux-"$(dpkg --print-architecture)".tar.gz "$system/downloads"
cp "$here/first-payment.sh" "$system"

# The devnet's processes end with the PID namespace. The time limit only detects a hang.
# shellcheck disable=SC2016 # the inner shell expands it
timeout --signal KILL 600 unshare --net --pid --kill-child --mount-proc="$system/proc" \
    sh -c 'ip link set lo up && chroot "$1" /usr/bin/env -i PATH=/usr/local/bin:/usr/bin /first-payment.sh' sh "$system"
