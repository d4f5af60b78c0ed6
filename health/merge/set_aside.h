// What a member holds outside the cluster's data, and no operator has dealt with yet. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>

namespace azimuth {

struct SetAside {
  std::uint64_t writes = 0;  // the open writes in the conflict log, without those of a cache
  std::uint64_t files = 0;   // snapshots of all data, and damaged files of unmerged writes

  bool any() const { return writes != 0 || files != 0; }
  friend bool operator==(const SetAside&, const SetAside&) = default;
};
using SetAsideByMember = std::map<std::string, SetAside>;

}  // namespace azimuth
