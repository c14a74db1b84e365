#!/usr/bin/env bash
# context.sh PROGRAM: fails if .dockerignore excludes a tracked file from which Cargo built PROGRAM. This takes seconds,
# whereas a build of the Dockerfile takes an hour. Needs root.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
printf 'FROM scratch\nCOPY . /\n' >"$work/Dockerfile"
buildah --root "$work/storage" --runroot "$work/run" --storage-driver vfs \
    bud --quiet --isolation chroot --file "$work/Dockerfile" --output "$work/context" . >/dev/null

# shellcheck disable=SC2162 # Cargo writes a rule for make, in which a backslash escapes a space
read -a inputs <"$1.d"
count=0 status=0
while read -r file; do
    count=$((count + 1))
    [[ -e $work/context/$file ]] || { echo "context.sh: the image needs $file; allow it in .dockerignore" >&2; status=1; }
done < <(realpath --canonicalize-missing --relative-base . "${inputs[@]:1}" | grep -xFf <(git ls-files))
[[ $count -gt 0 ]] || { echo "context.sh: $1.d names no file of this checkout; build the program again" >&2; exit 1; }
echo "checked $count source files"
exit "$status"
