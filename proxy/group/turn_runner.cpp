#include "proxy/group/turn_runner.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "proxy/base/clock.h"

namespace azimuth {
namespace {

// One call of run() (a "turn") calls the `round` hook at most this many times, so that a turn
// cannot starve the event loop. Further rounds wait for the loop's next iteration.
constexpr int kRoundsPerTurnMax = 8;
constexpr std::uint64_t kSoonMs = 5;

}  // namespace

void TurnRunner::start(Hooks hooks) {
  hooks_ = std::move(hooks);
  timer_.open(loop_, hooks_.on_timer);
}

void TurnRunner::run() {
  if (closing_ || !started()) return;
  if (running_) return request_round();
  running_ = true;
  int rounds = 0;
  do {
    round_requested_ = false;
    hooks_.round(clock_now());
  } while (round_requested_ && ++rounds < kRoundsPerTurnMax);
  running_ = false;

  const Instant now = clock_now();
  const Instant next = hooks_.next_wakeup(now);
  // Refresh libuv's cached time before setting the timer, since the turn may have taken a while.
  uv_update_time(loop_);
  timer_.start(round_requested_ ? 0 : std::max<std::uint64_t>(ms_until(next, now), 1));
}

void TurnRunner::run_soon() { running_ ? request_round() : timer_.start_within(kSoonMs); }

void TurnRunner::close() {
  closing_ = true;
  timer_.close();
}

}  // namespace azimuth
