#!/usr/bin/env bash
# build-cached.sh CACHE DIRECTORY [amd64|arm64]: runs build.sh on the Dockerfile's build context, and keeps Cargo's
# output in the directory CACHE for the next build.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
[[ $# -ge 2 ]] || { echo "usage: build-cached.sh CACHE DIRECTORY [amd64|arm64]" >&2; exit 2; }
cache=$1

if [[ -z ${BIZRA_COMMIT:-} ]]; then
    # The context has only the repository's references. Git also requires these directories.
    if [[ -f .git/HEAD ]] && mkdir -p .git/objects .git/refs && BIZRA_COMMIT=$(git rev-parse --short=8 HEAD); then
        export BIZRA_COMMIT
    else
        unset BIZRA_COMMIT
        echo "build-cached.sh: the build context names no commit; to report one, add --build-arg BIZRA_COMMIT=…" >&2
    fi
fi

# Cargo compares modification times, so it would miss a changed file that is older than the cached build, as in another
# checkout. In this copy, a file gets the current time exactly when its content changes.
rsync --recursive --links --perms --checksum --delete --exclude /.git ./ "$cache/source"
export CARGO_TARGET_DIR=$cache/target CARGO_BUILD_BUILD_DIR=$cache/target
exec "$cache/source/image/build.sh" "${@:2}"
