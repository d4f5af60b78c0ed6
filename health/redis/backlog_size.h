// Sizes the local Redis's replication backlog. The backlog should hold all writes made during
// BacklogRules::outage, so that a replica that is disconnected for that long needs no full resync.
//
// Invariants:
//   - The size is a power of two between `least` and `most`, so it seldom changes. A size that
//     azimuth chooses above `least` is kBacklogMarkBytes less. That tells it from an operator's
//     size after a restart or CONFIG REWRITE.
//   - If Redis has a maxmemory, the size is at most a tenth of it, since the backlog counts against
//     maxmemory. This limit overrides `least`, and a backlog that exceeds it shrinks at once.
//   - Except in a cache with an allkeys-* policy, the size is also at most a third of the memory
//     that the data will soon leave below maxmemory. So the backlog shrinks before Redis refuses a
//     write or evicts a key for it. This limit overrides only the default `least`.
//   - The backlog grows as soon as the measured write rate requires it. Within these limits, it
//     shrinks only after it has been far too large for a long time.
//   - The backlog never shrinks below the size in Redis's own configuration.
//
// Pure; owned by a RedisPilot.
//
// REDIS: since 7.0, a resized backlog keeps as much of its contents as fits. Older releases empty
// it on a resize (resizeReplicationBacklog in replication.c), so their backlog stays at `least`
// unless the data needs the memory.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "conf/instant.h"
#include "conf/limits.h"
#include "health/redis/memory_room.h"

namespace azimuth {

// Operators write sizes such as 2^n and 2^n - 1, but none that is this far below a power of two.
inline constexpr std::uint64_t kBacklogMarkBytes = 7380;

struct BacklogRules {
  Duration outage = seconds(60);
  std::uint64_t least = 16 * kMiB;
  // 0 means 256 MiB, or a tenth of the data if that is more and the memory can be spared.
  std::uint64_t most = 0;
};

// Returns the backlog size for a write rate of `bytes_per_s`. A `maxmemory` of 0 means no limit.
// `rules.most` must not be 0.
std::uint64_t backlog_bytes_for(const BacklogRules& rules, double bytes_per_s,
                                std::uint64_t maxmemory);

// Estimates the write rate from the offsets of one replication id. The estimate rises within
// seconds but takes minutes to fall, because a burst of writes is likely to recur.
class WriteRate {
 public:
  void on_offset(Instant now, std::string_view replid, std::uint64_t offset);
  // Call when the offset does not reflect the write rate, as while a replica catches up.
  void on_gap() { known_ = false; }
  double bytes_per_s() const { return rate_; }

 private:
  bool known_ = false;
  std::string replid_;
  Instant at_{};
  std::uint64_t offset_ = 0;
  double rate_ = 0;
};

// The largest backlog that leaves the data room to grow below maxmemory. This ceiling falls at
// once, but rises only after half a minute, so that a queue that fills and drains causes few
// resizes.
class BacklogCeiling {
 public:
  void on_memory(Instant now, const MemoryRoom& room);
  // Returns a power of two, or 0, or UINT64_MAX if the backlog need not yield to the data.
  std::uint64_t bytes() const { return bytes_; }

 private:
  std::uint64_t bytes_ = UINT64_MAX;
  Instant lowest_at_{};  // when the memory last allowed no more than `bytes_`
  // The data's size about a second before `seen_at_`, as a moving average.
  std::optional<double> earlier_data_bytes_;
  Instant seen_at_{};
};

class BacklogSizer {
 public:
  void set_rules(const BacklogRules& rules) { rules_ = rules; }
  const BacklogRules& rules() const { return rules_; }
  // Pass true to keep the backlog at its maximum size regardless of the write rate, so that it
  // lasts through a network split. Pass false to return to normal sizing.
  void stretch(bool wanted) { stretched_ = wanted; }
  // Pass true if the user has asked for merges, which read the backlog. A Redis that evicts keys is
  // usually full, so its backlog then keeps its size, as that of a cache does.
  void serve_merges(bool wanted) { serves_merges_ = wanted; }
  // Pass true while another member restarts. The backlog then takes what memory can be spared, up
  // to `most`, or else to about the size of the data. Beyond that size, a full copy is cheaper.
  void await_member(bool awaited) { awaits_member_ = awaited; }
  void on_memory(const MemoryRoom& room) { room_ = room; }
  // Call when Redis has restarted, since the new process has the size from its configuration.
  void forget();
  // Sets the size that Redis had before any azimuth changed it, which is thus the operator's.
  void set_found(std::uint64_t bytes) { found_ = bytes; }
  // Reports the current repl-backlog-size. `resizable` is true if this Redis keeps the backlog's
  // contents on a resize.
  //
  // If the operator has set the size, the backlog never shrinks below it. The first size reported
  // may come from an earlier azimuth process instead. That size counts as the operator's only if
  // azimuth could not have chosen it. Otherwise the size that was found is the minimum.
  void on_size(std::uint64_t bytes, bool resizable);
  void on_rate(Instant now, double bytes_per_s, std::uint64_t maxmemory);

  // Returns the size that the backlog should have, in bytes, or 0 if that is not known yet.
  std::uint64_t wanted() const { return wanted_; }
  // Returns the size that counts as the operator's, in bytes, or 0 if that is not known yet.
  std::uint64_t operators_bytes() const { return floor_; }
  // Whether wanted() is less than the current size.
  bool shrinks() const { return size_ != 0 && wanted_ < size_; }

 private:
  BacklogRules present_rules() const;
  std::uint64_t affordable_bytes() const;
  std::uint64_t allowed_by_data(std::uint64_t part) const;

  BacklogRules rules_;
  MemoryRoom room_;
  BacklogCeiling ceiling_;
  std::uint64_t size_ = 0;   // the current size in bytes
  std::uint64_t floor_ = 0;  // Redis's own size or the operator's, used as the minimum
  std::uint64_t found_ = 0;
  std::uint64_t wanted_ = 0;
  std::uint64_t size_before_wait_ = 0;  // the size to return to after await_member(); else 0
  bool resizable_ = false;
  bool stretched_ = false;
  bool serves_merges_ = false;
  bool awaits_member_ = false;
  bool inherited_ = true;  // the Redis process was running before this azimuth process
  Instant plenty_since_ = kNever;
};

}  // namespace azimuth
