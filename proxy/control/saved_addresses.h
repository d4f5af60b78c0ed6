// Keeps the other members' addresses (health/gossip/address_book.h) in data_dir, and has the group
// look for missing members there.
//
// Invariants: a file that is missing, damaged or unwritable only costs these hints. The file is
// written in the background, when its text has changed or the last write has failed. Owned by the
// control thread.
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

  // Call once a second, and when a shutdown begins.
  void update();

 private:
  Group& group_;
  BackgroundFile file_;
  std::string text_;  // as last read from the file, or written to it
  AddressBook book_;
  Instant use_from_;
  Instant forget_at_ = kNever;  // kNever while no node is missing, or there is no primary
};

}  // namespace azimuth
