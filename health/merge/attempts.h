// Decides when a merge stops trying. An attempt has no deadline of its own: it fails once Redis
// falls silent, so a running attempt is making progress. Pure.
#pragma once

#include <algorithm>
#include <cstdint>

#include "conf/instant.h"

namespace azimuth::merge {

// A member's effort to save its unreplicated writes. The member cannot replicate meanwhile.
struct SaveEffort {
  Duration taken{};        // since the writes were found
  bool running = false;    // an attempt is under way
  bool needed = false;     // `quorum` writes cannot complete without this member
  bool will_merge = true;  // false if an attempt has failed, or the writes would only be logged

  // Whether to take a snapshot instead. Only waiting `quorum` writes cut a running attempt short.
  bool is_overdue() const {
    return (needed || !running) && taken > seconds(needed && !will_merge ? 5 : 60);
  }
};

// Counts the attempts that have failed since the last progress.
class FailedAttempts {
 public:
  // `keys_done` is how far the attempt got. A merge resumes, so a new record restarts the count.
  void add(std::uint64_t keys_done) {
    count_ = keys_done > keys_done_most_ ? 1 : std::min(count_ + 1, kCountMax);
    keys_done_most_ = std::max(keys_done_most_, keys_done);
  }
  bool any() const { return count_ != 0; }
  // Whether the next attempt is the last. The pauses until then add up to about five minutes.
  bool exhausted() const { return count_ == kCountMax; }
  // Returns the pause before the next attempt.
  Duration pause() const { return milliseconds(kPauseStepMs * count_); }

 private:
  static constexpr std::int64_t kCountMax = 50, kPauseStepMs = 250;

  std::int64_t count_ = 0;
  std::uint64_t keys_done_most_ = 0;
};

}  // namespace azimuth::merge
