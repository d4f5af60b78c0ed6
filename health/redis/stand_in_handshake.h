// The *stand-in* plays the primary of a Redis that has loaded a snapshot, for one handshake without
// data. "After an orderly stop" in README.md says why that spares full copies. Pure.
#pragma once

#include <cstdint>
#include <string>

namespace azimuth {

// The one PSYNC that the stand-in accepts, and its answer.
struct ResumePlan {
  std::string replid;  // Redis must ask for this id, and be at `offset`
  std::uint64_t offset = 0;
  std::string new_replid;
  bool pings = false;  // kStreamPing follows the handshake

  friend bool operator==(const ResumePlan&, const ResumePlan&) = default;
};

}  // namespace azimuth
