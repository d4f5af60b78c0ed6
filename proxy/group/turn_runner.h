// Runs its owner's state machines on the event loop. One run is called a turn, and consists of
// rounds. Each round carries out what the state machines have decided. A round can give the state
// machines new input, in which case another round follows.
//
// Invariants: turns never nest, and run only between start() and close(). A turn has a bounded
// number of rounds, so it cannot starve the loop. Owned by the control thread.
#pragma once

#include <functional>

#include "conf/instant.h"
#include "proxy/base/event_loop.h"

namespace azimuth {

class TurnRunner {
 public:
  struct Hooks {
    std::function<void(Instant now)> round;
    // Called after each turn. Returns the time at which `on_timer` should be called.
    std::function<Instant(Instant now)> next_wakeup;
    std::function<void()> on_timer;
  };

  explicit TurnRunner(uv_loop_t* loop) : loop_(loop) {}

  void start(Hooks hooks);
  // Runs a turn now. Called from inside a turn, it only requests another round.
  void run();
  // Schedules `on_timer` within a few milliseconds, so that frequent events share one turn.
  void run_soon();
  // Adds a round to the turn in progress.
  void request_round() { round_requested_ = true; }
  // Stops the timer and prevents further turns. It is safe to call this more than once.
  void close();

  uv_loop_t* loop() const { return loop_; }
  bool started() const { return hooks_.round != nullptr; }
  bool closing() const { return closing_; }

 private:
  uv_loop_t* loop_;
  Hooks hooks_;
  Timer timer_;
  bool closing_ = false;
  bool running_ = false;
  bool round_requested_ = false;
};

}  // namespace azimuth
