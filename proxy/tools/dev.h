// `azimuth dev` runs a local playground. It starts one azimuth child process per zone, each with
// its own redis-server (redis.command), and prints their addresses. Ctrl-C, SIGTERM or SIGHUP stops
// everything.
//
// Invariant: no process or temporary file is left behind, however this process ends. Each child
// gets a signal when its parent dies (child.h). After a SIGKILL, a separate janitor process removes
// the temporary directory.
//
// Every process that dies is reported. Each azimuth restarts its own Redis. In a cluster, a dead
// azimuth is restarted after a moment, so that the user can watch it rejoin. Single-threaded.
#pragma once

#include <cstdint>
#include <string>

#include "conf/settings.h"

namespace azimuth {

inline constexpr unsigned kDevZonesMax = 9;

struct DevOptions {
  unsigned zones = 1;
  uint16_t base_port = 6380;  // clients connect to base_port, base_port + 1, ...
  std::string directory;      // if empty, a temporary directory is used and Redis saves no data
  bool verbose = false;       // the nodes log to standard error instead of their files
  // Of the cluster, or of a single zone's listeners. Never kNone.
  InitialDurability durability = InitialDurability::kAsync;
};

// Returns the exit code: 0 after a signal, 1 if a process failed, or 2 if the options cannot be
// satisfied (for example, a port is in use).
int run_dev(const DevOptions& options);

}  // namespace azimuth
