// Who uses or manages the members' Redises past azimuth, for `status` and a switchover's warning.
// A member knows the hosts at its own Redis; of the others, gossip says only that there are some.
// Owned by the control thread.
#pragma once

#include <string>

#include "conf/instant.h"
#include "health/gossip/gossip.h"
#include "health/operations/direct_clients.h"
#include "proxy/group/status/report.h"

namespace azimuth {

class Bypass {
 public:
  // Takes the latest look at the Redis of this `node`. Returns whether it shows something new.
  bool set(const std::string& node, DirectClients found);
  const DirectClients& found() const { return found_; }
  // Somebody else has sent REPLICAOF to this node's Redis; `text` is shown for ten minutes.
  void on_repointed(Instant now, std::string text);
  void describe(Instant now, const Gossip& gossip, ClusterReport& report) const;

 private:
  DirectClients found_;
  std::string repointed_;
  Instant repointed_until_{};
};

}  // namespace azimuth
