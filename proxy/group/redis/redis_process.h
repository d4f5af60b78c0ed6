// The process of the local redis-server, as /proc shows it: whether one that does not answer stands
// still (health/redis/process_pulse.h). Where that cannot be seen, as from another container, it
// never does.
//
// Invariants: reads /proc of the process that INFO named, and no other; never blocks. Owned by the
// control thread.
#pragma once

#include <string_view>

#include "health/redis/process_pulse.h"

namespace azimuth {

class RedisProcess {
 public:
  // What INFO has answered, just now.
  void on_info(std::string_view info);
  void on_answer() { pulse_.reset(); }
  // Its connection is lost: the next one may be another process's.
  void forget() { id_ = 0; }
  bool is_known() const { return id_ != 0; }
  std::uint64_t id() const { return id_; }
  // Looks once.
  bool stands_still();

 private:
  std::uint64_t id_ = 0;  // 0: it is not to be seen from here
  ProcessPulse pulse_;
};

}  // namespace azimuth
