// After a clean shutdown, azimuth starts a member's Redis from its snapshot and *parks* it. A
// parked Redis is a replica of port 0, where nothing can listen, until azimuth gives it its real
// role. This preserves its replication position. Only a replica takes the snapshot's replication id
// as its own. A replica also does not delete expired keys, which would advance its offset.
//
// A parked Redis starts with `appendonly no`, because it would otherwise load its AOF instead of
// the snapshot. If its configuration has an AOF, azimuth switches that on right after the load.
#pragma once

#include <array>
#include <string_view>

namespace azimuth {

// The address of a parked Redis's dummy primary, in three spellings: for the command line, as
// CONFIG GET replicaof returns it, and as in LocalRedis::primary.
inline constexpr std::array kParkedOption = {"--replicaof", "127.0.0.1", "0"};
inline constexpr std::string_view kParkedSetting = "127.0.0.1 0";
inline constexpr std::string_view kParkedPrimary = "127.0.0.1:0";

}  // namespace azimuth
