#include "tests/sim/os/loop.h"

#include <algorithm>
#include <tuple>

#include "tests/sim/os/thread.h"

namespace azimuth::sim {
namespace {

constexpr unsigned kTurnsWithoutSleepMax = 20'000;

}  // namespace

// --- handles -------------------------------------------------------------------------------------

void Loop::add(uv_handle_t* handle, uv_handle_type type) {
  handle->loop = loop_;
  handle->type = type;
  ++handles_;
}

void Loop::start(uv_handle_t* handle) {
  if (!is_active(handle)) active_.push_back(handle);
}

bool Loop::is_active(const uv_handle_t* handle) const {
  return std::find(active_.begin(), active_.end(), handle) != active_.end();
}

void Loop::close(uv_handle_t* handle) {
  stop(handle);
  closing_.push_back(handle);
}

// --- a turn --------------------------------------------------------------------------------------

// Runs one iteration, starting at the point where libuv wakes from its poll.
void Loop::turn() {
  const Program::Running running(program_);
  update_time();
  run_polls();
  for_each<uv_async_t>(UV_ASYNC, [](uv_async_t* async) {
    if (std::exchange(async->pending, 0) != 0) async->async_cb(async);
  });
  for_each<uv_check_t>(UV_CHECK, [](uv_check_t* check) { check->check_cb(check); });
  for (uv_handle_t* const closed : std::exchange(closing_, {})) {
    --handles_;
    if (closed->close_cb != nullptr) closed->close_cb(closed);
  }
  run_timers();
  for_each<uv_idle_t>(UV_IDLE, [](uv_idle_t* idle) { idle->idle_cb(idle); });
  for_each<uv_prepare_t>(UV_PREPARE, [](uv_prepare_t* prepare) { prepare->prepare_cb(prepare); });
  sleep();
}

void Loop::await_turn(Thread& thread) {
  sleep();
  awaiting_ = &thread;
  thread.suspend();
  awaiting_ = nullptr;
}

void Loop::update_time() {
  loop_->time = static_cast<std::uint64_t>(program_.clock.at(program_.tcp.scheduler.now()).ms);
}

template <class Handle, class Call>
void Loop::for_each(uv_handle_type type, const Call& call) {
  std::vector<uv_handle_t*> due;
  for (uv_handle_t* const each : active_) {
    if (each->type == type) due.push_back(each);
  }
  for (uv_handle_t* const each : due) {
    if (is_active(each)) call(reinterpret_cast<Handle*>(each));
  }
}

int Loop::ready_events(const uv_poll_t* poll) const {
  const int events = program_.file(poll->io_watcher.fd)->events();
  if ((events & POLLERR) != 0) return UV_EBADF;
  const int ready = ((events & POLLIN) != 0 ? UV_READABLE : 0) |
                    ((events & POLLOUT) != 0 ? UV_WRITABLE : 0) |
                    ((events & POLLRDHUP) != 0 ? UV_DISCONNECT : 0);
  return ready & static_cast<int>(poll->io_watcher.pevents);
}

// Like epoll, this collects all ready events first and then reports them in any order. So an event
// may be stale when its callback runs.
void Loop::run_polls() {
  std::vector<std::pair<uv_poll_t*, int>> ready;
  for_each<uv_poll_t>(UV_POLL, [&](uv_poll_t* poll) {
    const int events = ready_events(poll);
    if (events == 0) return;
    ready.emplace_back(poll, events);
    std::swap(ready.back(), ready[program_.tcp.random.below(ready.size())]);
  });
  for (const auto& [poll, events] : ready) {
    const auto* const handle = reinterpret_cast<uv_handle_t*>(poll);
    if (!is_active(handle)) continue;
    if (events < 0) {
      stop(handle);
      poll->poll_cb(poll, events, 0);
    } else if (const int wanted = events & static_cast<int>(poll->io_watcher.pevents)) {
      poll->poll_cb(poll, 0, wanted);
    }
  }
}

uv_timer_t* Loop::next_timer() const {
  const auto rank = [](const uv_timer_t* of) { return std::tie(of->timeout, of->start_id); };
  uv_timer_t* next = nullptr;
  for (uv_handle_t* const each : active_) {
    auto* const timer = reinterpret_cast<uv_timer_t*>(each);
    if (each->type == UV_TIMER && (next == nullptr || rank(timer) < rank(next))) next = timer;
  }
  return next;
}

void Loop::run_timers() {
  for (uv_timer_t* timer = nullptr; (timer = next_timer()) && timer->timeout <= loop_->time;) {
    const auto second = loop_->time / 1000;
    if (std::exchange(second_, second) != second) timers_in_second_ = 0;
    if (++timers_in_second_ == timers_per_second_max) return program_.on_spin();
    uv_timer_stop(timer);
    if (timer->repeat != 0) uv_timer_start(timer, timer->timer_cb, timer->repeat, timer->repeat);
    timer->timer_cb(timer);
  }
}

// --- between turns -------------------------------------------------------------------------------

void Loop::sleep() {
  wake_if_ready();
  turns_without_sleep_ = waking_ ? turns_without_sleep_ + 1 : 0;
  if (turns_without_sleep_ == kTurnsWithoutSleepMax) program_.on_spin();
  const uv_timer_t* const timer = next_timer();
  if (timer == nullptr || waking_) return;
  Scheduler& scheduler = program_.tcp.scheduler;
  const Time due = program_.clock.when({static_cast<std::int64_t>(timer->timeout)});
  if (alarm_ > scheduler.now() && alarm_ <= due) return;
  alarm_ = due;
  scheduler.at(due, [weak = weak_from_this(), due] {
    if (const auto loop = weak.lock(); loop && loop->alarm_ == due) loop->wake();
  });
}

void Loop::wake_if_ready() {
  const auto is_ready = [this](uv_handle_t* each) {
    return each->type == UV_IDLE ||
           (each->type == UV_POLL && ready_events(reinterpret_cast<uv_poll_t*>(each)) != 0);
  };
  if (!waking_ && (!closing_.empty() || std::ranges::any_of(active_, is_ready))) wake();
}

void Loop::wake() {
  if (program_.killed() || std::exchange(waking_, true)) return;
  Random& random = program_.tcp.random;
  const Time delay = random.between(us(5), random.chance(0.05) ? ms(1) : us(50));
  Scheduler& scheduler = program_.tcp.scheduler;
  scheduler.at(std::max(scheduler.now(), busy_until) + delay, [weak = weak_from_this()] {
    if (weak.expired()) return;
    weak.lock()->program_.standstill.run([weak] {
      const std::shared_ptr<Loop> loop = weak.lock();
      if (!loop) return;
      loop->waking_ = false;
      if (loop->program_.killed()) return;
      loop->turn();
      if (loop->awaiting_ != nullptr) loop->awaiting_->resume();
    });
  });
}

}  // namespace azimuth::sim
