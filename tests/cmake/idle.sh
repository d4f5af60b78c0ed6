#!/bin/sh
# idle.sh COMMAND...: runs it on the processor time that other processes leave.
export GLIBC_TUNABLES=glibc.malloc.hugetlb=1 # compilers and linters fill gigabytes, which is faster in huge pages
if chrt --idle 0 true 2>/dev/null; then exec chrt --idle 0 "$@"; fi
exec nice -n 19 "$@"
