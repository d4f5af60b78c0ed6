// Decides which replicas of a shard a `quorum` write or a `strong` read waits for. README.md gives
// the reasons. Every `info` is a complete reply to INFO replication. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace azimuth::shards {

// Whether a primary lists a replica that has missed at least two acknowledgements in a row.
bool lists_silent_replica(std::string_view primary_info);

// Whether a replica answers, but gets nothing from its primary: its link is down, or has carried
// nothing since the replica came back `back_for_ms` ago (Server::back_ms). `listed_as_silent` is
// the result of lists_silent_replica() for its primary. False for an error or an empty reply.
bool is_unfed(std::string_view replica_info, bool listed_as_silent, uint64_t back_for_ms);

// The numbers of a shard's replicas, with regard to the primary's data of one moment.
struct ReplicaCounts {
  size_t connected = 0;  // The primary lists them. These may include redis-cli --replica.
  size_t unmarked = 0;   // The slot map lists them, and not as failed or diverged.
  size_t having = 0;     // They are unmarked, and have the data.
  size_t unfed = 0;      // They are unmarked, lack the data, and were unfed after that moment.
};
// Whether the wait is over. That always takes at least one copy.
bool has_enough_copies(const ReplicaCounts& counts);

}  // namespace azimuth::shards
