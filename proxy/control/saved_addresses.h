// Saves the other members' last known addresses (health/gossip/address_book.h) in a file in
// data_dir. If a member is not heard from, for example after this node restarts, its saved address
// is used as an additional gossip seed.
//
// Invariants: if the file is missing, damaged or unwritable, the node merely lacks these additional
// seeds. The file is written in the background, when its text has changed or the last write has
// failed. Owned by the control thread.
#pragma once

#include <string>

#include "conf/settings.h"
#include "health/gossip/address_book.h"
#include "proxy/group/data_dir/background_file.h"
#include "proxy/group/group.h"

namespace azimuth {

class SavedAddresses {
 public:
  // Reads the file. `group` must outlive this object.
  SavedAddresses(Group& group, const ClusterSettings& cluster);

  // Saves changed addresses, and passes the addresses of missing members to `group_` as gossip
  // seeds. Call once a second, and when a shutdown begins.
  void update();

 private:
  Group& group_;
  BackgroundFile file_;
  std::string text_;  // the file's content, as last read or written
  AddressBook book_;
  Instant use_from_;
  // The time at which the addresses of missing non-voting members are dropped. It is kNever while
  // no node is missing, and also while the cluster has no primary.
  Instant forget_at_ = kNever;
};

}  // namespace azimuth
