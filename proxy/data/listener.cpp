#include "proxy/data/listener.h"

#include <cstring>
#include <utility>

#include "proxy/base/log.h"
#include "proxy/data/worker.h"

namespace azimuth {

Listener::Listener(Worker& worker, int fd, size_t index, std::unique_ptr<Front> front)
    : front_(std::move(front)) {
  acceptor_.open(
      worker.loop(), fd,
      [this, &worker, index](int accepted) { worker.clients().admit(accepted, index, *front_); },
      [](int error) {
        log_warning("accept_failed", {{"reason", std::strerror(-error)}});
      });
}

void Listener::on_tick() {
  acceptor_.resume();
  front_->on_tick();
}

void Listener::close() {
  acceptor_.accept_waiting();
  acceptor_.close();
}

}  // namespace azimuth
