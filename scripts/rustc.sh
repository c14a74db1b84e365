#!/usr/bin/env bash
# Runs the compiler unchanged. Cargo hashes this wrapper's absolute path into the file names of the workspace's crates,
# which keeps each checkout's crates apart in the shared build directory. Otherwise Cargo would compare only modification
# times, and could take another checkout's code as current.
# This needs bash, because dash drops variables such as CARGO_BIN_EXE_bizra-node.
exec "$@"
