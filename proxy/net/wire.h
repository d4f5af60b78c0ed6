// A connected socket that a loop watches: the transport under clients and connections to Redis.
//
// Every byte of theirs passes through read() and write(), or is spliced by splice_fd(). Encryption
// therefore belongs here and nowhere else. Owned by one worker.
#pragma once

#include <sys/socket.h>
#include <sys/uio.h>
#include <uv.h>

#include <cerrno>
#include <cstddef>
#include <memory>
#include <string_view>

namespace azimuth {

class Wire {
 public:
  // Takes over the non-blocking socket `fd`. Callbacks find `owner` in their handle's `data`. The
  // wire must not move until it is closed.
  void open(uv_loop_t* loop, int fd, void* owner);
  // Closes the socket at once. The wire's memory must stay until `closed` is called.
  void close(uv_close_cb closed);
  // Closes a wire on the heap, and frees it when the loop has let go of it.
  static void discard(std::unique_ptr<Wire> wire);
  bool is_open() const { return fd_ >= 0; }

  // Reports `events` (UV_READABLE, UV_WRITABLE, UV_DISCONNECT; 0: none) from now on.
  void watch(int events, uv_poll_cb on_event);

  // Returns the bytes read, 0 at the end of the input, -EAGAIN if none have come, or another
  // -errno.
  ssize_t read(char* to, size_t most) {
    const ssize_t n = ::recv(fd_, to, most, 0);
    if (n >= 0) return n;
    return errno == EINTR ? -EAGAIN : -errno;
  }
  // Both return the bytes taken, 0 if there is no room, or -errno.
  ssize_t write(std::string_view bytes) {
    return written(::send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL));
  }
  ssize_t write(iovec* pieces, int count) {
    if (count == 1) return write({static_cast<const char*>(pieces->iov_base), pieces->iov_len});
    msghdr message{};
    message.msg_iov = pieces;
    message.msg_iovlen = static_cast<size_t>(count);
    return written(::sendmsg(fd_, &message, MSG_NOSIGNAL));
  }

  // Whether read() would return bytes, or the end of the input. Neither consumes anything.
  bool has_input() const;
  bool at_end() const;

  // For addresses and socket options only.
  int fd() const { return fd_; }
  // The descriptor that payload may be spliced from and to; -1 if it may not.
  int splice_fd() const { return fd_; }

 private:
  static ssize_t written(ssize_t n) {
    if (n >= 0) return n;
    return errno == EAGAIN || errno == EINTR ? 0 : -errno;
  }

  uv_poll_t poll_{};
  int fd_ = -1;
};

}  // namespace azimuth
