#!/usr/bin/env bash
# idle.sh COMMAND...: runs a command on the processor time that all others leave.
#
# `nice` alone does not: where Linux shares processors by session (autogroup), the session of the tests gets as much as the whole cluster
# beside it, whatever the priority of its processes. So the command gets a session of its own, and that the lowest priority.
exec setsid --wait bash -c '{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec nice -n 19 "$@"' idle "$@"
