#include "proxy/data/path.h"

#include <utility>

namespace azimuth {

void Path::open(uv_loop_t* loop, int fd, uv_poll_cb on_event, void* owner) {
  wire_ = std::make_unique<Wire>();
  wire_->open(loop, fd, owner);
  on_event_ = on_event;
  full_ = true;
  update_watch();
}

void Path::close() {
  if (wire_) Wire::discard(std::move(wire_));
  if (stream_ != nullptr) std::exchange(stream_, nullptr)->close();
  full_ = paused_ = awaits_lease_ = false;
  watched_events_ = 0;
}

void Path::pause(bool paused) {
  if (paused_ == paused || (!wire_ && stream_ == nullptr)) return;
  paused_ = paused;
  if (stream_ != nullptr) stream_->pause_reading(paused);
  update_watch();
}

void Path::await_lease(bool awaits) {
  awaits_lease_ = awaits;
  update_watch();
}

void Path::update_watch() {
  const int events = (paused_ || awaits_lease_ ? 0 : UV_READABLE) | (full_ ? UV_WRITABLE : 0);
  if (wire_ && std::exchange(watched_events_, events) != events) wire_->watch(events, on_event_);
}

}  // namespace azimuth
