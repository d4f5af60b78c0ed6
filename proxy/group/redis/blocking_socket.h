// A RedisSocket for a thread that may block. Each call runs a private event loop while it waits. A
// call throws if the peer is silent for too long, or if the thread is asked to stop.
#pragma once

#include <uv.h>

#include <functional>
#include <stop_token>
#include <string>
#include <string_view>

#include "conf/instant.h"
#include "proxy/base/event_loop.h"
#include "proxy/group/redis/redis_socket.h"
#include "proxy/merge/redis.h"

namespace azimuth {

// A private libuv loop for a thread that may block. Declare it before any object that owns a handle
// on this loop, so that the loop is destroyed last.
class BlockingLoop {
 public:
  BlockingLoop();
  ~BlockingLoop();

  uv_loop_t* get() { return &loop_; }
  // Runs the loop until `done` returns true, checking after each event and every 20 ms. Returns
  // false if `patience` runs out first.
  bool run_until(Duration patience, const std::function<bool()>& done);

 private:
  uv_loop_t loop_{};
  Timer tick_;
};

// Starts to connect a socket, and returns 0 or -errno.
using Opener = std::function<int(RedisSocket&)>;
// Returns an Opener that takes over the connected socket `fd` (see RedisSocket::adopt()).
Opener adopter_of(int fd, const std::shared_ptr<const TlsContext>& tls = {});
// Returns an Opener that makes a socket pair. `take_other_end` gets and owns the other end's fd.
Opener pipe_opener(std::function<void(int fd)> take_other_end);

// Returns a merge::Server whose connections are BlockingSockets with these arguments.
merge::Server blocking_server(const std::string& peer, const std::stop_token& stop,
                              const Opener& open, Duration patience, std::string username = {},
                              std::string password = {});

// A BlockingSocket throws this if its connection cannot be made, or is lost.
struct ConnectionFailure : merge::Failure {
  ConnectionFailure(const std::string& peer, const std::string& why, int code);

  std::string cause;  // the message without the peer's name
  int error;          // -errno, or 0 if the peer closed the connection
};

class BlockingSocket final : public merge::Channel {
 public:
  // `peer` names the other side in error messages. A call fails once the peer has neither sent nor
  // taken a byte for `patience`.
  BlockingSocket(std::string peer, std::stop_token stop, const Opener& open, Duration patience);

  void send(std::string_view bytes) override;
  std::string receive() override;
  // Waits until the kernel has taken all that was sent, or until the peer has sent something. Call
  // this between send() calls to keep the output buffer small.
  void flush();
  // Whether receive() would return at once.
  bool has_received() const { return !received_.empty(); }

 private:
  void wait_until(const std::function<bool()>& ready);

  const std::string peer_;
  const std::stop_token stop_;
  const Duration patience_;
  BlockingLoop loop_;
  RedisSocket socket_;
  bool connected_ = false;
  std::string received_, error_;
  int open_error_ = 0;  // -errno if the Opener has failed
};

}  // namespace azimuth
