#include "proxy/group/redis_usage.h"

#include "health/info_fields.h"
#include "health/numbers.h"

namespace azimuth {

std::optional<RedisUsage> read_usage(std::string_view info) {
  constexpr std::string_view kKeys = "keys=";
  RedisUsage usage;
  each_info_field(info, [&](std::string_view key, std::string_view value) {
    if (key == "used_memory") read_number(value, usage.memory_bytes);
    if (key == "maxmemory") read_number(value, usage.memory_bytes_max);
    if (key == "evicted_keys") read_number(value, usage.evicted_keys);
    if (key.starts_with("db") && value.starts_with(kKeys)) {
      usage.keys += leading_number(value.substr(kKeys.size()));
    }
  });
  return usage.memory_bytes != 0 ? std::optional(usage) : std::nullopt;
}

void note_usage(UsageByServer& all, const std::string& server, std::string_view info) {
  // Servers that have gone are dropped with all others, which soon report again.
  constexpr size_t kServersMax = 4096;
  all.erase(server);
  if (all.size() >= kServersMax) all.clear();
  if (const std::optional<RedisUsage> usage = read_usage(info)) all.emplace(server, *usage);
}

}  // namespace azimuth
