// What a connection to Redis reads and writes: a socket of its own, or a stream of a peer link that
// ends in a socket of another node's. At most one of the two is open. Owned by one worker.
#pragma once

#include <algorithm>
#include <cstdint>

#include "proxy/base/event_loop.h"
#include "proxy/net/polled_socket.h"
#include "proxy/peer/link.h"

namespace azimuth {

class ServerIo {
 public:
  // Starts to connect to `server`. Returns 0 or -errno. `on_event` first reports it writable.
  int dial(EventLoop* loop, const TlsTarget& tls, Wire::Callback on_event, void* owner);
  void open(Stream* stream) { stream_ = stream; }
  // Takes the socket or stream of `from`. This one must be closed.
  void take(ServerIo& from, EventLoop* loop, void* owner);
  // The link has freed the stream.
  void on_stream_end() { stream_ = nullptr; }
  void close();

  Wire* wire() const { return socket_.wire(); }
  Stream* stream() const { return stream_; }
  // How long to wait for one answer where `floor_ms` would do next door. Of a socket this asks the
  // kernel, so call it only once `floor_ms` have passed.
  uint64_t answer_ms(uint64_t floor_ms) const;
  // The same where nothing is gained by giving up: a stream waits through the line's losses.
  uint64_t deadline_ms(uint64_t floor_ms) const;
  // -1 unless payload may be spliced.
  int splice_fd() const { return wire() ? wire()->splice_fd() : -1; }

  // Returns the bytes taken, or -errno. After 0, or with a backlog, it is full() until
  // on_writable().
  ssize_t write(iovec* pieces, int count) {
    const ssize_t n =
        wire() ? wire()->write(pieces, count) : static_cast<ssize_t>(stream_->send(pieces, count));
    if (n == 0 || backlogged()) on_full();
    return n;
  }
  // TLS holds bytes that write() has taken. flush() sends them, and returns 0 or -errno.
  bool backlogged() const { return wire() != nullptr && wire()->backlog() != 0; }
  int flush();
  bool full() const { return full_; }
  // The caller writes what it has and then calls update_watch(), which saves two system calls if
  // it fills up again.
  void on_writable() { full_ = false; }
  void update_watch();

  // Nothing is read while a client is too slow for its replies, while the lease is missing, or
  // while too much waits for a stamp.
  void pause(bool paused);
  bool paused() const { return paused_; }
  void await_lease(bool awaits);
  bool awaits_lease() const { return awaits_lease_; }
  void await_stamp(bool awaits);

  // The handshake took `bytes`; requests follow from `place` of the queue on.
  void begin_requests(uint64_t bytes, uint64_t place) {
    handshake_bytes_ = bytes;
    first_place_ = place;
  }
  uint64_t first_place() const { return first_place_; }
  // The place in the queue that is reached when `bytes` have been written.
  uint64_t place_after(uint64_t bytes) const {
    return first_place_ + bytes - std::min(bytes, handshake_bytes_);
  }

  // The server that an upstream's socket leads to.
  struct Server {
    SocketAddress address;
    Endpoint endpoint;  // what `address` was resolved from
  } server;

 private:
  void on_full();

  PolledSocket socket_;
  Stream* stream_ = nullptr;
  Wire::Callback on_event_ = nullptr;
  bool full_ = false;
  bool paused_ = false;
  bool awaits_lease_ = false;
  bool awaits_stamp_ = false;
  uint64_t handshake_bytes_ = 0;
  uint64_t first_place_ = 0;
};

}  // namespace azimuth
