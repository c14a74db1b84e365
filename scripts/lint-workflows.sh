#!/usr/bin/env bash
# lint-workflows.sh: checks the GitHub Actions workflows with actionlint, which is downloaded or else compiled.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. scripts/cached.sh
. scripts/download.sh
provide() {
    download_conda actionlint "$1" --no-deps ||
        GOBIN=$1/bin go install "github.com/rhysd/actionlint/cmd/actionlint@v$(conda_pins actionlint | awk '{print $3}')"
}
directory=$(conda_pins actionlint | cached actionlint provide)
"$directory/bin/actionlint" .github/workflows/*
