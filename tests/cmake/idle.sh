#!/bin/sh
# idle.sh COMMAND...: runs COMMAND at the lowest priority, so that it uses only otherwise idle processor time.
export GLIBC_TUNABLES=glibc.malloc.hugetlb=1
if chrt --idle 0 true 2>/dev/null; then exec chrt --idle 0 "$@"; fi
exec nice -n 19 "$@"
