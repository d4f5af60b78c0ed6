// A connection to a Redis as bytes: made without blocking, written when the socket takes
// it, read in bounded bites.
//
// Invariants: on_lost comes once for each connection that was lost, and never after close(); no
// hook is called from within open(), send() or close(). Owned by its loop's thread.
#pragma once

#include <uv.h>

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "proxy/net/polled_socket.h"
#include "proxy/net/socket.h"

namespace azimuth {

class RedisSocket {
 public:
  struct Hooks {
    std::function<void()> on_open;
    // What was read in one bite; the hook may close().
    std::function<void(std::string_view bytes)> on_bytes;
    std::function<void(std::string_view reason)> on_lost;
    // The kernel has taken the last of what had to wait for it. May be unset.
    std::function<void()> on_sent = {};
  };

  RedisSocket(uv_loop_t* loop, Hooks hooks);

  // Closes what was open. The negative errno of a connect that fails at once; 0 otherwise.
  int open(const SocketAddress& address, const TlsTarget& tls = {});
  // As open(), for a socket that is connected already. Takes over `fd`. With `tls`, this side is
  // the server of a TLS session.
  void adopt(int fd, std::shared_ptr<const TlsContext> tls = {});
  // Written at once as far as the socket takes it, the rest when it does.
  void send(std::string_view bytes);
  // Nothing is read while it is paused. A new connection is not.
  void pause(bool paused);
  // Input wakes the loop only once `bytes` have gathered, or the connection ends. A new connection
  // starts at 1, and a UNIX socket stays there.
  void set_wake_bytes(int bytes) const;
  // Reads the input that has arrived, and calls the hooks.
  void read();
  void close();
  bool closed() const { return !socket_.is_open(); }
  bool connected() const { return connected_; }
  // Whether the kernel has yet to take bytes that were sent.
  bool has_unsent() const { return connected_ && (!out_.empty() || socket_->backlog() != 0); }
  // TCP has connected, and the TLS handshake has not ended.
  bool handshaking() const;
  // For socket options only; -1 while closed.
  int fd() const { return socket_.fd(); }
  // What ended the last connection that was lost: -errno, or 0 if Redis closed it.
  int error() const { return error_; }

 private:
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
  std::string out_;
};

}  // namespace azimuth
