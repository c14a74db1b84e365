#!/usr/bin/env bash
# packages.sh LIST...: installs the listed programs that are missing, and never removes a package. It prints nothing if
# all are present. Each line of a list has a program (or the path of a file) and the Debian package that provides it. A
# program from any other source is accepted: for example, installing Debian's runc in place of Docker's would remove
# Docker.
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
    echo "packages.sh: missing programs: ${programs[*]}; install them (Debian packages: ${packages[*]})" >&2
    exit 1
fi
echo "installing ${packages[*]}" >&2
log=$(mktemp)
export DEBIAN_FRONTEND=noninteractive
# Automatic updates or a parallel build may hold dpkg's lock, and by default apt-get does not wait for it.
install() {
    "$here/as-root.sh" apt-get install --yes --no-install-recommends --no-remove -o DPkg::Lock::Timeout=300 "${packages[@]}"
}
# The package lists of a new machine are outdated or missing.
if ! { install || { "$here/as-root.sh" apt-get update && install; }; } >"$log" 2>&1; then
    tail -n 20 "$log" >&2
    echo "packages.sh: apt-get could not install ${packages[*]}; nothing was removed. The full output is in $log" >&2
    exit 1
fi
rm -f "$log"
