#include "proxy/net/tls_poll.h"

#include <utility>

namespace azimuth {

TlsPoll::TlsPoll(uv_poll_t& poll, int fd, TlsSession::Side side, TlsTarget target,
                 HandshakeQueue* queue)
    : session_(fd, side, std::move(target)), poll_(poll), owner_(poll.data), queue_(queue) {
  uv_idle_init(poll.loop, &buffered_);
  buffered_.data = this;
}

void TlsPoll::discard(std::unique_ptr<TlsPoll> self) {
  if (const auto place = self->place_) self->queue_->leave(*place);
  self->session_.say_goodbye();
  self->poll_.data = self->owner_;
  uv_close(reinterpret_cast<uv_handle_t*>(&self.release()->buffered_),
           [](uv_handle_t* handle) { delete static_cast<TlsPoll*>(handle->data); });
}

void TlsPoll::watch(int events, Callback on_event) {
  wanted_ = events;
  on_event_ = on_event;
  update();
}

void TlsPoll::update() {
  if ((wanted_ & UV_READABLE) != 0 && session_.readable()) {
    uv_idle_start(&buffered_, [](uv_idle_t* handle) {
      static_cast<TlsPoll*>(handle->data)->report(0, UV_READABLE);
    });
  } else {
    uv_idle_stop(&buffered_);
  }
  int events = wanted_;
  if (!session_.established()) {
    events = session_.handshake_writes() ? UV_WRITABLE : UV_READABLE;
    if (place_ || session_.error() != 0) events = 0;
  }
  if (std::exchange(watched_, events) == events) return;
  uv_poll_start(&poll_, events, [](uv_poll_t* handle, int status, int ready) {
    static_cast<TlsPoll*>(handle->data)->on_socket(status, ready);
  });
}

void TlsPoll::on_socket(int status, int events) {
  if (status < 0) watched_ = 0;  // libuv has stopped the handle
  if (session_.established()) return report(status, events);
  if (queue_ == nullptr) return take_turn();
  place_ = queue_->enter(poll_.loop, *this);
  update();
}

void TlsPoll::take_turn() {
  place_.reset();
  session_.shake_hands();
  update();
  if (session_.error() != 0) report(session_.error(), 0);
}

}  // namespace azimuth
