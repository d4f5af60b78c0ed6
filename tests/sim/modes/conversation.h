// Lets tests/sim/conversations_test.py talk to the simulated servers. Each line of standard input
// is one of these, and each frame that is read goes to standard output:
//
//   CONNECTION WORD...     sends a command, and reads a frame; 2 and 2b both lead to machine 2
//   CONNECTION WORD... &   only sends
//   CONNECTION             only reads
//   begin_move KEY SHARD   and move_key KEY, end_move: see sharding.h
//   promote MACHINE        a switchover in the first shard
//   obstacles NAME...      from now on, commands meet these (traffic/obstacles.h) and no others
//
// The word #N stands for the value of write N, and '' is empty. Replicas catch up after each line.
#pragma once

#include "tests/sim/modes/mode.h"

namespace azimuth::sim {

// Runs the lines from standard input against the servers of `mode`. Returns the exit code for the
// process: 0, or 1 if the simulation has failed.
int converse(Mode mode);

}  // namespace azimuth::sim
