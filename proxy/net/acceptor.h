// A listening socket on a loop. Accepting pauses when descriptors or memory run out, so that the
// loop does not spin. New connections then wait in the kernel's backlog. Owned by the loop's
// thread.
#pragma once

#include <cerrno>
#include <functional>
#include <utility>

#include "proxy/net/polled_socket.h"

namespace azimuth {

class Acceptor {
 public:
  // Takes over the listening socket `fd`. `on_accept` takes over each new connection. When
  // accepting pauses, the optional `on_pause` gets the -errno, and the owner must call resume()
  // later.
  void open(uv_loop_t* loop, int fd, std::function<void(int fd)> on_accept,
            std::function<void(int error)> on_pause = nullptr) {
    on_accept_ = std::move(on_accept);
    on_pause_ = std::move(on_pause);
    socket_.open(loop, fd, this);
    resume();
  }
  void resume() {
    socket_.watch(Wire::kReadable,
                  [](void* self, int, int) { static_cast<Acceptor*>(self)->accept_waiting(); });
  }
  // Accepts up to kAcceptsPerTurn pending connections.
  void accept_waiting() {
    for (int i = 0; i < kAcceptsPerTurn && socket_.is_open(); ++i) {
      const int fd = accept_from(socket_.fd());
      if (fd == -EAGAIN) return;
      if (fd >= 0) {
        on_accept_(fd);
      } else if (fd != -EINTR && fd != -ECONNABORTED) {
        socket_.watch(0, nullptr);
        if (on_pause_) on_pause_(fd);
        return;
      }
    }
  }
  void close() { socket_.close(); }
  bool is_open() const { return socket_.is_open(); }

 private:
  static constexpr int kAcceptsPerTurn = 64;

  PolledSocket socket_;
  std::function<void(int)> on_accept_, on_pause_;
};

}  // namespace azimuth
