#include "proxy/base/event_loop.h"

#include <sys/syscall.h>

#include <cerrno>

#include "conf/result.h"

namespace azimuth {

// Replaces libc's syscall() in order to refuse io_uring_setup. Since 1.45, libuv opens an io_uring
// for each loop through syscall(), and since 1.50 no option prevents that. A seccomp filter could
// then kill azimuth, even if the setting node.io turns io_uring off. The workers' own io_urings
// still work, because liburing bypasses libc on these two architectures. The symbol is weak,
// because tests/cmake/tsan_close.cpp also replaces syscall().
#if defined(__x86_64__) || defined(__aarch64__)
[[gnu::weak, gnu::visibility("default")]] long syscall_without_rings(long number, long a, long b,
                                                                     long c, long d, long e,
                                                                     long f) asm("syscall");

long syscall_without_rings(long number, long a, long b, long c, long d, long e, long f) {
  long result = -ENOSYS;
  if (number != SYS_io_uring_setup) {
#ifdef __x86_64__
    register long r10 asm("r10") = d, r8 asm("r8") = e, r9 asm("r9") = f;
    asm volatile("syscall"
                 : "=a"(result)
                 : "a"(number), "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8), "r"(r9)
                 : "rcx", "r11", "memory");
#else
    register long x8 asm("x8") = number, x0 asm("x0") = a, x1 asm("x1") = b, x2 asm("x2") = c,
                     x3 asm("x3") = d, x4 asm("x4") = e, x5 asm("x5") = f;
    asm volatile("svc 0"
                 : "+r"(x0)
                 : "r"(x8), "r"(x1), "r"(x2), "r"(x3), "r"(x4), "r"(x5)
                 : "memory");
    result = x0;
#endif
  }
  if (result >= 0 || result < -4095) return result;  // the kernel's errors are -1 to -4095
  errno = static_cast<int>(-result);
  return -1;
}
#endif

EventLoop::EventLoop(void* owner) : uv_loop_t{} {
  AZIMUTH_CHECK(uv_loop_init(this) == 0);
  data = owner;
  uv_prepare_init(this, &turn_end_);
}

EventLoop::~EventLoop() {
  uv_run(this, UV_RUN_NOWAIT);  // frees the timers that were closed after run()
  AZIMUTH_CHECK(uv_loop_close(this) == 0);
}

void EventLoop::run(std::function<void()> before_sleep) {
  before_sleep_ = std::move(before_sleep);
  uv_prepare_start(&turn_end_, [](uv_prepare_t* handle) {
    static_cast<EventLoop*>(handle->loop)->before_sleep_();
  });
  uv_run(this, UV_RUN_DEFAULT);
}

void EventLoop::finish() { uv_close(reinterpret_cast<uv_handle_t*>(&turn_end_), nullptr); }

void Timer::open(uv_loop_t* loop, std::function<void()> on_due) {
  if (handle_ != nullptr) return;
  handle_ = new Handle{{}, std::move(on_due)};
  uv_timer_init(loop, handle_);
  handle_->data = handle_;
}

void Timer::close() {
  if (handle_ == nullptr) return;
  uv_timer_t* const closing = std::exchange(handle_, nullptr);
  uv_close(reinterpret_cast<uv_handle_t*>(closing),
           [](uv_handle_t* closed) { delete static_cast<Handle*>(closed->data); });
}

void Timer::start(std::uint64_t after_ms, std::uint64_t every_ms) {
  const auto due = [](uv_timer_t* timer) { static_cast<Handle*>(timer)->on_due(); };
  if (handle_ != nullptr) uv_timer_start(handle_, due, after_ms, every_ms);
}

void Timer::start_within(std::uint64_t ms) {
  if (!running() || uv_timer_get_due_in(handle_) > ms) start(ms);
}

void Timer::stop() {
  if (handle_ != nullptr) uv_timer_stop(handle_);
}

bool Timer::running() const {
  const uv_timer_t* const timer = handle_;
  return timer != nullptr && uv_is_active(reinterpret_cast<const uv_handle_t*>(timer)) != 0;
}

}  // namespace azimuth
