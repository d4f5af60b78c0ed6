// Gives each session the consistency and durability of its listener, also when those change, unless
// the client has chosen for itself. A durability is "inherited" if neither the client nor this
// node's own settings have chosen it, so that the cluster decides. Owned by one worker.
#pragma once

#include <vector>

#include "proxy/data/clients/client.h"

namespace azimuth {

class ListenerLevels {
 public:
  explicit ListenerLevels(Worker& worker);

  // Forgets what the client has chosen, and gives it its listener's levels and session scope.
  void reset(Client& client);
  // Call when the worker has new settings. Each client's next request has the new levels. The order
  // rule (README.md) makes that request wait if it now belongs on another connection.
  void on_settings();

  // Always false outside of a cluster.
  bool inherits_durability(const Client& client) const {
    return !client.session.durability_set && inherits_[client.listener];
  }
  // Whether any listener inherits `async`, as far as this node knows the cluster's value.
  bool any_inherits_async() const { return any_inherits_async_; }

 private:
  void find_inheriting();
  void follow(Client& client);

  Worker& worker_;
  std::vector<bool> inherits_;  // by index into Settings::listen
  bool any_inherits_async_ = false;
};

}  // namespace azimuth
