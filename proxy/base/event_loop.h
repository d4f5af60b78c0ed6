// A thread's event loop, and its timers. The data path waits and tells the time only through these,
// base/clock.h and net/wire.h. Used on the loop's thread.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <utility>

namespace azimuth {

class EventLoop : public uv_loop_t {
 public:
  explicit EventLoop(void* owner);
  // Everything on the loop must be closed by now.
  ~EventLoop();
  EventLoop(const EventLoop&) = delete;
  EventLoop& operator=(const EventLoop&) = delete;
  static void* owner_of(const uv_loop_t* loop) { return loop->data; }

  // Turns until finish() was called and nothing is left to wait for. Each turn ends with
  // `before_sleep`, until then.
  void run(std::function<void()> before_sleep);
  void finish();
  bool finished() const {
    return uv_is_closing(reinterpret_cast<const uv_handle_t*>(&turn_end_)) != 0;
  }
  // Monotonic. It stands still during a turn.
  std::uint64_t now_ms() const { return uv_now(this); }

 private:
  uv_prepare_t turn_end_{};
  std::function<void()> before_sleep_;
};

// Calls a function later, once or again and again. That function may close or destroy the timer.
// A running timer keeps its loop from ending, and the loop must turn once more after close().
class Timer {
 public:
  Timer() = default;
  Timer(uv_loop_t* loop, std::function<void()> on_due) { open(loop, std::move(on_due)); }
  ~Timer() { close(); }
  Timer(const Timer&) = delete;
  Timer& operator=(const Timer&) = delete;

  // Does nothing to an open timer.
  void open(uv_loop_t* loop, std::function<void()> on_due);
  bool is_open() const { return handle_ != nullptr; }
  // The calls below do nothing to a closed timer.
  void close();
  // Replaces what was set. With an `every_ms` of 0 it is due once.
  void start(std::uint64_t after_ms, std::uint64_t every_ms = 0);
  // As start(), unless it is due by then anyway.
  void start_within(std::uint64_t ms);
  void stop();
  bool running() const;

 private:
  struct Handle : uv_timer_t {
    std::function<void()> on_due;
  };
  Handle* handle_ = nullptr;  // freed by the loop
};

}  // namespace azimuth
