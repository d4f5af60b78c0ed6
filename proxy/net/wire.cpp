#include "proxy/net/wire.h"

#include <sys/ioctl.h>
#include <unistd.h>

#include <utility>

namespace azimuth {

void Wire::open(uv_loop_t* loop, int fd, void* owner) {
  fd_ = fd;
  poll_.data = owner;
  uv_poll_init(loop, &poll_, fd);
}

void Wire::close(uv_close_cb closed) {
  uv_close(reinterpret_cast<uv_handle_t*>(&poll_), closed);
  ::close(std::exchange(fd_, -1));
}

void Wire::discard(std::unique_ptr<Wire> wire) {
  Wire* const closing = wire.release();
  closing->poll_.data = closing;
  closing->close([](uv_handle_t* handle) { delete static_cast<Wire*>(handle->data); });
}

void Wire::watch(int events, uv_poll_cb on_event) {
  if (events == 0) {
    uv_poll_stop(&poll_);
  } else {
    uv_poll_start(&poll_, events, on_event);
  }
}

bool Wire::has_input() const {
  int waiting = 0;
  return ::ioctl(fd_, FIONREAD, &waiting) == 0 && waiting > 0;
}

bool Wire::at_end() const {
  char next = 0;
  return ::recv(fd_, &next, 1, MSG_PEEK) == 0;
}

}  // namespace azimuth
