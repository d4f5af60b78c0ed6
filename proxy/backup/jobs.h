// The threads of the backups and restores that are under way at this node.
//
// Invariants: at most kJobsMax run at a time. Each ends with a last message to its client and a
// line in the log. Owned by the control thread, which waits for the others only in close().
#pragma once

#include <cstddef>
#include <future>
#include <stop_token>
#include <string>
#include <vector>

#include "proxy/backup/job.h"

namespace azimuth::backup {

inline constexpr std::size_t kJobsMax = 4;

class Jobs {
 public:
  bool has_room();
  // Takes over `fd`, the connection of the client at `peer`, which must not block.
  void start(int fd, std::string peer, Surroundings around);
  // Ends all jobs, and starts no more.
  void close();
  bool closed() const { return stop_.stop_requested(); }

 private:
  std::stop_source stop_;
  std::vector<std::future<void>> threads_;
};

}  // namespace azimuth::backup
