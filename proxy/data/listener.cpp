#include "proxy/data/listener.h"

#include <cstring>
#include <utility>

#include "proxy/base/log.h"
#include "proxy/data/worker.h"

namespace azimuth {
namespace {

constexpr int kAcceptsPerTurn = 64;

}  // namespace

Listener::Listener(Worker& worker, int fd, size_t index, std::unique_ptr<Front> front)
    : worker_(worker), index_(index), front_(std::move(front)) {
  socket_.open(worker.loop(), fd, this);
  start();
}

void Listener::start() {
  if (!socket_.is_open() || std::exchange(accepting_, true)) return;
  socket_.watch(UV_READABLE, [](uv_poll_t* handle, int, int) {
    static_cast<Listener*>(handle->data)->accept();
  });
}

void Listener::on_tick() {
  start();
  front_->on_tick();
}

void Listener::accept() {
  for (int i = 0; i < kAcceptsPerTurn && accepting_; ++i) {
    const int fd = accept_from(socket_.fd());
    if (fd == -EAGAIN) return;
    if (fd >= 0) {
      worker_.clients().admit(fd, index_, *front_);
    } else if (fd != -EINTR && fd != -ECONNABORTED) {
      log_warning("accept_failed", {{"reason", std::strerror(-fd)}});
      socket_.watch(0, nullptr);
      accepting_ = false;
    }
  }
}

void Listener::close() {
  accept();
  socket_.close(nullptr);
}

}  // namespace azimuth
