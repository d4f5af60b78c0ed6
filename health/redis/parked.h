// A member's Redis that azimuth starts from the snapshot of an orderly stop is *parked*: it is a
// replica of a port on which nothing can listen, until it is told whom to follow. Only a replica
// takes the snapshot's replication id as its own, and keeps its expired keys and so its offset.
// It starts with `appendonly no`, because it would otherwise load its AOF. If its configuration
// has an AOF, azimuth switches that on right after the load.
#pragma once

#include <array>
#include <string_view>

namespace azimuth {

// The unreachable address, as spelled on the command line, by CONFIG GET replicaof, and in
// LocalRedis::primary.
inline constexpr std::array kParkedOption = {"--replicaof", "127.0.0.1", "0"};
inline constexpr std::string_view kParkedSetting = "127.0.0.1 0";
inline constexpr std::string_view kParkedPrimary = "127.0.0.1:0";

}  // namespace azimuth
