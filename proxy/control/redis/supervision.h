// Drives SupervisedRedis (the redis-server that azimuth runs as a child process) from the control
// thread's loop. Supervision turns the AOF on after Redis has loaded a snapshot, and tracks whether
// the AOF is on. Outside a cluster, it also persists clients' changes to users and settings with
// CONFIG REWRITE.
//
// Invariant: a client's change is acknowledged only after the same Redis process has run CONFIG
// REWRITE. Owned by the control thread. After close(), let the loop run before destroying this
// object.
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

  // `redis` must already be started, and must outlive this object. `login` is azimuth's own login.
  // `has_primary` returns whether there is a primary to resync from (see has_primary_to_copy()).
  Supervision(uv_loop_t* loop, SupervisedRedis& redis, const RedisSettings& login,
              std::function<bool()> has_primary);
  // Stops supervising. First reads Redis's persistence state for the shutdown, which may block for
  // a second.
  void close();

  void set_login(const RedisSettings& login);
  // Handles a client's ACL or CONFIG change on a node without a cluster. In a cluster, the
  // primary's node handles such changes instead (health/config/README.md). `epoch` is the node's
  // current epoch.
  //
  // `take` is called once with the verdict, at the latest when the timeout `within` expires. If the
  // node stops before then, `take` is never called.
  void request(const config::Request& request, Duration within, std::uint64_t epoch,
               TakeVerdict take);
  // Sets requirepass in the running Redis, so that a new password needs no restart. Use only
  // outside a cluster.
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
  int pid_ = 0;                           // the Redis process that the fields below describe
  bool loaded_ = false, aof_asked_ = false;
  Instant look_at_, start_aof_at_;
  std::vector<Waiting> waiting_;
  std::optional<std::string> password_;  // a new requirepass that Redis has yet to receive
};

}  // namespace azimuth
