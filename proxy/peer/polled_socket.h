// A socket together with the libuv handle that polls it.
//
// Invariants: the two are opened and closed together, and no callback comes after close(). libuv
// is only called when the watched events change. Used on the loop's thread.
#pragma once

#include <unistd.h>
#include <uv.h>

#include <utility>

namespace azimuth {

// Closes a handle that was made with `new`. The loop frees it in its next turn.
template <class Handle>
void close_and_free(Handle*& handle) {
  if (handle == nullptr) return;
  uv_close(reinterpret_cast<uv_handle_t*>(std::exchange(handle, nullptr)),
           [](uv_handle_t* closed) { delete reinterpret_cast<Handle*>(closed); });
}

class PolledSocket {
 public:
  PolledSocket() = default;
  ~PolledSocket() { close(); }
  PolledSocket(const PolledSocket&) = delete;
  PolledSocket& operator=(const PolledSocket&) = delete;

  // Takes ownership of `fd`. Callbacks find `owner` in the handle's `data`.
  void open(uv_loop_t* loop, int fd, void* owner) {
    fd_ = fd;
    poll_ = new uv_poll_t;
    poll_->data = owner;
    uv_poll_init(loop, poll_, fd);
  }
  // Watches for `events` from now on; 0 stops watching. Does nothing on a closed socket.
  void watch(int events, uv_poll_cb callback) {
    if (poll_ == nullptr || std::exchange(events_, events) == events) return;
    if (events == 0) {
      uv_poll_stop(poll_);
    } else {
      uv_poll_start(poll_, events, callback);
    }
  }
  void close() {
    close_and_free(poll_);
    if (fd_ >= 0) ::close(std::exchange(fd_, -1));
    events_ = 0;
  }

  bool is_open() const { return fd_ >= 0; }
  int fd() const { return fd_; }

 private:
  uv_poll_t* poll_ = nullptr;
  int fd_ = -1;
  int events_ = 0;
};

}  // namespace azimuth
