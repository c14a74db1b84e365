#!/usr/bin/env bash
# test.sh [all] [PYTEST_OPTION...]: tests the Python SDK against a devnet of the program in BIZRA_NODE_BINARY.
# `all` adds the slow tests, which need a package index, the Debian packages git, python3-venv and softhsm2, and
# PostgreSQL's programs in BIZRA_POSTGRES, which `tests/with.sh postgres` provides. They also need Python
# 3.14, because Beancount has no wheel for Python 3.15.
#
# test.sh environment: prints the PYTHONPATH with which a program imports `bizra` from this checkout.
#
# The first run installs the pinned packages into the cache.
set -euo pipefail
[[ -z ${BIZRA_NODE_BINARY:-} ]] || BIZRA_NODE_BINARY=$(realpath "$BIZRA_NODE_BINARY")
cd "$(dirname "${BASH_SOURCE[0]}")"
. ../../scripts/cached.sh

packages=$(cached_python_packages sdk-python requirements/test.txt)
export PYTHONPATH=$PWD/src:$packages PYTHONDONTWRITEBYTECODE=1 PYTEST_DISABLE_PLUGIN_AUTOLOAD=1
case ${1:-} in
environment) echo "$PYTHONPATH" ;;
all)
    PYTHONPATH+=:$(cached_python_packages sdk-python-hsm requirements/hsm.txt)
    PYTHONPATH+=:$(cached_python_packages sdk-python-beancount requirements/beancount.txt)
    exec python3 -m pytest "${@:2}"
    ;;
"" | -*) exec python3 -m pytest -m "not slow" "$@" ;;
*) echo "usage: test.sh [all] [PYTEST_OPTION...], or test.sh environment" >&2; exit 2 ;;
esac
