#include "proxy/group/turn_runner.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "proxy/base/clock.h"

namespace azimuth {
namespace {

// Further rounds wait for the next iteration of the loop.
constexpr int kRoundsPerTurnMax = 8;

}  // namespace

void TurnRunner::start(Hooks hooks) {
  hooks_ = std::move(hooks);
  uv_timer_init(loop_, &timer_);
  timer_.data = this;
  timer_open_ = true;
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
  uv_update_time(loop_);  // the turn may have taken a while
  uv_timer_start(
      &timer_, [](uv_timer_t* timer) { static_cast<TurnRunner*>(timer->data)->hooks_.on_timer(); },
      round_requested_ ? 0 : std::max<std::uint64_t>(ms_until(next, now), 1), 0);
}

void TurnRunner::close() {
  if (std::exchange(closing_, true) || !started()) return;
  uv_close(reinterpret_cast<uv_handle_t*>(&timer_), [](uv_handle_t* handle) {
    static_cast<TurnRunner*>(handle->data)->timer_open_ = false;
  });
}

}  // namespace azimuth
