#include "health/leadership/split_history.h"

#include <algorithm>
#include <iterator>

#include "conf/defects.h"
#include "conf/limits.h"
#include "conf/split_epoch.h"

namespace azimuth {
namespace {

// The first of the split epochs in which `forks` ends; its end if there are none.
std::vector<Fork>::const_iterator start_of_split(const std::vector<Fork>& forks) {
  const auto of_majority = [](const Fork& fork) { return !is_split_epoch(fork.epoch); };
  return std::find_if(forks.rbegin(), forks.rend(), of_majority).base();
}

}  // namespace

bool ends_in_split(const std::vector<Fork>& forks) {
  return !forks.empty() && is_split_epoch(forks.back().epoch);
}

Position base_of(const std::vector<Fork>& forks, Position position) {
  const auto split = start_of_split(forks);
  if (split == forks.end() || position.epoch < split->epoch) return position;
  if (defective(Defect::kSplitOutranks)) return position;
  if (split == forks.begin()) return {};
  return {std::prev(split)->epoch, split->begin};
}

const std::vector<Fork>& history_of(const GroupState& state, const LocalRedis& redis) {
  const std::vector<Fork>& kept = state.split.kept;
  if (kept.empty()) return state.forks;
  // A Redis that has restarted from its AOF has an id that neither table knows.
  const bool is_listed = epoch_of(kept, redis.replid) + epoch_of(state.forks, redis.replid) != 0;
  const StreamOffset own = is_listed || !redis.aof_mark
                               ? StreamOffset{redis.replid, redis.offset}
                               : StreamOffset{redis.aof_mark->replid, redis.aof_mark->offset};
  const auto base_in = [&](const std::vector<Fork>& forks) -> std::optional<Position> {
    const std::optional<Position> at = position_of(forks, own.replid, own.offset, {}, -1);
    return at ? std::optional(base_of(forks, *at)) : std::nullopt;
  };
  // A lineage may span several epochs. If both tables have it, one may not know of the later ones.
  return base_in(state.forks) > base_in(kept) ? state.forks : kept;
}

std::optional<std::vector<Fork>> with_room_for_split(std::vector<Fork> forks, Position from) {
  std::erase_if(forks, [&](const Fork& fork) { return fork.epoch > from.epoch; });
  const auto split = start_of_split(forks);
  if (split == forks.begin()) return std::nullopt;
  if (forks.size() < kForksMax || split - forks.cbegin() > 1) return forks;
  // Of two epochs with one primary, the second can go without changing where lineages part.
  const auto twice = std::ranges::adjacent_find(split, forks.cend(), {}, &Fork::replid);
  if (twice == forks.end()) return std::nullopt;
  forks.erase(std::next(twice));
  return forks;
}

}  // namespace azimuth
