// Follows a group whose failover belongs to Sentinel or a managed service. This class polls the
// group's servers and Sentinels, gives their answers to health/following/follower.h, and publishes
// the topology that the Follower derives from them.
#pragma once

#include <list>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "conf/settings.h"
#include "health/following/follower.h"
#include "health/history/primary_observer.h"
#include "proxy/base/lease.h"
#include "proxy/group/follow/followed.h"
#include "proxy/group/follow/users_watch.h"
#include "proxy/group/redis/polled_server.h"

namespace azimuth {

class Following final : public Followed {
 public:
  // The replica count and the offset that `quorum` writes wait for are published in `lease`.
  Following(uv_loop_t* loop, const FollowSettings& follow, Lease& lease, OnTopology on_topology);

  void set_settings(const Settings& settings) override;
  void start(const TlsContexts& tls) override;
  void close() override;

  // Call when `quorum` writes are waiting. For the next kTellCopiesMs, the replicas' offsets are
  // then polled every millisecond, so that those writes can be acknowledged sooner.
  void await_copies();

  void describe(NodeReport& node) const override;
  std::uint32_t suitable_hold_ms() const override {
    return follower_.sentinels().suitable_hold_ms();
  }

 private:
  using Polls = std::list<PolledServer>;

  void on_timer() override;
  void poll_all();
  void scout(PolledServer& lone);
  template <typename Wanted>
  void match(Polls& polls, const std::vector<Wanted>& wanted, const PolledServer::Access& access,
             const PolledServer::Hooks& hooks);
  PolledServer::Hooks server_hooks();
  PolledServer::Hooks sentinel_hooks();
  void decide() override;
  void keep_history();
  void log_troubles();

  Lease& lease_;
  const std::string name_;  // the master name in the Sentinels' configuration
  Follower follower_;
  history::PrimaryObserver observer_;
  bool roster_is_stale_ = true;  // the observer may lack a change of the servers
  std::set<std::pair<std::string, std::string>> troubles_;  // logged problems: (address, reason)
  std::uint32_t hold_timeout_ms_ = 0;
  bool hold_suits_sentinels_ = false;
  bool warned_of_hold_ = false;

  PolledServer::Access server_access_, sentinel_access_;
  Polls servers_, sentinels_;
  UsersWatch users_{loop_, [this] { return follower_.replica_pairs(); }};
  // If only one server address is known, this extra connection (the "scout") redials that address
  // regularly. A fresh connection reveals a new primary behind a load balancer.
  std::optional<PolledServer> scout_;
  bool address_moved_ = false;  // the scout has reached a new primary
  Duration interval_;
  Instant poll_at_, scout_at_, hurry_until_;
};

}  // namespace azimuth
