// The PING that a primary sends its replicas every few seconds. Pure.
#pragma once

#include <cstdint>
#include <string_view>

namespace azimuth {

inline constexpr std::string_view kStreamPing = "*1\r\n$4\r\nPING\r\n";
// Every write is longer, so a gap of this length in a replication stream is a ping.
inline constexpr std::uint64_t kStreamPingBytes = kStreamPing.size();

}  // namespace azimuth
