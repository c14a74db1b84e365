#!/usr/bin/env bash
# lint-python.sh: checks all tracked Python files with ruff, and the tools under scripts/ with mypy.
#
# The first run installs both programs into the cache. Later runs need no network.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
cache=${BIZRA_CACHE:-$HOME/.cache/bizra}
requirements=scripts/lint-python.txt

fail() {
    echo "lint-python.sh: $*" >&2
    exit 1
}

command -v python3 >/dev/null || fail "python3 is not installed; install it and pip"
tracked=$(git -c core.quotePath=false ls-files '*.py') || fail "this check needs a Git checkout"
files=() tools=()
while read -r file; do
    # Skip files whose deletion is not committed yet.
    [[ -e $file ]] || continue
    files+=("$file")
    [[ $file != scripts/* ]] || tools+=("$file")
done <<<"$tracked"

key=$({ python3 --version; cat "$requirements"; } | sha256sum | cut -c 1-16)
tool=$cache/tools/lint-python-$key
mkdir -p "$cache/tools"
(
    flock 9
    [[ ! -d $tool ]] || exit 0
    echo "installing ruff and mypy into $tool" >&2
    rm -rf "$tool.new"
    PIP_ROOT_USER_ACTION=ignore python3 -m pip install --quiet --no-deps --only-binary :all: --require-hashes \
        --requirement "$requirements" --target "$tool.new" >&2 ||
        fail "pip could not install $requirements; see the error above"
    mv "$tool.new" "$tool"
) 9>"$cache/tools/lint-python.lock"

failed=0
"$tool/bin/ruff" check --no-cache --config scripts/ruff.toml -- "${files[@]}" || failed=1
"$tool/bin/ruff" format --check --no-cache --config scripts/ruff.toml -- "${files[@]}" || failed=1
PYTHONPATH=$tool python3 -m mypy --strict --ignore-missing-imports --python-version 3.10 --cache-dir target/mypy -- "${tools[@]}" || failed=1
exit $failed
