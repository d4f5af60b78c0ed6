// Tracks how far the local Redis's append-only file reaches. An AOF keeps no replication id or
// offset, so after a power cut only this mark lets an election compare it with an RDB file.
//
// The mark is a lower bound: it trails Redis by the time that `appendfsync everysec` needs, and an
// outdated mark is still true. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "conf/instant.h"

namespace azimuth {

struct LocalRedis;

struct AofMark {
  std::string replid;  // empty: nothing is known to be in the file yet
  std::uint64_t offset = 0;

  friend bool operator==(const AofMark&, const AofMark&) = default;
};

// The mark as one line of text. Truncated or malformed text decodes to no mark.
std::string encode(const AofMark& mark);
std::optional<AofMark> decode_aof_mark(std::string_view text);

enum class AofState : std::uint8_t {
  kOff,
  // A write has failed, or a rewrite is due or running. After a full sync the file lacks the new
  // data until its rewrite ends, and INFO does not tell that rewrite from others.
  kUncertain,
  kCurrent,
};

class AofTracker {
 public:
  // How long Redis must have held an offset before it counts as flushed.
  static constexpr Duration kFlushTime = seconds(2);

  // `saved` is the mark from before this process started.
  explicit AofTracker(std::optional<AofMark> saved = {}) : mark_(std::move(saved)) {}

  // Call with each answer to INFO.
  void observe(Instant now, const LocalRedis& redis, AofState state);

  // No mark: Redis has no AOF, or has not been seen in the group with it.
  const std::optional<AofMark>& mark() const { return mark_; }

 private:
  struct Sample {
    AofMark mark;
    std::string run_id;
    Instant taken;
  };

  std::optional<AofMark> mark_;
  std::optional<Sample> next_;  // becomes the mark after kFlushTime
};

}  // namespace azimuth
