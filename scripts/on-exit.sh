# shellcheck shell=bash
# on-exit.sh: sourced by scripts whose cleanup must not be interrupted. A plain EXIT trap ends at a second signal, and
# `make` sends one: it forwards a SIGTERM that the whole process group has already received.

# on_exit COMMAND: evaluates COMMAND when the script exits, with signals ignored. After a signal, the script exits as
# soon as its current command has ended.
# shellcheck disable=SC2064 # the argument is the code to run
on_exit() {
    trap "trap '' INT TERM HUP; $1" EXIT
    trap "trap '' INT TERM HUP; exit 130" INT TERM HUP
}
