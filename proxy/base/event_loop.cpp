#include "proxy/base/event_loop.h"

#include "conf/result.h"

namespace azimuth {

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
