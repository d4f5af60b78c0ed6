// Servers whose failover is not azimuth's, as the control thread sees them: a replicated group
// (following.h) or a Redis Cluster (shard_watch.h).
//
// Invariant: nothing that it sends changes a server. Owned by the control thread; freed after
// close(), once the loop has ended.
#pragma once

#include <functional>
#include <memory>

#include "conf/settings.h"
#include "proxy/group/report.h"
#include "proxy/net/tls_context.h"
#include "router/topology.h"

namespace azimuth {

class Followed {
 public:
  // Called at each change, in the loop's check phase.
  using OnTopology = std::function<void(const std::shared_ptr<const Topology>&)>;

  Followed() = default;
  Followed(const Followed&) = delete;
  Followed& operator=(const Followed&) = delete;
  virtual ~Followed() = default;

  // Before start(), and after a reload. New logins are used from the next connect on.
  virtual void set_settings(const Settings& settings) = 0;
  virtual void start(const TlsContexts& tls) = 0;
  virtual void close() = 0;

  virtual const std::shared_ptr<const Topology>& topology() const = 0;
  virtual void describe(NodeReport& node) const = 0;
};

}  // namespace azimuth
