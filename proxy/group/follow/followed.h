// The base class for watching servers whose failover azimuth does not manage: a replicated group
// (following.h) or a Redis Cluster (shard_watch.h).
//
// Invariant: no command sent from here changes a server. Owned by the control thread. Destroy it
// after close(), once the loop has ended.
#pragma once

#include <functional>
#include <memory>

#include "conf/settings.h"
#include "proxy/base/event_loop.h"
#include "proxy/group/follow/seen_history.h"
#include "proxy/group/status/report.h"
#include "proxy/net/tls_context.h"
#include "router/topology.h"

namespace azimuth {

class Followed {
 public:
  // Called whenever the topology changes, in libuv's check phase.
  using OnTopology = std::function<void(const std::shared_ptr<const Topology>&)>;

  virtual ~Followed() = default;

  // Call before start(), and after a reload. New logins are used from the next connect on.
  virtual void set_settings(const Settings& settings) = 0;
  virtual void start(const TlsContexts& tls) = 0;
  virtual void close() {
    timer_.close();
    uv_close(reinterpret_cast<uv_handle_t*>(&turn_end_), nullptr);
  }

  const std::shared_ptr<const Topology>& topology() const { return topology_; }
  virtual void describe(NodeReport& node) const = 0;
  // Returns why the node is not ready, while the topology has a primary. `of_primary` is what is
  // wrong with that primary, if anything. `starting` is true until the node has first been ready,
  // and for five seconds at most.
  virtual Why why_not_ready(Why of_primary, bool /*starting*/) const { return of_primary; }
  // The value for HoldSettings::timeout_ms while Settings::hold_suits_sentinels is set.
  virtual std::uint32_t suitable_hold_ms() const { return HoldSettings().timeout_ms; }

 protected:
  Followed(uv_loop_t* loop, OnTopology on_topology)
      : loop_(loop), timer_(loop, [this] { on_timer(); }), on_topology_(std::move(on_topology)) {
    uv_check_init(loop, &turn_end_);
    turn_end_.data = this;
  }
  Instant now() const { return {static_cast<std::int64_t>(uv_now(loop_))}; }
  // Schedules one call of decide(), after this loop iteration has handled all its input.
  void decide_soon() {
    uv_check_start(&turn_end_, [](uv_check_t* handle) {
      uv_check_stop(handle);
      static_cast<Followed*>(handle->data)->decide();
    });
  }
  void publish(Topology topology) {
    topology_ = std::make_shared<const Topology>(std::move(topology));
    on_topology_(topology_);
  }
  // Stores a server's memory and key statistics from INFO, or erases them if `info` has none.
  void note_usage(const Endpoint& server, std::string_view info) {
    // The map is cleared at this size, to forget servers that are gone. Live servers refill it.
    constexpr size_t kServersMax = 4096;
    usage_.erase(to_string(server));
    if (usage_.size() >= kServersMax) usage_.clear();
    if (const auto usage = read_usage(info)) usage_.emplace(to_string(server), *usage);
  }

  uv_loop_t* loop_;
  std::shared_ptr<const Topology> topology_;
  UsageByServer usage_;
  SeenHistory history_;
  TlsContexts tls_;
  Timer timer_;

 private:
  virtual void on_timer() = 0;
  virtual void decide() = 0;

  const OnTopology on_topology_;
  uv_check_t turn_end_{};
};

}  // namespace azimuth
