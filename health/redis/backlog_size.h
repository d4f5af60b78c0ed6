// How large the local Redis's backlog should be: large enough for what is written during an outage
// that replicas should survive without a full copy.
//
// Invariants:
//   - The size is a power of two between `least` and `most`, so it seldom changes.
//   - Where Redis has a maxmemory, it is at most a tenth of that, since the backlog counts against
//     it. This takes precedence over `least`, and a backlog that has become too large for it
//     shrinks at once.
//   - It grows as soon as the measured rate requires it. It shrinks only after a long time in
//     which far less was needed, and never below what somebody else has set.
//
// Pure; owned by a RedisPilot.
//
// REDIS: since 7.0 a resized backlog keeps what it holds, as far as that fits. Before, a resize
// empties it, so there it stays at `least` (resizeReplicationBacklog in replication.c).
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "conf/instant.h"
#include "conf/limits.h"

namespace azimuth {

struct BacklogRules {
  Duration outage = seconds(60);
  std::uint64_t least = 16 * kMiB;
  std::uint64_t most = 256 * kMiB;
};

// For that rate; `maxmemory` 0: none.
std::uint64_t backlog_bytes_for(const BacklogRules& rules, double bytes_per_s,
                                std::uint64_t maxmemory);

// A rate of writes, from the offsets of one history. It follows a rise within seconds and forgets
// it within minutes: what was written once in that manner will be again.
class WriteRate {
 public:
  void on_offset(Instant now, std::string_view replid, std::uint64_t offset);
  // The offset has moved, or will, for other reasons than writes.
  void on_gap() { known_ = false; }
  double bytes_per_s() const { return rate_; }

 private:
  bool known_ = false;
  std::string replid_;
  Instant at_{};
  std::uint64_t offset_ = 0;
  double rate_ = 0;
};

class BacklogSizer {
 public:
  void set_rules(const BacklogRules& rules) { rules_ = rules; }
  const BacklogRules& rules() const { return rules_; }
  // While a split may last, the backlog is as large as it may be, whatever the rate.
  void stretch(bool wanted) { stretched_ = wanted; }
  // Another process of Redis: it has read its own configuration.
  void forget();
  // What the setting is now; `resizable`: without losing what it holds. What it is at first may
  // have been set by an azimuth before this one: a size that we would set is no floor then.
  void on_size(std::uint64_t bytes, bool resizable);
  void on_rate(Instant now, double bytes_per_s, std::uint64_t maxmemory);

  // What it is to be; 0: not known yet.
  std::uint64_t wanted() const { return wanted_; }
  // ... which is less than it is.
  bool shrinks() const { return size_ != 0 && wanted_ < size_; }

 private:
  BacklogRules rules_;
  std::uint64_t size_ = 0;    // as it is
  std::uint64_t floor_ = 0;   // as somebody else has set it
  std::uint64_t wanted_ = 0;  // as it should be
  bool resizable_ = false;
  bool stretched_ = false;
  bool inherited_ = true;  // this process of Redis was there before us
  Instant plenty_since_ = kNever;
};

}  // namespace azimuth
