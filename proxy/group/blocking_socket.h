// A RedisSocket for a thread that may block: it has a loop of its own, and runs it while it waits.
// Waiting ends with an exception when the peer is silent for long, or the thread is asked to stop.
#pragma once

#include <uv.h>

#include <functional>
#include <stop_token>
#include <string>
#include <string_view>

#include "conf/instant.h"
#include "proxy/group/redis_socket.h"
#include "proxy/merge/redis.h"

namespace azimuth {

class BlockingSocket final : public merge::Channel {
 public:
  // `open` starts to connect the socket, and returns 0 or -errno. `peer` names it in errors.
  // `patience`: how long one call may wait.
  BlockingSocket(std::string peer, std::stop_token stop,
                 const std::function<int(RedisSocket&)>& open, Duration patience = seconds(15));
  ~BlockingSocket() override;

  void send(std::string_view bytes) override;
  std::string receive() override;
  // Waits until the kernel has taken all that was sent, or until the peer has sent something. So a
  // sender that calls this holds little in memory.
  void flush();
  // Whether receive() would return at once.
  bool has_received() const { return !received_.empty(); }

 private:
  void wait_until(const std::function<bool()>& ready);

  const std::string peer_;
  const std::stop_token stop_;
  const Duration patience_;
  uv_loop_t loop_{};
  uv_timer_t tick_{};
  RedisSocket socket_;
  bool connected_ = false;
  std::string received_, error_;
};

}  // namespace azimuth
