#!/bin/sh
# idle.sh COMMAND...: runs it on the processor time that other processes leave.
if chrt --idle 0 true 2>/dev/null; then exec chrt --idle 0 "$@"; fi
exec nice -n 19 "$@"
