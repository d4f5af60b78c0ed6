// What health/config knows of the node's group, from leadership and gossip. Pure.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "conf/instant.h"
#include "health/leadership/leadership_types.h"

namespace azimuth::config {

struct Sight {
  struct Peer {
    std::string id;
    bool member = true;  // false for a witness or a sidecar
    bool alive = true;
    bool far = false;      // the peer is in another region
    bool in_sync = false;  // its Redis replicates from the primary of this epoch
    // These two are as in NodeRecord.
    bool takes_values = false;
    std::uint32_t values_stamp = 0;
  };
  GroupView view;
  std::vector<Peer> peers;     // the other members and witnesses
  bool has_outsiders = false;  // some node has no Redis of its own
  std::string run_id;          // the run id of the local Redis
  bool adopted = true;         // the group has accepted the local Redis as its own (GroupState)
  // The leader's gossip says that members differ in users or settings. A sidecar gets no details.
  bool members_differ = false;
  Duration longest_lease = {};  // the longest lease of any other member, even a removed one
  bool is_new = false;          // the cluster has never had a primary

  // Only a leader has the fields below. The last three include the leader itself.
  std::vector<Peer> sidecars = {};
  bool splits = false;                     // some voter has partition = "merge" in force
  std::vector<std::string> unmerged = {};  // the members that have writes to merge
  std::set<std::string> places = {};       // the members' ids, zones and regions
};

}  // namespace azimuth::config
