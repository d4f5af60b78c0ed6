// The last known addresses of a cluster's other members and witnesses. A node that restarts at a
// new address finds the others by them, even if its seeds name none of them.
//
// Invariants: the addresses are only hints for gossip, and count for nothing else. They are valid
// only for the cluster and the seeds with which they were learned, so a data_dir that is copied to
// a cluster with other seeds does not lead back to the original. Pure.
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
  // `seeds` is cluster.seeds as written, and `saved` an earlier text(). Damaged lines are skipped.
  // The book starts empty if there is a new seed, or if all seeds were taken away.
  AddressBook(std::vector<std::string> seeds, std::string_view saved);

  // Notes the addresses of the living among `others`, and forgets the `removed` nodes. `founding`
  // is the cluster's random id; a new one empties the book.
  void update(std::uint32_t founding, const std::vector<const NodeRecord*>& others,
              const std::vector<std::string>& removed);
  // Forgets the nodes that did not live at the last update(), except for the `voters`.
  void forget_missing(const std::vector<std::string>& voters);

  // The addresses of the nodes that did not live at the last update().
  std::vector<std::string> missing() const;
  // The form that is saved. It is empty for an empty book.
  std::string text() const;

 private:
  struct Entry {
    std::string address;
    bool lives = false;
  };

  void note(const std::string& id, Entry entry);

  std::vector<std::string> seeds_;
  std::string founding_;                // in decimal
  std::map<std::string, Entry> nodes_;  // by id; at most kMembersMax
};

}  // namespace azimuth
