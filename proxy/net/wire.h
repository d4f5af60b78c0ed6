// A connected socket that a loop watches: the transport under clients and connections to Redis.
//
// All traffic passes through read() and write(), or is spliced via splice_fd(). With TLS the owner
// sees the same events and results, but must also flush the backlog().
//
// Events come from epoll. On a thread with an io_uring (io_ring.h), a wire receives through the
// ring while its messages are small, and otherwise returns to epoll. The owner sees no difference.
// Owned by one thread.
#pragma once

#include <sys/socket.h>
#include <sys/uio.h>
#include <uv.h>

#include <cerrno>
#include <cstddef>
#include <memory>
#include <string>
#include <string_view>

#include "proxy/net/io_ring.h"
#include "proxy/net/socket.h"
#include "proxy/net/tls_session.h"

namespace azimuth {

class Wire {
 public:
  // Events, as bits.
  static constexpr int kReadable = UV_READABLE, kWritable = UV_WRITABLE, kHungUp = UV_DISCONNECT;
  // The callback for a wire's events. A negative `status` means that the socket has failed, and
  // take_error() then returns the cause.
  using Callback = void (*)(void* owner, int status, int events);

  // Takes over the non-blocking socket `fd`. The wire must not move until it is closed.
  void open(uv_loop_t* loop, int fd, void* owner);
  void set_owner(void* owner);
  // To start TLS, call one of these between open() and the first watch(). They do nothing without a
  // context. No event is reported until the handshake ends, so the owner must enforce a timeout.
  void connect_tls(const TlsTarget& target);
  void accept_tls(std::shared_ptr<const TlsContext> context, HandshakeThread* thread);
  // Returns the TLS session, or null if the wire does not use TLS.
  const TlsSession* tls() const { return secure_ ? &session() : nullptr; }
  // Closes the socket at once. The wire's memory must stay until `closed` is called.
  void close(Callback closed);
  // Closes a wire on the heap, and frees it once libuv has finished closing its handle.
  static void discard(std::unique_ptr<Wire> wire);
  bool is_open() const { return fd_ >= 0; }
  // Resets a connection that has gone silent. The kernel drops what it has not delivered, so no
  // request arrives late. The owner gets an error event, and describe() names the cause.
  void give_up();
  bool given_up() const { return given_up_; }

  // Calls `on_event` for `events` from now on. Pass 0 to stop watching.
  void watch(int events, Callback on_event);
  // Keeps the wire off the io_uring from now on. In each turn of the loop, such a wire is reported
  // before those that receive through the ring, so their later input cannot overtake its input.
  void stay_on_epoll();

  // Returns the bytes read, 0 at the end of the input, -EAGAIN if none have come, or another
  // -errno.
  ssize_t read(char* to, size_t most) {
    return secure_ ? session().read(to, most) : receive(to, most);
  }
  // Both return the bytes taken, 0 if there is no room, or -errno.
  ssize_t write(std::string_view bytes) { return secure_ ? write_tls(bytes) : send(bytes); }
  ssize_t write(iovec* pieces, int count) {
    if (secure_) return session().write({pieces, static_cast<size_t>(count)});
    if (count == 1) return write({static_cast<const char*>(pieces->iov_base), pieces->iov_len});
    msghdr message{};
    message.msg_iov = pieces;
    message.msg_iovlen = static_cast<size_t>(count);
    return written(::sendmsg(fd_, &message, MSG_NOSIGNAL));
  }
  // Returns the number of encrypted bytes that the socket has not taken yet, at most about 64 KiB.
  // They count as sent, but leave only with the next write() or flush(), so the owner must wait for
  // kWritable.
  size_t backlog() const { return secure_ ? tls()->backlog() : 0; }
  // Sends as much of the backlog as fits. Returns 0 or -errno.
  int flush() { return secure_ ? session().flush() : 0; }

  // Returns the socket's pending error as -errno, or 0 if there is none. Call it with an event's
  // `status`, to learn whether connecting has succeeded or why the status is negative.
  int take_error(int status);
  // A phrase for the log about `error`, an -errno that this wire has returned.
  std::string describe(ssize_t error) const;

  // has_input() is true if read() would return bytes, and at_end() if it would return EOF. Neither
  // consumes input.
  bool has_input() const;
  bool at_end() const;
  // Closes the sending side of the socket. Reading goes on.
  void hang_up() const;
  // The kernel memory that the socket uses, in bytes. `in` is for input that azimuth has not read,
  // and `out` is for output that the peer has not taken.
  struct KernelBytes {
    size_t in = 0, out = 0;
  };
  KernelBytes kernel_bytes() const;

  // The addresses of both ends, as redis-server prints them; "?:0" if there is none.
  std::string peer_text() const { return azimuth::peer_text(fd_); }
  std::string local_text() const { return azimuth::local_text(fd_); }
  // Returns the kernel's estimate of the round trip, or 0 without an established TCP connection.
  uint32_t round_trip_ms() const;
  // Sets TCP_NODELAY, and enables keep-alive probes after `keepalive_s` idle seconds unless that is
  // 0.
  void tune(unsigned keepalive_s) { azimuth::tune(fd_, keepalive_s); }

  uv_loop_t* loop() const { return poll_.loop; }
  // Returns the descriptor. Use it only for addresses and socket options, because direct I/O would
  // bypass TLS and the io_uring.
  int fd() const { return fd_; }
  // Returns the descriptor for I/O that bypasses read() and write(), which is splicing or sending
  // through the io_uring. Returns -1 if the wire uses TLS, or if the ring has received input that
  // is still unread.
  int splice_fd() const { return secure_ || in_inbox() ? -1 : fd_; }
  // Returns how many bytes the ring has received that read() has not returned yet.
  size_t received_ahead() const { return inbox_ ? inbox_->size() : 0; }

 private:
  friend class IoRing;
  friend class TlsSession;

  // The raw forms of read(), write() and watch(). TlsSession does all its I/O through these.
  ssize_t receive(char* to, size_t most) {
    if (in_inbox()) return inbox_->take(to, most);
    const ssize_t n = ::recv(fd_, to, most, 0);
    if (n < 0) return errno == EINTR ? -EAGAIN : -errno;
    if (n > 0 && IoRing::current() != nullptr) consider_ring(static_cast<size_t>(n));
    return n;
  }
  ssize_t send(std::string_view bytes) {
    return written(::send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL));
  }
  void poll(int events, Callback on_event);
  void update_poll();
  void report(int status, int events);
  bool wants_input() const { return (events_ & kReadable) != 0; }
  bool in_inbox() const { return inbox_ && inbox_->holds_input(); }
  void consider_ring(size_t bytes_read);

  static ssize_t written(ssize_t n) {
    if (n >= 0) return n;
    return errno == EAGAIN || errno == EINTR ? 0 : -errno;
  }

  // The session is stored in `poll_.data`, because a separate pointer would make every plain client
  // larger.
  TlsSession& session() const { return *static_cast<TlsSession*>(poll_.data); }
  void start_tls(TlsSession::Side side, TlsTarget target, HandshakeThread* thread);
  ssize_t write_tls(std::string_view bytes);

  uv_poll_t poll_{};  // must come first, because callbacks cast its address to the Wire
  Callback callback_ = nullptr;
  Inbox* inbox_ = nullptr;  // exists from the ring's first receive until close()
  int fd_ = -1;
  uint8_t events_ = 0;
  uint8_t small_reads_ = 0;  // the number of consecutive small reads, or kNeverOnRing
  bool secure_ = false;
  bool given_up_ = false;
};

}  // namespace azimuth
