#include "proxy/group/redis/redis_usage.h"

#include "session/info_fields.h"

namespace azimuth {

std::optional<RedisUsage> read_usage(std::string_view info) {
  const InfoFields fields(info);
  const RedisUsage usage{fields.number("used_memory"), fields.number("maxmemory"), fields.keys(),
                         fields.number("evicted_keys")};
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
