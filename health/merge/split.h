// Whether a Redis holds writes that the group's history lacks, and where the two parted.
//
// Invariant: only the Redis of a former primary of this group has a split (I5). Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "health/group_state.h"
#include "health/local_redis.h"

namespace azimuth::merge {

// What shows that a Redis is past the fork. The numbers are stored in files.
enum class Evidence : std::uint8_t {
  kProcess,   // it is the very process that led, and may still have its tail in the backlog
  kSnapshot,  // it has restarted from an RDB file that ends past the fork
  kNone,      // it has restarted from an append-only file, which keeps no offset
};

struct Split {
  std::uint64_t epoch = 0;  // that the loser led
  std::string replid;       // of that epoch
  std::uint64_t begin = 0;  // the tail lies between these offsets
  std::uint64_t end = 0;
  // The last lineage and offset that both sides share. They differ from `replid` and `begin` if the
  // group has dropped the loser's whole epoch.
  std::string shared_replid;
  std::uint64_t fork = 0;
  Evidence evidence = Evidence::kProcess;

  // The same in each attempt to merge this tail.
  std::string id() const { return replid.substr(0, 16) + "-" + std::to_string(begin); }
};

// `forks`: the history of the primary that `redis` is about to follow. `led`: the epoch that this
// node led last, unless it has followed since; else epoch 0. `redis` must be fenced.
std::optional<Split> find_split(const std::vector<Fork>& forks, const LocalRedis& redis,
                                const Fork& led);

// Elections go on while a tail waits to be merged.
enum class Standing : std::uint8_t {
  kApart,     // the history still leaves the tail's at the same offset
  kIncluded,  // the loser was elected after all, so its tail is part of the history
  kUnknown,
};
Standing standing_of(const Split& split, const std::vector<Fork>& forks);

}  // namespace azimuth::merge
