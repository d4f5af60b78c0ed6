// What a member reports about its data in an election. holding.h turns these messages into the
// description that the coordinator compares. Pure.
#pragma once

#include "health/leadership/group_state.h"
#include "health/leadership/leadership_messages.h"

namespace azimuth {

// Returns a member's Promise, with only the fields that follow from its saved state and its data.
// `is_final` says that Redis is fenced and replicates from nobody, so that its offset stands.
Promise promise_about(const GroupState& state, const LocalRedis& redis, bool is_final);
// The same for a ProbeReply.
ProbeReply reply_about(const GroupState& state, const LocalRedis& redis);

// Whether Redis is known to hold every write that it has acknowledged. Only the process recorded in
// state.intact_run_id qualifies, because a restart may lose writes.
bool is_intact(const GroupState& state, const LocalRedis& redis);
// Whether Redis holds the file of a restore that has not completed. Elections take it for empty.
bool holds_untaken(const GroupState& state, const LocalRedis& redis);
// Returns the last epoch that the node has accepted from a leader with a majority.
std::uint64_t majority_epoch(const GroupState& state);

}  // namespace azimuth
