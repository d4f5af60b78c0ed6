// A non-blocking byte stream to a Redis. Output is buffered, and input is read in bounded chunks.
//
// Invariants: on_lost is called once for each connection that was lost, and never after close(); no
// hook is called from within open(), send() or close(). Owned by its loop's thread.
#pragma once

#include <uv.h>

#include <cerrno>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "proxy/net/polled_socket.h"
#include "proxy/net/socket.h"

namespace azimuth {

class RedisSocket {
 public:
  // The error() of a TLS handshake in which this side has rejected the peer's certificate.
  static constexpr int kUntrusted = -EKEYREJECTED;

  struct Hooks {
    std::function<void()> on_open;
    // Called with each chunk that is read. The hook may call close().
    std::function<void(std::string_view bytes)> on_bytes;
    std::function<void(std::string_view reason)> on_lost;
    // Optional. Called when all buffered output has been passed to the kernel.
    std::function<void()> on_sent = {};
  };

  RedisSocket(uv_loop_t* loop, Hooks hooks);

  // Closes any open connection, and starts to connect. Returns -errno on an immediate failure, or
  // 0.
  int open(const SocketAddress& address, const TlsTarget& tls = {});
  // Like open(), but for a socket that is connected already. Takes over `fd`. With `tls`, this side
  // is the server of a TLS session.
  void adopt(int fd, std::shared_ptr<const TlsContext> tls = {});
  // Writes as much as the socket accepts now, and buffers the remainder.
  void send(std::string_view bytes);
  // Pauses or resumes reading. A new connection starts unpaused.
  void pause(bool paused);
  // While batching, a trickle of input does not wake the loop, so the owner must call read() from
  // time to time. The connection's end still wakes it. So do 16 KiB over TCP, and on a UNIX socket
  // any input while was_full(). A new connection does not batch.
  void set_batching(bool on);
  // While batching on a UNIX socket: whether the last input may have filled the socket's buffer.
  bool was_full() const { return unix_batch_ == UnixBatch::kFull; }
  // Reads the input that has arrived, and calls the hooks.
  void read();
  void close();
  bool closed() const { return !socket_.is_open(); }
  bool connected() const { return connected_; }
  // Whether bytes passed to send() are still buffered in this process.
  bool has_unsent() const { return connected_ && (!out_.empty() || socket_->backlog() != 0); }
  // Returns how many of the bytes given to send() have yet to be written to the socket.
  std::size_t queued_bytes() const { return out_.size(); }
  // Whether TCP has connected but the TLS handshake is still in progress.
  bool handshaking() const;
  // Returns the descriptor, or -1 while the socket is closed. Use it only for socket options, not
  // for I/O.
  int fd() const { return socket_.fd(); }
  // Returns why the last connection was lost: -errno, or 0 if Redis closed the connection.
  int error() const { return error_; }

 private:
  // Epoll ignores SO_RCVLOWAT on a UNIX socket, so input is not watched at all in kGathering.
  enum class UnixBatch : std::uint8_t { kOff, kGathering, kFull };

  void on_poll(int status, int events);
  ssize_t flush();
  void update_poll();
  void lost(ssize_t error);

  uv_loop_t* loop_;
  Hooks hooks_;
  PolledSocket socket_;
  int error_ = 0;
  bool connected_ = false;
  bool paused_ = false;
  bool is_unix_ = false;
  bool was_reset_ = false;  // the kernel reports a reset only once, and a send may get it
  UnixBatch unix_batch_ = UnixBatch::kOff;
  std::string out_;
};

}  // namespace azimuth
