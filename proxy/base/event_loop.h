// A thread's event loop, and its timers. Code that serves clients uses only this file, base/clock.h
// and net/wire.h to wait for events and to read the time. Used on the loop's thread.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <utility>

namespace azimuth {

class EventLoop : public uv_loop_t {
 public:
  explicit EventLoop(void* owner);
  // All timers and sockets on the loop must be closed before the loop is destroyed.
  ~EventLoop();
  EventLoop(const EventLoop&) = delete;
  EventLoop& operator=(const EventLoop&) = delete;
  static void* owner_of(const uv_loop_t* loop) { return loop->data; }

  // Runs the loop until finish() has been called and nothing is left to wait for. Until finish(),
  // each iteration ends with a call of `before_sleep`.
  void run(std::function<void()> before_sleep);
  void finish();
  bool finished() const {
    return uv_is_closing(reinterpret_cast<const uv_handle_t*>(&turn_end_)) != 0;
  }
  // Returns the loop's cached monotonic time, which does not advance during an iteration.
  std::uint64_t now_ms() const { return uv_now(this); }

 private:
  uv_prepare_t turn_end_{};
  std::function<void()> before_sleep_;
};

// A one-shot or repeating timer. The callback may close or destroy the timer. A running timer keeps
// its loop alive, and the loop must run one more iteration after close().
class Timer {
 public:
  Timer() = default;
  Timer(uv_loop_t* loop, std::function<void()> on_due) { open(loop, std::move(on_due)); }
  ~Timer() { close(); }
  Timer(const Timer&) = delete;
  Timer& operator=(const Timer&) = delete;

  // Attaches the timer to `loop`, without starting it. Does nothing if the timer is already open.
  void open(uv_loop_t* loop, std::function<void()> on_due);
  bool is_open() const { return handle_ != nullptr; }
  // The calls below do nothing to a closed timer.
  void close();
  // Starts or restarts the timer. If `every_ms` is 0, the timer fires only once.
  void start(std::uint64_t after_ms, std::uint64_t every_ms = 0);
  // Like start(), but leaves the timer alone if it will fire within `ms` anyway.
  void start_within(std::uint64_t ms);
  void stop();
  bool running() const;

 private:
  struct Handle : uv_timer_t {
    std::function<void()> on_due;
  };
  Handle* handle_ = nullptr;  // After close(), a callback of the loop frees the handle.
};

}  // namespace azimuth
