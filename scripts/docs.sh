#!/usr/bin/env bash
# docs.sh build: builds the manual as a searchable site in target/site, with MkDocs. Needs Python 3.14 or later.
# docs.sh check: checks the relative links and anchors in all tracked Markdown files, with lychee.
#
# The first run of each command installs its tool into the cache. Later runs need no network.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. scripts/cached.sh

MERMAID_VERSION=13.0.0
MERMAID_SHA256=b53f1c4cf2da9c6c17fc1f09c47e5468a53df95b946bf971de53fcd675e0400f

# download_mermaid DIRECTORY: unpacks the script that draws the diagrams, and its licenses.
download_mermaid() {
    local nodejs archive=$1/mermaid-$MERMAID_VERSION.tgz
    nodejs=$(tools/servers/nodejs.sh)
    mkdir "$1"
    PATH=$nodejs:$PATH npm pack --loglevel error --pack-destination "$1" "mermaid@$MERMAID_VERSION" >&2
    sha256sum --check --status <<<"$MERMAID_SHA256  $archive" ||
        { echo "docs.sh: $archive does not match MERMAID_SHA256; check your npm registry" >&2; exit 1; }
    tar --extract --file "$archive" --directory "$1" --transform 's#.*/##' \
        package/dist/mermaid.min.js package/LICENSE package/THIRD_PARTY_NOTICES
    rm "$archive"
}

build() {
    BIZRA_MERMAID=$(cached mermaid download_mermaid <<<"$MERMAID_SHA256")
    export BIZRA_MERMAID
    tool=$(cached_python_packages mkdocs scripts/docs/mkdocs.txt)
    # The theme prints a notice about future MkDocs versions, which does not apply to the pinned one.
    NO_MKDOCS_2_WARNING=1 PYTHONPATH=$tool PYTHONDONTWRITEBYTECODE=1 python3 -m mkdocs build
    echo "To read the site, run: python3 -m http.server --bind 127.0.0.1 --directory target/site"
}

check() {
    local tracked file files=()
    tracked=$(git -c core.quotePath=false ls-files '*.md') || { echo "docs.sh: check needs a Git checkout" >&2; exit 1; }
    while read -r file; do
        # Skip files whose deletion is not committed yet.
        [[ ! -e $file ]] || files+=("$file")
    done <<<"$tracked"
    tool=$(cached_python_packages lychee scripts/docs/lychee.txt)
    "$tool/bin/lychee" --offline --include-fragments --no-progress -- "${files[@]}"
}

case ${1:-} in
    build | check) "$1" ;;
    *) echo "usage: scripts/docs.sh build|check" >&2; exit 2 ;;
esac
