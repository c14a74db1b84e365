# shellcheck shell=bash
# go-settings.sh: sourced before Go programs for tests are compiled. Builds share Go's cache only if their flags are the
# same.
command -v go >/dev/null ||
    { echo "no go in PATH; install Go $(cat go.mod ./*/go.mod 2>/dev/null | awk '$1 == "go" {print $2; exit}') or later" >&2; exit 1; }
export CGO_ENABLED=0 GOWORK=off
# Omitting debug information saves a quarter of the build time. Stack traces are not affected.
export GOFLAGS=-gcflags=all=-dwarf=false
# The compiler would spend a third of its time on garbage collection. Each process may use this much memory before it
# collects.
GOMEMLIMIT=$(awk -v processes=$(($(nproc) + 2)) '/^MemTotal/ {print int($2 / 1024 / processes)}' /proc/meminfo)MiB
export GOGC=off GOMEMLIMIT

# go_skip_optimization: for programs that mostly wait and are never measured. They compile much faster this way.
go_skip_optimization() { export GOFLAGS="'-gcflags=all=-N -l -dwarf=false'"; }

# go_build ARGUMENT...: `go build`, without a line for every downloaded module.
go_build() { go build -buildvcs=false -ldflags '-s -w' "$@" 2> >(grep -v '^go: downloading ' >&2); }
