// Holds what a sidecar (client node) knows about the cluster, or "group", that it follows. A
// sidecar has neither a Redis nor a vote, and gets no messages from the leader, so it learns from
// gossip alone.
//
// Invariants: a sidecar follows the first group in which it saw a primary, until most of that
// group's voters have created a new group. Epoch numbers of the old group are never used for the
// new one. Owned by the control thread.
#pragma once

#include <cstdint>
#include <random>
#include <string>
#include <vector>

#include "conf/instant.h"
#include "health/gossip/gossip.h"
#include "health/leadership/leadership.h"
#include "health/leadership/leadership_messages.h"

namespace azimuth {

class Sidecar {
 public:
  // `gossip` must outlive this object.
  explicit Sidecar(const Gossip& gossip) : gossip_(gossip) {}

  // Chooses the group to follow, and stores that group's id in `record`, which is this node's next
  // gossip record. If the sidecar switches to another group, this also advances the epoch in
  // `record` and `view`.
  void choose_group(GroupView& view, NodeRecord& record);
  // Updates the epochs' history and the list of voters from gossip, if `view` has a primary.
  void follow(const GroupView& view);
  // Returns the replication offset at which each epoch began, for the epochs that primaries have
  // announced by gossip.
  const std::vector<Fork>& history() const { return history_; }

  // While there is no primary, adds a voter's latest explanation for that to `view.why`. Returns
  // the voter to which the caller should send a Probe for a fresh explanation. Returns null if no
  // Probe is due, or if `may_ask` is false.
  const NodeRecord* explain_vacancy(Instant now, GroupView& view, bool may_ask,
                                    std::mt19937_64& random);
  void on_probe_reply(const std::string& voter, const ProbeReply& reply);

 private:
  const Gossip& gossip_;
  std::vector<Fork> history_;
  std::vector<std::string> voters_;
  std::uint64_t first_epoch_ = 0;  // epochs below this number belong to a previously followed group
  Instant ask_why_at_ = kNever;
  Reasons explanation_;
};

}  // namespace azimuth
