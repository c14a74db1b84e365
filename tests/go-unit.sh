#!/usr/bin/env bash
# go-unit.sh FOLDER PACKAGE...: vets and tests packages of a Go module.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../scripts/go-settings.sh"
cd "$1"
shift
go vet "$@"
go test "$@"
