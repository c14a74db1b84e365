#!/usr/bin/env bash
# go-unit.sh DIRECTORY PACKAGE...: tests packages of a Go module. `make lint` vets them.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../scripts/go-settings.sh"
cd "$1"
shift
go_skip_optimization
go test -vet=off "$@"
