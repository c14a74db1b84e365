#!/usr/bin/env bash
# lint-python.sh: checks all tracked Python files with ruff, and the tools under scripts/, the SDK and its
# example with mypy.
#
# The first run installs both programs and the SDK's dependency into the cache. Later runs need no network.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. scripts/cached.sh

tracked=$(git -c core.quotePath=false ls-files '*.py') || { echo "lint-python.sh: this check needs a Git checkout" >&2; exit 1; }
files=() tools=() sdk=()
while read -r file; do
    # Skip files whose deletion is not committed yet.
    [[ -e $file ]] || continue
    files+=("$file")
    [[ $file != scripts/* ]] || tools+=("$file")
    [[ $file != sdk/python/src/* && $file != examples/notary/* && $file != examples/accounting/* ]] || sdk+=("$file")
done <<<"$tracked"

tool=$(cached_python_packages lint-python scripts/lint-python.txt)
failed=0
"$tool/bin/ruff" check --no-cache --config scripts/ruff.toml -- "${files[@]}" || failed=1
"$tool/bin/ruff" format --check --no-cache --config scripts/ruff.toml -- "${files[@]}" || failed=1
PYTHONPATH=$tool python3 -m mypy --strict --ignore-missing-imports --python-version 3.14 --cache-dir target/mypy -- "${tools[@]}" || failed=1
# The SDK is checked against the types of its dependency.
packages=$(cached_python_packages sdk-python sdk/python/requirements/test.txt)
PYTHONPATH=$tool:$packages python3 -m mypy --strict --python-version 3.14 --cache-dir target/mypy-sdk -- "${sdk[@]}" || failed=1
exit $failed
