#!/usr/bin/env bash
# packages.sh LIST...: installs what the machine lacks of the programs in these lists, and removes nothing for it; says nothing when all
# is there. A list has a program (or a file, by its path) and the Debian package that brings it. A program counts, whoever brought it:
# Docker's own runc is as good as Debian's, which would replace Docker.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
export PATH=$PATH:/usr/sbin:/sbin

programs=()
packages=()
while read -r program package; do
    [[ -z $program || $program == \#* ]] && continue
    command -v "$program" >/dev/null || { [[ $program == /* ]] && compgen -G "$program" >/dev/null; } || { programs+=("$program"); packages+=("$package"); }
done < <(cat "$@")
[[ ${#packages[@]} -eq 0 ]] && exit 0

if ! command -v apt-get >/dev/null; then
    echo "packages.sh: this machine lacks ${programs[*]}; install them (Debian's packages are called ${packages[*]})" >&2
    exit 1
fi
echo "installing ${packages[*]}" >&2
log=$(mktemp)
export DEBIAN_FRONTEND=noninteractive
install() { "$here/as-root.sh" apt-get install --yes --no-install-recommends --no-remove "${packages[@]}"; }
# The lists of a new machine are old, or not there.
if ! { install || { "$here/as-root.sh" apt-get update && install; }; } >"$log" 2>&1; then
    tail -n 20 "$log" >&2
    echo "packages.sh: apt-get could not install ${packages[*]}; nothing was removed. The whole output is in $log" >&2
    exit 1
fi
rm -f "$log"
