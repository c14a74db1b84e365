#!/usr/bin/env bash
# list.sh PROGRAM ARGUMENT...: a runner for Cargo. Instead of running a test program, it prints the package, the program
# and the name of each test that these arguments would run.
set -euo pipefail
program=${1##*/}
list() { "$@" --list | sed -n "s/\(.*\): test$/$CARGO_PKG_NAME ${program%-*} \1/p" | sort; }
listed=$(list "$@")
ignored=
# --list also prints the ignored tests.
[[ " $* " =~ \ --(include-)?ignored\  ]] || ignored=$(list "$@" --ignored)
comm -23 <(echo "$listed") <(echo "$ignored") | sed '/^$/d'
