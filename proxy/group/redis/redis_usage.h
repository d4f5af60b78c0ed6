// How full a Redis is, for the status page. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

namespace azimuth {

struct RedisUsage {
  uint64_t memory_bytes = 0;
  uint64_t memory_bytes_max = 0;  // 0: no limit
  uint64_t keys = 0;              // of all databases
  uint64_t evicted_keys = 0;      // since Redis started
};

// Reads INFO's default sections. Returns nothing for an error, and for a text without them.
std::optional<RedisUsage> read_usage(std::string_view info);

// The usage of the servers that a node polls, by endpoint.
using UsageByServer = std::map<std::string, RedisUsage>;
// Stores what `info` says of `server`, or forgets that server if it says nothing.
void note_usage(UsageByServer& all, const std::string& server, std::string_view info);

}  // namespace azimuth
