#!/bin/bash
# timed.sh COMMAND...: runs COMMAND, and then prints the processor time that the command and its children used.
# summary.awk reads that line for the summary of tests/run.sh.
TIMEFORMAT=$'\ncpu: %1U user, %1S system'
time "$@"
