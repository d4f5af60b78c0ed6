// Follows a single Redis whose host name moves, as a service's does at a failover.
//
// The watch over Redis goes first. The workers' connections follow only when it has been answered
// at the new address, and by another process: nobody is moved to an address that is dead, or that
// leads to the same Redis. Owned by the control thread.
#pragma once

#include <uv.h>

#include <functional>
#include <string>

#include "proxy/base/event_loop.h"
#include "proxy/control/redis/redis_watch.h"
#include "proxy/net/watched_name.h"

namespace azimuth {

class MovingRedis {
 public:
  struct Hooks {
    std::function<const RedisWatch&()> watch;
    // Returns the address to which the RedisWatch last connected.
    std::function<SocketAddress()> watched;
    // The watch is to look the name up and connect anew.
    std::function<void()> move_watch;
    // The workers are to leave every address but the watch's.
    std::function<void()> move_clients;
  };

  MovingRedis(uv_loop_t* loop, const Endpoint& name, Hooks hooks);

 private:
  void on_timer();

  const Hooks hooks_;
  WatchedName name_;
  uv_loop_t* loop_;
  Timer timer_;
  struct Server {
    SocketAddress address;
    std::string run_id;  // empty: it does not say
    bool was_primary = false;
    bool deposed = false;  // it has become a replica since
  } served_;               // where the workers' connections lead
  Instant watch_stays_until_{};
};

}  // namespace azimuth
