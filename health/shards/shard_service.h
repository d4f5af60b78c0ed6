// Decides which slots of a Redis Cluster this node can serve, and whether a load balancer should
// prefer another node. README.md gives the reasons, and says what cannot be told apart. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>

#include "router/shard_map.h"

namespace azimuth {

// The result of the last poll of a server.
struct ShardPoll {
  enum class Result : std::uint8_t {
    kUnasked,
    kAnswers,
    kIsolated,  // It answers, but cannot reach a majority of the primaries.
    kRefuses,   // It answers with errors, or its machine refuses the connection.
    kSilent,    // It may be lost, or be serving beyond a cut.
  };

  Result result = Result::kUnasked;
  std::string trouble = {};  // why the poll has failed; empty if it has not
};

struct ShardService {
  std::size_t slots_served = 0;  // of 16,384
  std::string why_unserved;      // names the first shard that is not served; empty if all are
  std::string why_cut_off;       // set if no slot is served here, but some may be at another node
  bool reaches_cluster = false;  // at least one server answers
};

ShardService shard_service(const ShardMap& map,
                           const std::function<ShardPoll(const ShardServer&)>& poll_of);

}  // namespace azimuth
