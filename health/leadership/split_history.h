// Fork tables that end in the epochs of a split (conf/split_epoch.h).
//
// Invariant: what a split wrote never counts as progress in the majority's history. Elections and
// followers compare bases, so that no `quorum` write gives way to a split (I3, I5). Pure.
#pragma once

#include <optional>
#include <vector>

#include "conf/position.h"
#include "health/leadership/group_state.h"
#include "health/redis/local_redis.h"

namespace azimuth {

bool ends_in_split(const std::vector<Fork>& forks);

// The base of `position`: where its history left the last epoch that a majority led. A split that a
// majority has since continued is part of the majority's history.
Position base_of(const std::vector<Fork>& forks, Position position);

// Where the history in the memory of `redis` ends, in terms of `forks`.
std::optional<Position> position_of(const std::vector<Fork>& forks, const LocalRedis& redis);

// The table that describes the data of `redis`: the leader's, or the one that the node has kept.
const std::vector<Fork>& history_of(const GroupState& state, const LocalRedis& redis);

// `forks` up to `from`, such that forked() can add a split's epoch without dropping the base.
// Nothing if that is impossible.
std::optional<std::vector<Fork>> with_room_for_split(std::vector<Fork> forks, Position from);

}  // namespace azimuth
