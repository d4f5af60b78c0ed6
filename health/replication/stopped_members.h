// Tracks the members that have stopped in order and are expected back. The other members enlarge
// their backlogs meanwhile, since saving and loading a large data set takes minutes. Pure.
#pragma once

#include <map>
#include <string>

#include "conf/instant.h"

namespace azimuth {

class StoppedMembers {
 public:
  void on_stopped(Instant now, const std::string& id) { until_[id] = now + kExpectedFor; }
  // Whether any member is still expected. `is_done(id)` says that a member is back, or was removed.
  bool any(Instant now, const auto& is_done) {
    std::erase_if(until_,
                  [&](const auto& each) { return now >= each.second || is_done(each.first); });
    return !until_.empty();
  }

 private:
  static constexpr Duration kExpectedFor = seconds(3600);
  std::map<std::string, Instant> until_;
};

}  // namespace azimuth
