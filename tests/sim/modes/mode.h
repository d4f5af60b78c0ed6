// The kind of Redis deployment that azimuth serves.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

#include "conf/names.h"

namespace azimuth::sim {

enum class Mode : std::uint8_t {
  kSingle,     // one Redis
  kFollowing,  // a primary with replicas, failed over by Sentinel or a managed service
  kShards,     // a Redis Cluster
  kCluster,    // azimuth's own cluster
};

inline constexpr std::array<std::string_view, 4> kModeNames = {"single", "following", "shards",
                                                               "cluster"};

}  // namespace azimuth::sim
