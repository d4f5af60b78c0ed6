#include "health/merge/split.h"

#include <algorithm>

#include "conf/split_epoch.h"

namespace azimuth::merge {
namespace {

// Which lineage the data of `redis` is of, where it ends, and what shows that.
std::optional<Split> place_data(const std::vector<Fork>& forks, const LocalRedis& redis,
                                const Reign& reign) {
  const Fork led = reign.forks.empty() ? Fork{} : reign.forks.back();
  const auto ends_at = [&](std::uint64_t end, Evidence evidence) {
    return Split{.epoch = led.epoch, .replid = led.replid, .end = end, .evidence = evidence};
  };
  if (led.epoch != 0 && redis.replid == led.replid)
    return ends_at(redis.offset, Evidence::kProcess);
  if (const std::uint64_t epoch = epoch_of(forks, redis.replid); epoch != 0) {
    return Split{.epoch = epoch, .replid = redis.replid, .end = redis.offset};
  }
  if (led.epoch == 0 || redis.empty) return std::nullopt;
  if (redis.second_offset > 0) {  // only an RDB file gives a second lineage
    const auto end = static_cast<std::uint64_t>(redis.second_offset - 1);
    if (redis.replid2 == led.replid) return ends_at(end, Evidence::kSnapshot);
    if (reach_of(forks, redis.replid2) >= end) return std::nullopt;
    return ends_at(0, Evidence::kNone);
  }
  const AofMark mark = redis.aof_mark.value_or(AofMark{});
  return ends_at(mark.replid == led.replid ? mark.offset : 0, Evidence::kLog);
}

// Finds where the loser's history leaves `forks`, and where the part begins that this node keeps.
bool place_fork(Split& split, const std::vector<Fork>& forks, const Reign& reign) {
  if (const auto reach = reach_of(forks, split.replid)) {
    split.shared_replid = split.replid;
    split.shared_end = split.end;
    split.begin = split.fork = *reach;
    return true;
  }
  std::uint64_t kept = UINT64_MAX, left = UINT64_MAX;
  for (auto own = reign.forks.rbegin(); own != reign.forks.rend(); ++own) {
    if (own->epoch >= reign.since) kept = std::min(kept, own->begin);
    if (const auto reach = reach_of(forks, own->replid)) {
      split.shared_replid = own->replid;
      split.shared_end = left;
      split.fork = std::min(left, *reach);
      split.begin = std::max(split.fork, kept);
      return true;
    }
    left = std::min(left, own->begin);
  }
  // After many elections no shared lineage is left. A side's own epochs can still be filed.
  for (auto own = reign.forks.rbegin(); own != reign.forks.rend(); ++own) {
    if (!is_split_epoch(own->epoch)) break;
    split.begin = split.fork = own->begin;
  }
  return is_split_epoch(split.epoch);
}

}  // namespace

std::optional<std::uint64_t> reach_of(const std::vector<Fork>& forks, const std::string& replid) {
  const std::uint64_t epoch = epoch_of(forks, replid);
  if (epoch == 0) return std::nullopt;
  std::uint64_t reach = UINT64_MAX;
  for (const Fork& fork : forks) {
    if (fork.epoch > epoch) reach = std::min(reach, fork.begin);
  }
  return reach;
}

std::optional<Split> find_split(const std::vector<Fork>& forks, const LocalRedis& redis,
                                const Reign& reign) {
  std::optional<Split> split = redis.master ? place_data(forks, redis, reign) : std::nullopt;
  if (!split || !place_fork(*split, forks, reign)) return std::nullopt;
  split->saved = reign.saved_before;
  split->begin = std::max(split->begin, reign.saved_before);
  if (split->end > split->begin) return split;
  // It has written nothing itself, but what it inherited has yet to be filed.
  const bool is_unsaved = split->end == split->begin && split->end > reign.saved_before;
  if (is_unsaved && split->inherits() && split->evidence == Evidence::kProcess) return split;
  if (split->evidence < Evidence::kLog || split->begin == UINT64_MAX) return std::nullopt;
  split->end = split->begin;
  split->evidence = Evidence::kNone;
  return split;
}

std::optional<std::uint64_t> fork_in(const std::vector<Fork>& forks, const Split& split) {
  if (const auto reach = reach_of(forks, split.replid)) {
    return *reach <= split.begin ? reach : std::nullopt;
  }
  const auto reach = reach_of(forks, split.shared_replid);
  // A history that has more of the shared lineage by now may hold the beginning of the tail.
  if (!reach || std::min(*reach, split.shared_end) > split.begin) return std::nullopt;
  return std::min(*reach, split.shared_end);
}

bool is_included(const Split& split, const std::vector<Fork>& forks) {
  return !fork_in(forks, split) && reach_of(forks, split.replid) >= split.end;
}

}  // namespace azimuth::merge
