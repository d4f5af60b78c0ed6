// What one Sentinel says about a group, read from its RESP2 replies. Pure.
//
// Source: addReplySentinelRedisInstance and sentinelGetCurrentMasterAddress in Redis's sentinel.c.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "conf/endpoint.h"
#include "conf/result.h"

namespace azimuth {

// Servers, and Sentinels, that are taken from Sentinels' lists.
inline constexpr std::size_t kDiscoveredMax = 32;

struct SentinelWord {
  struct Server {
    Endpoint address;
    std::string run_id;  // empty until the Sentinel has had its INFO
  };

  Server primary;
  std::uint64_t config_epoch = 0;  // rises with each failover
  bool primary_down = false;
  bool failing_over = false;  // this Sentinel is about to promote a replica in place of `primary`
  std::uint64_t down_after_ms = 0;
  std::vector<Server> replicas;
  std::vector<Server> sentinels;  // the others
};

// The requests of one round. The lists of replicas and Sentinels are asked for only if `thorough`.
std::vector<std::string> sentinel_questions(std::string_view name, bool thorough);

// Reads the replies to such a round. Lists that it lacks are taken from `before`. The error's
// message is a phrase about the Sentinel.
Result<SentinelWord> read_sentinel_word(std::span<const std::string> replies,
                                        const SentinelWord& before);

}  // namespace azimuth
