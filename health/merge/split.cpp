#include "health/merge/split.h"

#include <algorithm>

namespace azimuth::merge {
namespace {

// The offset up to which the history holds the lineage `replid`: unbounded for its present one,
// nothing for one that it does not know.
std::optional<std::uint64_t> reach_of(const std::vector<Fork>& forks, const std::string& replid) {
  const std::uint64_t epoch = epoch_of(forks, replid);
  if (epoch == 0) return std::nullopt;
  std::uint64_t reach = UINT64_MAX;
  for (const Fork& fork : forks) {
    if (fork.epoch > epoch) reach = std::min(reach, fork.begin);
  }
  return reach;
}

}  // namespace

std::optional<Split> find_split(const std::vector<Fork>& forks, const LocalRedis& redis,
                                const Fork& led) {
  if (!redis.master) return std::nullopt;
  const auto leaving = [](std::uint64_t epoch, const std::string& replid, std::uint64_t fork,
                          std::uint64_t end, Evidence evidence) -> std::optional<Split> {
    if (end <= fork && evidence != Evidence::kNone) return std::nullopt;
    return Split{epoch, replid, fork, end, replid, fork, evidence};
  };
  if (const auto fork = reach_of(forks, redis.replid)) {
    return leaving(epoch_of(forks, redis.replid), redis.replid, *fork, redis.offset,
                   Evidence::kProcess);
  }
  if (led.epoch == 0) return std::nullopt;
  const auto inherited =
      static_cast<std::uint64_t>(std::max<std::int64_t>(redis.second_offset, 1) - 1);
  if (redis.replid == led.replid) {
    const auto reach = reach_of(forks, redis.replid2);
    if (!reach || redis.offset <= inherited) return std::nullopt;
    return Split{led.epoch,    led.replid,    inherited,
                 redis.offset, redis.replid2, std::min(inherited, *reach)};
  }
  const auto fork = reach_of(forks, led.replid);
  if (!fork || redis.empty) return std::nullopt;
  if (redis.replid2 == led.replid) {
    return leaving(led.epoch, led.replid, *fork, inherited, Evidence::kSnapshot);
  }
  if (!redis.aof_mark) return std::nullopt;
  return leaving(led.epoch, led.replid, *fork, *fork, Evidence::kNone);
}

Standing standing_of(const Split& split, const std::vector<Fork>& forks) {
  if (const auto reach = reach_of(forks, split.replid)) {
    if (*reach == split.begin && split.begin == split.fork) return Standing::kApart;
    return *reach >= split.end ? Standing::kIncluded : Standing::kUnknown;
  }
  const auto reach = reach_of(forks, split.shared_replid);
  return reach && *reach >= split.fork ? Standing::kApart : Standing::kUnknown;
}

}  // namespace azimuth::merge
