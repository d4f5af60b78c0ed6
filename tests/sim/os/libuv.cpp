// Simulated versions of the libuv functions that azimuth calls. The linker prefers these
// definitions to the library's. Never pass their handles to a libuv function that is not defined
// here.
#include "tests/sim/os/loop.h"
#include "tests/sim/os/thread.h"

namespace azimuth::sim {
namespace {

template <class Handle>
int init_handle(uv_loop_t* loop, Handle* handle, uv_handle_type type) {
  Loop::of(loop).add(reinterpret_cast<uv_handle_t*>(handle), type);
  return 0;
}

template <class Handle>
int start_handle(Handle* handle) {
  Loop::of(handle->loop).start(reinterpret_cast<uv_handle_t*>(handle));
  return 0;
}

template <class Handle>
int stop_handle(Handle* handle) {
  Loop::of(handle->loop).stop(reinterpret_cast<uv_handle_t*>(handle));
  return 0;
}

}  // namespace

extern "C" {

// --- loops ---------------------------------------------------------------------------------------

int uv_loop_init(uv_loop_t* loop) {
  Program& program = *Program::current;
  loop->internal_fields = program.loops.emplace_back(std::make_shared<Loop>(program, loop)).get();
  return 0;
}

int uv_loop_close(uv_loop_t* loop) {
  const Loop* const closing = &Loop::of(loop);
  if (closing->has_handles()) return UV_EBUSY;
  std::erase_if(Program::current->loops, [=](const auto& each) { return each.get() == closing; });
  return 0;
}

// Unlike the real uv_run(), this returns after one loop iteration in every mode, because the
// simulator's scheduler runs the later iterations. With UV_RUN_ONCE, the caller does not run the
// iteration itself, but blocks until the scheduler has run it.
int uv_run(uv_loop_t* loop, uv_run_mode mode) {
  mode == UV_RUN_ONCE ? Loop::of(loop).await_turn(*Thread::current) : Loop::of(loop).turn();
  return 0;
}

void uv_update_time(uv_loop_t* loop) { Loop::of(loop).update_time(); }

uint64_t uv_now(const uv_loop_t* loop) { return loop->time; }

// --- handles -------------------------------------------------------------------------------------

int uv_is_active(const uv_handle_t* handle) { return Loop::of(handle->loop).is_active(handle); }

void uv_close(uv_handle_t* handle, uv_close_cb closed) {
  handle->close_cb = closed;
  Loop::of(handle->loop).close(handle);
}

int uv_timer_init(uv_loop_t* loop, uv_timer_t* timer) { return init_handle(loop, timer, UV_TIMER); }
int uv_timer_stop(uv_timer_t* timer) { return stop_handle(timer); }
int uv_timer_start(uv_timer_t* timer, uv_timer_cb due, uint64_t timeout, uint64_t repeat) {
  timer->timer_cb = due;
  timer->timeout = timer->loop->time + timeout;
  timer->repeat = repeat;
  timer->start_id = timer->loop->timer_counter++;
  return start_handle(timer);
}
uint64_t uv_timer_get_due_in(const uv_timer_t* timer) {
  return timer->timeout - std::min(timer->timeout, timer->loop->time);
}

int uv_poll_init(uv_loop_t* loop, uv_poll_t* poll, int fd) {
  poll->io_watcher.fd = fd;
  Program::current->file(fd)->on_change = [loop] { Loop::of(loop).wake_if_ready(); };
  return init_handle(loop, poll, UV_POLL);
}
int uv_poll_stop(uv_poll_t* poll) { return stop_handle(poll); }
int uv_poll_start(uv_poll_t* poll, int events, uv_poll_cb ready) {
  poll->poll_cb = ready;
  poll->io_watcher.pevents = static_cast<unsigned>(events);
  return events != 0 ? start_handle(poll) : stop_handle(poll);
}

int uv_async_init(uv_loop_t* loop, uv_async_t* async, uv_async_cb woken) {
  async->async_cb = woken;
  async->pending = 0;
  init_handle(loop, async, UV_ASYNC);
  return start_handle(async);
}
int uv_async_send(uv_async_t* async) {
  async->pending = 1;
  Loop::of(async->loop).wake();
  return 0;
}

int uv_prepare_init(uv_loop_t* loop, uv_prepare_t* prepare) {
  return init_handle(loop, prepare, UV_PREPARE);
}
int uv_prepare_start(uv_prepare_t* prepare, uv_prepare_cb call) {
  prepare->prepare_cb = call;
  return start_handle(prepare);
}

int uv_check_init(uv_loop_t* loop, uv_check_t* check) { return init_handle(loop, check, UV_CHECK); }
int uv_check_stop(uv_check_t* check) { return stop_handle(check); }
int uv_check_start(uv_check_t* check, uv_check_cb call) {
  check->check_cb = call;
  return start_handle(check);
}

int uv_idle_init(uv_loop_t* loop, uv_idle_t* idle) { return init_handle(loop, idle, UV_IDLE); }
int uv_idle_stop(uv_idle_t* idle) { return stop_handle(idle); }
int uv_idle_start(uv_idle_t* idle, uv_idle_cb call) {
  idle->idle_cb = call;
  return start_handle(idle);
}

}  // extern "C"
}  // namespace azimuth::sim
