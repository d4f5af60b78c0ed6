// A RedisSocket for the thread that merges: it has a loop of its own, and runs that while it waits.
// Waiting ends with an exception when the peer is silent for long, or the thread is asked to stop.
#pragma once

#include <uv.h>

#include <functional>
#include <stop_token>
#include <string>
#include <string_view>

#include "proxy/group/redis_socket.h"
#include "proxy/merge/redis.h"

namespace azimuth {

class BlockingSocket final : public merge::Channel {
 public:
  // `open` starts to connect the socket, and returns 0 or -errno. `peer` names it in errors.
  BlockingSocket(std::string peer, std::stop_token stop,
                 const std::function<int(RedisSocket&)>& open);
  ~BlockingSocket() override;

  void send(std::string_view bytes) override;
  std::string receive() override;

 private:
  void wait_until(const std::function<bool()>& ready);

  const std::string peer_;
  const std::stop_token stop_;
  uv_loop_t loop_{};
  uv_timer_t tick_{};
  RedisSocket socket_;
  bool connected_ = false;
  std::string received_, error_;
};

}  // namespace azimuth
