// Lets tests/sim/conversations_test.py talk to the simulated servers. Each line of standard input
// is one of these, and each command's reply goes to standard output:
//
//   MACHINE WORD...        a command, on the one connection to that server
//   begin_move KEY SHARD   and move_key KEY, end_move: see sharding.h
//   promote MACHINE        a switchover in the first shard
//
// The word #N stands for the value of write N. Replicas catch up after each line.
#pragma once

#include "tests/sim/modes/mode.h"

namespace azimuth::sim {

// Returns the exit code.
int converse(Mode mode);

}  // namespace azimuth::sim
