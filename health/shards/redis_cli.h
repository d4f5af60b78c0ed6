// Words that the advice about a Redis Cluster shares. Pure.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/endpoint.h"
#include "conf/quoted.h"

namespace azimuth {

// Returns a shell command that sends `words` to `server`. The server has announced its host itself,
// so the host is quoted where a shell needs that.
inline std::string redis_cli_command(const Endpoint& server, std::string_view words) {
  return "`redis-cli -h " + shell_word(server.host) + " -p " + std::to_string(server.port) + " " +
         std::string(words) + "`";
}

// Shortens a list that may have an item for each shard. The last item then counts the omitted ones.
inline std::vector<std::string> first_few(std::vector<std::string> items) {
  constexpr std::size_t kShownMax = 8;
  if (items.size() <= kShownMax) return items;
  std::string rest = std::to_string(items.size() - kShownMax + 1) + " more";
  items.resize(kShownMax);
  items.back() = std::move(rest);
  return items;
}

}  // namespace azimuth
