// The control thread's part in running a redis-server: it gives SupervisedRedis its turns, switches
// a delayed AOF on, watches whether the AOF is on, and has a Redis outside a cluster write its
// users and settings to its file.
//
// Invariants: a change is answered only when CONFIG REWRITE has run after it, in the same Redis
// process. Owned by the control thread; destroy it after close(), once the loop has run.
#pragma once

#include <uv.h>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "health/config/messages.h"
#include "proxy/base/event_loop.h"
#include "proxy/control/redis/supervised_redis.h"
#include "proxy/group/redis/polled_server.h"

namespace azimuth {

class Supervision {
 public:
  using TakeVerdict = std::function<void(const config::Verdict&)>;

  // `redis` has started, and must outlive this object. `login` is azimuth's own.
  // `has_primary` answers as has_primary_to_copy() does.
  Supervision(uv_loop_t* loop, SupervisedRedis& redis, const RedisSettings& login,
              std::function<bool()> has_primary);
  // Looks at Redis once more, for its stop, and may block for a second to do so.
  void close();

  void set_login(const RedisSettings& login);
  // Outside a cluster: stands in for the leader in a client's change (health/config/README.md).
  // `epoch` is the topology's. `take` is called once, within `within`, unless the node stops first.
  void request(const config::Request& request, Duration within, std::uint64_t epoch,
               TakeVerdict take);
  // Outside a cluster: gives the default user this password, as the next start would.
  void require_password(const std::string& password);

 private:
  struct Waiting {
    TakeVerdict take;
    Instant until;
    bool asked = false;
  };

  void turn();
  void ask();
  std::vector<std::string> questions();
  void on_round(const PolledServer::Round& round);
  void settle(const std::function<bool(const Waiting&)>& chosen, const std::string& fault);

  uv_loop_t* loop_;
  SupervisedRedis& redis_;
  const std::function<bool()> has_primary_;
  Timer timer_;
  PolledServer::Access access_;
  std::unique_ptr<PolledServer> server_;  // null while Redis does not run
  int pid_ = 0;                           // of the Redis that the members below are about
  bool loaded_ = false, aof_asked_ = false;
  Instant look_at_, start_aof_at_;
  std::vector<Waiting> waiting_;
  std::optional<std::string> password_;  // until Redis has it
};

}  // namespace azimuth
