// A timer for waits below a millisecond, which are too short for the loop's timers. It uses one
// file descriptor. Owned by the loop's thread.
#pragma once

#include <sys/timerfd.h>
#include <unistd.h>

#include <cerrno>
#include <cstdint>
#include <functional>
#include <utility>

#include "conf/result.h"
#include "proxy/net/polled_socket.h"

namespace azimuth {

class PreciseTimer {
 public:
  // Returns 0 or -errno. Does nothing to an open timer.
  int open(uv_loop_t* loop, std::function<void()> on_due) {
    if (poll_.is_open()) return 0;
    const int fd = ::timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
    if (fd < 0) return -errno;
    on_due_ = std::move(on_due);
    poll_.open(loop, fd, this);
    poll_.watch(Wire::kReadable, [](void* owner, int, int) {
      auto& self = *static_cast<PreciseTimer*>(owner);
      std::uint64_t times = 0;
      [[maybe_unused]] const ssize_t n = ::read(self.poll_.fd(), &times, sizeof(times));
      self.on_due_();
    });
    return 0;
  }
  // Starts or restarts the open timer. `at_us` is an absolute time above 0, on the scale of
  // monotonic_ns() / 1000.
  void start_at(std::uint64_t at_us) {
    itimerspec when{};
    when.it_value.tv_sec = static_cast<time_t>(at_us / 1'000'000);
    when.it_value.tv_nsec = static_cast<long>(at_us % 1'000'000 * 1000);
    AZIMUTH_CHECK(::timerfd_settime(poll_.fd(), TFD_TIMER_ABSTIME, &when, nullptr) == 0);
  }
  void close() { poll_.close(); }

 private:
  PolledSocket poll_;
  std::function<void()> on_due_;
};

}  // namespace azimuth
