// The ports of a node that `azimuth init` or `join` sets up. Clients use the base port. Pure.
#pragma once

#include <cstdint>

namespace azimuth::setup {

inline constexpr std::uint16_t kUsualBasePort = 6380;
inline constexpr int kPeerAboveBase = 1000, kAdminAboveBase = 3000;
inline constexpr std::uint16_t kUsualSentinelPort = 26379;

}  // namespace azimuth::setup
