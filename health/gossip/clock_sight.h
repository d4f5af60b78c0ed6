// Estimates how far another node's clock is ahead of this node's. The answer to a probe carries a
// timestamp, which was taken between the sending of the probe and the arrival of the answer. Pure.
#pragma once

#include <optional>

#include "conf/instant.h"

namespace azimuth {

class ClockSight {
 public:
  struct Ahead {
    Duration by;
    Duration give_or_take;
  };

  // `there` and `here` are the Unix times of the other node and of this one. `asked` and `now` are
  // the monotonic times at which the probe was sent and answered.
  void on_answer(Instant asked, Instant now, Duration there, Duration here);
  // Returns the estimate from the fastest recent answer, or nullopt before the first answer.
  const std::optional<Ahead>& ahead() const { return ahead_; }

 private:
  std::optional<Ahead> ahead_;
  Instant at_{};
};

// Returns whether this node's clock is so far ahead of the primary's that reads here would see keys
// expire too early. (A replica hides keys that have expired by its own clock.) `primary` is the
// primary's clock minus this node's clock. Pass nullopt if that difference is unknown, or if this
// node is the primary. `was_hasty` is the previous result, for hysteresis.
bool is_hasty(const std::optional<ClockSight::Ahead>& primary, bool was_hasty);

}  // namespace azimuth
