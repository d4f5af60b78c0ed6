// What azimuth stands in front of.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

#include "conf/names.h"

namespace azimuth::sim {

enum class Mode : std::uint8_t {
  kSingle,     // one Redis
  kFollowing,  // a primary with replicas, whose failover is somebody else's
  kShards,     // a Redis Cluster
  kCluster,    // azimuth's own
};

inline constexpr std::array<std::string_view, 4> kModeNames = {"single", "following", "shards",
                                                               "cluster"};

}  // namespace azimuth::sim
