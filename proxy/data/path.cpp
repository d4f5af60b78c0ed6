#include "proxy/data/path.h"

#include <utility>

namespace azimuth {

void Path::open(uv_loop_t* loop, int fd, const TlsTarget& tls, uv_poll_cb on_event, void* owner) {
  socket_.open(loop, fd, owner);
  socket_->connect_tls(tls);
  on_event_ = on_event;
  on_full();
}

int Path::flush() {
  const int error = socket_->flush();
  if (backlogged()) on_full();
  return error;
}

void Path::on_full() {
  full_ = true;
  update_watch();
}

void Path::close() {
  socket_.close();
  if (stream_ != nullptr) std::exchange(stream_, nullptr)->close();
  full_ = paused_ = awaits_lease_ = false;
}

void Path::pause(bool paused) {
  if (paused_ == paused || (!socket_.is_open() && stream_ == nullptr)) return;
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
  socket_.watch(events, on_event_);
}

}  // namespace azimuth
