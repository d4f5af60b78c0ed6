// Writes to the disk on a thread of its own, so that a slow disk cannot stop the control thread.
// The control thread must keep renewing the primary's lease.
//
// Invariants: one save runs at a time. The destructor waits for that save. Owned by the control
// thread.
#pragma once

#include <functional>
#include <future>
#include <optional>

#include "conf/instant.h"
#include "conf/result.h"

namespace azimuth {

class BackgroundSave {
 public:
  // The control thread answers no other node while it waits for a save. So this time must stay well
  // below the delay at which other nodes count this node's answers as late.
  static constexpr Duration kHealthySave = milliseconds(20);

  // Starts `save`, and waits for it for at most `wait`. With a healthy disk the result is thus
  // ready at once. `save` runs on another thread, so it must not access data that the control
  // thread changes. Requires !pending().
  void start(std::function<Outcome()> save, Duration wait = kHealthySave);
  // Whether a save has been started, and its result has not been taken.
  bool pending() const { return result_.valid(); }
  // Returns the time at which the pending save was started, or kNever if there is none.
  Instant since() const { return pending() ? started_ : kNever; }
  // Returns the result of the pending save if that save has finished, and otherwise nullopt. Each
  // result is returned only once. Never waits for the saving thread.
  std::optional<Outcome> take_result();
  // Returns the time at which take_result() should be called again, or kNever if no save is
  // pending.
  Instant next_wakeup(Instant now) const { return pending() ? now + kPollEvery : kNever; }

 private:
  static constexpr Duration kPollEvery = milliseconds(5);

  std::future<Outcome> result_;
  Instant started_{};
};

}  // namespace azimuth
