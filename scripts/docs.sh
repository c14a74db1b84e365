#!/usr/bin/env bash
# docs.sh build: builds the manual as a searchable site in target/site, with MkDocs. Needs Python 3.10 or later.
# docs.sh check: checks the relative links and anchors in all tracked Markdown files, with lychee.
#
# The first run of each command installs its tool into the cache. Later runs need no network.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
cd "$root"
cache=${BIZRA_CACHE:-$HOME/.cache/bizra}

fail() {
    echo "docs.sh: $*" >&2
    exit 1
}

# install_tool NAME: installs the packages in scripts/docs/NAME.txt if they are not cached, and sets $tool to their
# directory.
install_tool() {
    local requirements=scripts/docs/$1.txt key
    command -v python3 >/dev/null || fail "python3 is not installed; install it and pip"
    key=$({ python3 --version; cat "$requirements"; } | sha256sum | cut -c 1-16)
    tool=$cache/tools/$1-$key
    [[ ! -d $tool ]] || return 0
    mkdir -p "$cache/tools"
    (
        flock 9
        [[ ! -d $tool ]] || exit 0
        echo "installing $1 into $tool" >&2
        rm -rf "$tool.new"
        PIP_ROOT_USER_ACTION=ignore python3 -m pip install --quiet --no-deps --only-binary :all: --require-hashes \
            --requirement "$requirements" --target "$tool.new" >&2 ||
            fail "pip could not install $requirements; see the error above"
        mv "$tool.new" "$tool"
    ) 9>"$cache/tools/$1.lock"
}

build() {
    install_tool mkdocs
    # The theme prints a notice about future MkDocs versions, which does not apply to the pinned one.
    NO_MKDOCS_2_WARNING=1 PYTHONPATH=$tool PYTHONDONTWRITEBYTECODE=1 python3 -m mkdocs build
    echo "To read the site, run: python3 -m http.server --bind 127.0.0.1 --directory target/site"
}

check() {
    local tracked file files=()
    tracked=$(git -c core.quotePath=false ls-files '*.md') || fail "check needs a Git checkout"
    while read -r file; do
        # Skip files whose deletion is not committed yet.
        [[ ! -e $file ]] || files+=("$file")
    done <<<"$tracked"
    install_tool lychee
    "$tool/bin/lychee" --offline --include-fragments --no-progress -- "${files[@]}"
}

case ${1:-} in
    build | check) "$1" ;;
    *) echo "usage: scripts/docs.sh build|check" >&2; exit 2 ;;
esac
