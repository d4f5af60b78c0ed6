// Lets a node's periodic work share its wake-ups. A "beat" is a turn in which the node sends a
// Renew or a Grant. Members and witnesses must wake for those anyway, and all at about the same
// time, so the datagrams that they send in a beat also arrive together.
//
// Invariants: a beat moves only the start of periodic work, never a deadline. Without beats, all
// work runs at its own interval. Pure.
#pragma once

#include <utility>

#include "conf/instant.h"

namespace azimuth {

// Returns when to run work that is `due` then, and may as well run more often than every
// `interval`. That is `beat` if most of the interval has passed. It is never later than `due`.
constexpr Instant join_beat(Instant beat, Instant due, Duration interval) {
  return due <= beat + milliseconds(interval.ms * 3 / 8) ? earlier_of(beat, due) : due;
}

// The schedule of work that should keep its rate. Its interval is usually a multiple of the time
// between beats. The work moves forward by a twentieth of its interval per run until it meets a
// beat, and then stays in step. Two runs are 9/10 to 21/20 of an interval apart.
class Periodic {
 public:
  explicit Periodic(Instant first = {}) : due_(first) {}

  Instant due() const { return due_; }
  void on_run(Instant now, Duration interval) {
    ran_ = now;
    interval_ = interval;
    in_step_ = std::exchange(joined_, false);
    // The next beat may come a moment late, and the timer should not fire just before it.
    due_ = now + (in_step_ ? interval + shift() : interval);
  }
  // Returns true if the work is now due.
  bool on_beat(Instant now) {
    joined_ = now >= ran_ + milliseconds(interval_.ms * 9 / 10);
    if (joined_) due_ = earlier_of(due_, now);
    if (!joined_ && !in_step_) due_ = earlier_of(due_, ran_ + interval_ - shift());
    return joined_;
  }

 private:
  Duration shift() const { return milliseconds(interval_.ms / 20); }

  Instant due_, ran_{};
  Duration interval_{};
  bool joined_ = false;   // a beat has made the work due
  bool in_step_ = false;  // the last run was in a beat
};

}  // namespace azimuth
