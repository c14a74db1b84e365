#!/usr/bin/env bash
# rustc.sh: the RUSTC_WORKSPACE_WRAPPER for `make fuzz`. It adds libFuzzer's coverage instrumentation to this
# workspace's crates only. Build scripts are not linked with libFuzzer, so they cannot be instrumented.
[[ " $* " == *" --crate-name build_script_build "* ]] && exec "$@"
exec "$@" -Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 \
    -Cllvm-args=-sanitizer-coverage-inline-8bit-counters -Cllvm-args=-sanitizer-coverage-pc-table \
    -Cllvm-args=-sanitizer-coverage-trace-compares -Cdebug-assertions
