#!/bin/bash
# timed.sh COMMAND...: runs it, and prints the processor time of it and its children for the summary of tests/run.sh.
TIMEFORMAT=$'\ncpu: %1U user, %1S system'
time "$@"
