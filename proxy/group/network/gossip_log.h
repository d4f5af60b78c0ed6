// Turns gossip's events into log lines, and warns of a misconfigured network: a live node that is
// suspected again and again, or seeds that never answer.
//
// Invariants: GossipLog only logs, and no decision depends on this class. GossipLog tracks at most
// kCorrespondentsMax nodes. Owned by the control thread.
#pragma once

#include <functional>
#include <map>
#include <string>

#include "conf/instant.h"
#include "health/gossip/gossip.h"
#include "proxy/group/network/messenger.h"
#include "proxy/group/network/seeds.h"

namespace azimuth {

class GossipLog {
 public:
  // `gossip` and `messenger` must outlive this object.
  GossipLog(const Gossip& gossip, const Messenger& messenger, Instant now);

  void on_event(Instant now, const GossipOutbox::Event& event);
  // Warns, at intervals, while this node has seeds but knows no other node.
  void warn_if_alone(Instant now, const Seeds& seeds);

 private:
  // A node that has been suspected or declared dead.
  struct Suspect {
    Instant since{};  // start of the window in which `suspicions` are counted
    int suspicions = 0;
    bool dead = false;
  };

  void note_suspicion(Instant now, const NodeRecord& record);

  const Gossip& gossip_;
  const Messenger& messenger_;
  std::map<std::string, Suspect, std::less<>> suspects_;
  Instant warn_alone_at_;
};

}  // namespace azimuth
