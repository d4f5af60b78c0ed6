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

struct StreamOffset {
  std::string replid;
  std::uint64_t offset = 0;

  friend bool operator==(const StreamOffset&, const StreamOffset&) = default;
};

struct AofMark {
  std::string replid;  // empty: nothing is known to be in the file yet
  std::uint64_t offset = 0;
  // Where a primary was last seen while it appended, at most kReachedEvery ago, or exactly once it
  // is fenced. Another member's mark lies beyond this only if that member lived longer, or this
  // disk was put back in time. A replica that has outlived its link by kFlushTime repeats its mark
  // here: the file ends there. Without a replid: the file may lack a full copy. None: no such limit
  // is known.
  std::optional<StreamOffset> reached = {};
  // All keys had been deleted when Redis was last seen. A rewritten file then looks like a lost
  // one, and either holds the same, unless it has shrunk since.
  bool empty = false;
  // A primary's offset less the size of its file, modulo 2^64. Both grow alike, so after a restart
  // the size tells where the file ends, but for pings and messages since and unless it was
  // rewritten.
  std::optional<StreamOffset> start = {};

  friend bool operator==(const AofMark&, const AofMark&) = default;
};

// The texts of three files: the mark's offset, `reached`, and what the file's size means (`start`
// and `empty`). Truncated or malformed text decodes to none.
std::string encode(const AofMark& mark);
std::string encode(const StreamOffset& at);
std::string encode_size(const AofMark& mark);
std::optional<AofMark> decode_aof_mark(std::string_view text, std::string_view reached = {},
                                       std::string_view size = {});

enum class AofState : std::uint8_t {
  kOff,
  kBlank,  // as kCurrent, and the file holds nothing: Redis has just made it
  // A write has failed, or a rewrite is due or running. After a full sync the file lacks the new
  // data until its rewrite ends, and INFO does not tell that rewrite from others.
  kUncertain,
  kCurrent,
};

class AofTracker {
 public:
  // How long Redis must have held an offset before it counts as flushed.
  static constexpr Duration kFlushTime = seconds(2);
  static constexpr Duration kReachedEvery = milliseconds(500);  // the rest is for a slow disk

  // `saved` is the mark from before this process started.
  explicit AofTracker(std::optional<AofMark> saved = {}) : mark_(std::move(saved)) {}

  // Call with each answer to INFO. `start`: as in AofMark, from that very answer.
  void observe(Instant now, const LocalRedis& redis, AofState state, std::uint64_t start = 0);

  // No mark: Redis has no AOF, or has not been seen in the group with it.
  const std::optional<AofMark>& mark() const { return mark_; }

 private:
  void note_reached(Instant now, const LocalRedis& redis, bool current, std::uint64_t start);

  struct Sample {
    StreamOffset at;
    std::string run_id;
    Instant taken;
  };

  std::optional<AofMark> mark_;
  std::optional<Sample> next_;  // becomes the mark after kFlushTime
  std::optional<Sample> latest_;  // the present offset, and since when Redis has held it
  Instant reached_at_{}, linked_at_{};
};

}  // namespace azimuth
