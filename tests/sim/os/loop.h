// A libuv loop in virtual time. The scheduler runs one iteration (a turn) whenever a real loop
// would wake up. The turn comes a few microseconds late, or sometimes up to a millisecond, as on a
// busy thread.
//
// Invariant: a turn has libuv's phases in libuv's order, and takes no time.
#pragma once

#include <uv.h>

#include <climits>
#include <memory>
#include <vector>

#include "tests/sim/os/program.h"

namespace azimuth::sim {

class Loop : public std::enable_shared_from_this<Loop> {
 public:
  Loop(Program& program, uv_loop_t* loop) : program_(program), loop_(loop) { update_time(); }
  static Loop& of(const uv_loop_t* loop) { return *static_cast<Loop*>(loop->internal_fields); }

  // --- handles
  void add(uv_handle_t* handle, uv_handle_type type);
  void start(uv_handle_t* handle);
  void stop(const uv_handle_t* handle) { std::erase(active_, handle); }
  bool is_active(const uv_handle_t* handle) const;
  void close(uv_handle_t* handle);
  bool has_handles() const { return handles_ != 0; }

  // --- turns
  void wake();
  void wake_if_ready();
  void turn();
  void await_turn(Thread& thread);
  void update_time();

  // If this many timers fire within a second, the loop is reported as spinning.
  unsigned timers_per_second_max = UINT_MAX;
  // The loop runs no iteration before this time. This simulates one blocked thread, while the
  // process's other threads keep running.
  Time busy_until = 0;

 private:
  void run_polls();
  void run_timers();
  template <class Handle, class Call>
  void for_each(uv_handle_type type, const Call& call);
  // Returns the ready events as libuv flags, such as UV_READABLE, or a negative error.
  int ready_events(const uv_poll_t* poll) const;
  uv_timer_t* next_timer() const;
  void sleep();

  Program& program_;
  uv_loop_t* const loop_;
  std::vector<uv_handle_t*> active_, closing_;  // in the order of the start() and close() calls
  std::size_t handles_ = 0;
  bool waking_ = false;
  Time alarm_ = 0;  // the earliest scheduled wakeup; meaningless once that time has passed
  unsigned turns_without_sleep_ = 0;
  std::uint64_t second_ = 0;
  unsigned timers_in_second_ = 0;
  Thread* awaiting_ = nullptr;
};

}  // namespace azimuth::sim
