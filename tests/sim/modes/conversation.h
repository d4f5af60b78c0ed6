// Lets tests/sim/conversations_test.py talk to the simulated Redis servers. Their replies go to
// standard output as RESP frames. Each line of standard input has one of these forms:
//
//   CONNECTION WORD...     sends the words as a command, and reads one frame
//   CONNECTION WORD... &   sends the command without reading
//   CONNECTION             reads one frame without sending
//   begin_move KEY SHARD   begins to migrate the key's slot to the shard (sharding.h)
//   move_key KEY           migrates one key of that slot
//   end_move               completes the migration
//   promote MACHINE        makes the machine the primary of the first shard
//   park MACHINE           sends SHUTDOWN SAVE to a replica, and starts it parked
//   aof MACHINE            switches its AOF on; the first rewrite never ends
//   obstacles NAME...      sets the reasons for which Redis refuses commands (traffic/obstacles.h)
//
// CONNECTION is a machine number with an optional letter: 2 and 2b are two connections to machine
// 2. The word #N stands for the value of write N, and '' for the empty string. Replicas catch up
// after each line.
#pragma once

#include "tests/sim/modes/mode.h"

namespace azimuth::sim {

// Runs the lines from standard input against the servers of `mode`. Returns the exit code for the
// process: 0, or 1 if the simulation has failed.
int converse(Mode mode);

}  // namespace azimuth::sim
