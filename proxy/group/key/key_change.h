// Rotates the cluster key while the node runs. KeyChange updates the key ring
// (proxy/peer/key_ring.h), asks other nodes which keys they have, and tells its watchers which keys
// are in force.
//
// Invariants: a former key is one that has left the key file but is still accepted. Former keys are
// saved in data_dir, so they survive a restart. They are encrypted there with a key from the key
// file. Watchers learn that a key is retired before that key is removed from the disk. Owned by the
// control thread.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <string_view>
#include <vector>

#include "conf/instant.h"
#include "health/config/store.h"
#include "health/leadership/group_state.h"
#include "proxy/group/data_dir/state_file.h"
#include "proxy/group/network/messenger.h"
#include "proxy/group/status/report.h"
#include "proxy/peer/key_ring.h"

namespace azimuth {

// Returns the former keys saved in data_dir. `in_file` holds the keys of the key file. The result
// is empty if no key in `in_file` decrypts the saved keys.
KeyList load_former_keys(const StateFile& file, const KeyList& in_file);

class KeyChange {
 public:
  using Watcher = std::function<void(const std::shared_ptr<const KeysInForce>&)>;

  // All arguments must outlive this object. The key ring belongs to `messenger`.
  KeyChange(Messenger& messenger, const StateFile& file, const Electorate& electorate);

  const std::shared_ptr<const KeysInForce>& in_force() const { return in_force_; }
  // `watcher` is called whenever in_force() has changed, even if the only change is which key to
  // use with some peer (`by_address`).
  void watch(Watcher watcher) { watchers_.push_back(std::move(watcher)); }
  // Returns a cipher for the passwords that the caller saves in a file. When the cluster key
  // changes, `reseal` is called and must save that file again. The key can also change while the
  // node is stopped. `reseal` is not called for such a change, so a file that is read at start-up
  // may still use an older key.
  config::Cipher cipher(std::function<void()> reseal);

  // Call with the keys read from the key file. Here and in on_tick(), `limit` is the longest time
  // for which a former key stays accepted (cluster.old_key_ms).
  void set_file(Instant now, KeyList in_file, Duration limit);
  // Call once a second.
  void on_tick(Instant now, Duration limit);
  void on_notice(Instant now, std::string_view from, const Envelope& envelope);

  // Fills in the keys' ids, and adds to `report.why` which nodes still lack the new key.
  void describe(NodeReport& report) const;

 private:
  std::vector<KeyRing::Node> nodes() const;
  void send_notice(std::string_view address, bool asks);
  void save();

  Messenger& messenger_;
  KeyRing& ring_;
  const StateFile& file_;
  const Electorate& electorate_;
  std::shared_ptr<const KeysInForce> in_force_;
  std::vector<Watcher> watchers_;
  std::size_t next_asked_ = 0;
  bool unsaved_ = false;
};

}  // namespace azimuth
