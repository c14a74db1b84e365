# go-settings.sh: sourced before Go programs for tests are compiled, which is half of a first demo. The same for all of them: any
# difference would compile what they share once more.
command -v go >/dev/null ||
    { echo "no go in PATH; install Go $(cat go.mod ./*/go.mod 2>/dev/null | awk '$1 == "go" {print $2; exit}') or later" >&2; exit 1; }
export CGO_ENABLED=0 GOWORK=off
# Debuggers find nothing then, stack traces everything: a quarter of the time.
export GOFLAGS=-gcflags=all=-dwarf=false
# The compiler runs for seconds, and would spend a third of its time on garbage. This is what each process may use before it collects any.
GOMEMLIMIT=$(awk -v processes=$(($(nproc) + 2)) '/^MemTotal/ {print int($2 / 1024 / processes)}' /proc/meminfo)MiB
export GOGC=off GOMEMLIMIT
