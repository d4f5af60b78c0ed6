// `azimuth dev`: a local playground. For each zone an azimuth as a child process, which runs a
// redis-server (redis.command); endpoints on standard output; Ctrl-C, SIGTERM or SIGHUP ends it
// all.
//
// Invariants: no process and no file is left behind, however this process ends:
//  - each child gets a signal at its parent's death (child.h);
//  - the directory it makes itself is removed at the end, by a janitor process that waits for this
//    one's death where this one could not (SIGKILL).
// A process that dies is reported. A Redis is started again by its azimuth. The azimuth of a
// cluster's zone is started again after a moment, so that one sees a node rejoin. One thread.
#pragma once

#include <cstdint>
#include <string>

namespace azimuth {

inline constexpr unsigned kDevZonesMax = 9;

struct DevOptions {
  unsigned zones = 1;
  uint16_t base_port = 6380;  // clients connect to base_port, base_port + 1, ...
  std::string directory;      // empty: a temporary one, and no data on disk
  bool verbose = false;       // the nodes log to standard error instead of their files
};

// The exit code: 0 after a signal, 1 if something died, 2 for options that cannot be had.
int run_dev(const DevOptions& options);

}  // namespace azimuth
