#include "proxy/shards/awaited_replicas.h"

#include <algorithm>

#include "session/info_fields.h"
#include "session/words.h"

namespace azimuth::shards {
namespace {

// A replica acknowledges once a second. Redis counts whole seconds, so a healthy one may show 2.
constexpr int64_t kHealthyLagSecondsMax = 2;
// An idle primary pings its replicas every ten seconds (repl-ping-replica-period).
constexpr int64_t kHealthyIdleSecondsMax = 11;

}  // namespace

bool lists_silent_replica(std::string_view primary_info) {
  constexpr std::string_view kOnline = ",state=online,";
  for (size_t at = 0; (at = primary_info.find(kOnline, at)) != std::string_view::npos; ++at) {
    const std::string_view line = primary_info.substr(at, primary_info.find('\r', at) - at);
    if (parse_integer(named_part(line, "lag", ',')) > kHealthyLagSecondsMax) return true;
  }
  return false;
}

bool is_unfed(std::string_view replica_info, bool listed_as_silent, uint64_t back_for_ms) {
  if (info_value(replica_info, "master_link_status") == "down") return true;
  const int64_t idle_seconds =
      parse_integer(info_value(replica_info, "master_last_io_seconds_ago")).value_or(0);
  // The two directions of a link recover separately. So the primary may hear the replica again,
  // while the replica still hears nothing.
  if (idle_seconds <= (listed_as_silent ? kHealthyLagSecondsMax : kHealthyIdleSecondsMax))
    return false;
  // Redis counts whole seconds, so the true silence may be a second shorter.
  return static_cast<uint64_t>(idle_seconds - 1) > back_for_ms / 1000;
}

bool has_enough_copies(const ReplicaCounts& counts) {
  const size_t awaited = std::min(counts.connected, counts.unmarked - counts.unfed);
  return counts.having >= std::max<size_t>(awaited, 1);
}

}  // namespace azimuth::shards
