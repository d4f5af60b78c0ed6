// The problem that a member's Redis does not connect to its tunnel. Pure.
#pragma once

#include <cstdint>
#include <string>

#include "health/operations/findings.h"
#include "health/redis/dial_watch.h"

namespace azimuth {

inline constexpr const char* kNotConnectingFinding = "redis_not_connecting";

// Reports that the Redis at `address` does not connect to the loopback `port`.
inline Finding not_connecting(const std::string& address, std::uint16_t port) {
  return problem_of(kNotConnectingFinding, address,
                    not_connecting_text(port) + ", so it cannot replicate",
                    std::string(kNotConnectingAdvice));
}

}  // namespace azimuth
