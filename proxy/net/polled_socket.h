// Holds a Wire (a socket that the event loop watches) on the heap. The owner can therefore
// reconnect, or be destroyed, right after close().
//
// Invariants: no callback comes after close(). libuv is only called when the watched events change.
// Used on the loop's thread.
#pragma once

#include <uv.h>

#include <memory>
#include <utility>

#include "proxy/net/silence_watch.h"
#include "proxy/net/wire.h"

namespace azimuth {

class PolledSocket {
 public:
  PolledSocket() = default;
  ~PolledSocket() { close(); }
  PolledSocket(const PolledSocket&) = delete;
  PolledSocket& operator=(const PolledSocket&) = delete;

  // Takes ownership of `fd`. Callbacks get `owner`.
  void open(uv_loop_t* loop, int fd, void* owner) {
    wire_ = std::make_unique<Wire>();
    wire_->open(loop, fd, owner);
  }
  // Like open(), for a socket from connect_to(). Enables keep-alive, and reports a failure if the
  // connection dies silently.
  void open_dialed(uv_loop_t* loop, int fd, const TlsTarget& tls, void* owner) {
    open(loop, fd, owner);
    wire_->connect_tls(tls);
    silence_.start(loop, *wire_);
  }
  // Starts connecting to `address` and calls open_dialed(). The socket becomes writable when the
  // attempt ends. Returns 0 or -errno.
  int dial(uv_loop_t* loop, const SocketAddress& address, const TlsTarget& tls, void* owner,
           FileUse use = FileUse::kNode) {
    const int fd = connect_to(address, use);
    if (fd >= 0) open_dialed(loop, fd, tls, owner);
    return fd < 0 ? fd : 0;
  }
  // Moves the socket out of `from`, if `from` is open. The socket must have been opened by dial()
  // or open_dialed(). Callbacks get `owner` from now on.
  void take(PolledSocket& from, uv_loop_t* loop, void* owner) {
    from.silence_.stop();
    wire_ = std::move(from.wire_);
    events_ = std::exchange(from.events_, 0);
    if (!wire_) return;
    wire_->set_owner(owner);
    silence_.start(loop, *wire_);
  }
  // Watches for `events` from now on; 0 stops watching. Does nothing on a closed socket.
  void watch(int events, Wire::Callback callback) {
    if (wire_ && std::exchange(events_, events) != events) wire_->watch(events, callback);
  }
  void close() {
    silence_.stop();
    if (wire_) Wire::discard(std::move(wire_));
    events_ = 0;
  }

  bool is_open() const { return wire_ != nullptr; }
  int fd() const { return wire_ ? wire_->fd() : -1; }
  // Returns the Wire, or null while the socket is closed.
  Wire* wire() const { return wire_.get(); }
  Wire* operator->() const { return wire_.get(); }

 private:
  std::unique_ptr<Wire> wire_;
  SilenceWatch silence_;
  int events_ = 0;
};

}  // namespace azimuth
