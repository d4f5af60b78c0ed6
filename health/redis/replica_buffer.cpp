#include "health/redis/replica_buffer.h"

#include <algorithm>
#include <format>

#include "conf/letters.h"
#include "health/base/numbers.h"

namespace azimuth {
namespace {

// Redis ignores the soft limit's seconds while there is no soft limit, so they can serve as a mark.
constexpr std::uint64_t kOwnLimitMark = 7380;
constexpr std::uint64_t kOwnLimitBytesMin = 1024 * kMiB;

std::string limit_numbers(const ReplicaLimit& limit) {
  return std::format(" {} {} {}", limit.hard_bytes, limit.soft_bytes, limit.soft_seconds);
}

}  // namespace

std::optional<ReplicaLimit> ReplicaLimit::in(std::string_view setting) {
  while (!setting.empty()) {
    const std::string_view word = take_until(setting, ' ');
    if (word != "slave" && word != "replica") continue;
    ReplicaLimit limit;
    for (std::uint64_t* const each : {&limit.hard_bytes, &limit.soft_bytes, &limit.soft_seconds}) {
      if (!read_number(take_until(setting, ' '), *each)) return std::nullopt;
    }
    return limit;
  }
  return std::nullopt;
}

std::string ReplicaLimit::text() const { return "replica" + limit_numbers(*this); }

bool ReplicaLimit::is_by_azimuth() const {
  return soft_bytes == 0 && soft_seconds == kOwnLimitMark;
}

// More than twice the data would not help. A replica that collects that much during its copy
// receives bytes more slowly than clients write them, and would never catch up.
ReplicaLimit replica_limit_for(const ReplicaLimit& present, const MemoryRoom& room,
                               std::uint64_t buffers) {
  if (present.is_by_operator()) return present;
  const bool is_small = room.small_buffer_bytes != 0;
  const std::uint64_t spare = is_small ? room.small_buffer_bytes : room.spare_bytes;
  const std::uint64_t bytes =
      std::min(std::max(kOwnLimitBytesMin, 2 * room.data_bytes), spare / buffers);
  const auto [low, high] = std::minmax(bytes, present.hard_bytes);
  if (present.is_by_azimuth() && high - low <= high / 8) return present;
  if (bytes < kStockBufferBytes && !is_small) return {};
  return {bytes, 0, kOwnLimitMark};
}

std::string without_own_limit(std::string setting) {
  const std::optional<ReplicaLimit> limit = ReplicaLimit::in(setting);
  if (!limit || !limit->is_by_azimuth()) return setting;
  const std::string own = limit_numbers(*limit);
  if (const std::size_t at = setting.find(own); at != std::string::npos)
    setting.replace(at, own.size(), limit_numbers({}));
  return setting;
}

}  // namespace azimuth
