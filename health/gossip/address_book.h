// Remembers the last known addresses of a cluster's other members and witnesses. A node that
// restarts at a new address contacts these addresses to rejoin, which works even if cluster.seeds
// lists none of those nodes.
//
// Invariants: the addresses only tell gossip whom to contact, and affect no other decision. They
// are valid only for the cluster and the seeds with which they were learned. So if a data_dir is
// copied to a node with other seeds, that node does not contact the original cluster. Pure.
//
// A member is a node with a Redis. A witness is a voter without one.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "health/gossip/node_record.h"

namespace azimuth {

class AddressBook {
 public:
  // `seeds` is the setting cluster.seeds, with host names unresolved. `saved` is an earlier result
  // of text(), in which damaged lines are skipped. The saved addresses are discarded if a seed has
  // been added since then, or if all seeds have been removed.
  AddressBook(std::vector<std::string> seeds, std::string_view saved);

  // Records the addresses of the live nodes in `others`, and forgets the `removed` nodes.
  // `founding` is the cluster's random id. If that id has changed, all earlier addresses are
  // dropped first.
  void update(std::uint32_t founding, const std::vector<const NodeRecord*>& others,
              const std::vector<std::string>& removed);
  // Forgets the nodes that were not alive at the last update(), except for the `voters`.
  void forget_missing(const std::vector<std::string>& voters);

  // Returns the addresses of the nodes that were not alive at the last update().
  std::vector<std::string> missing() const;
  // Returns the text to save to disk, or "" if no address is known.
  std::string text() const;

 private:
  struct Entry {
    std::string address;
    bool lives = false;
  };

  void note(const std::string& id, Entry entry);

  std::vector<std::string> seeds_;
  std::string founding_;                // the cluster's random id, in decimal
  std::map<std::string, Entry> nodes_;  // by id; at most kMembersMax
};

}  // namespace azimuth
