// Tracks finished merges for this node's sessions (session/floor.h). A node that has merged its
// tail (its unreplicated writes) tells all other nodes, since any of them may have been on its side
// of the split. A node that misses the message tells its sessions that their writes were lost,
// which is safe. Pure.
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>

#include "conf/instant.h"
#include "session/floor.h"

namespace azimuth::merge {

class News {
 public:
  // A message lists at most this many of the former primary's epochs, so that it fits a datagram.
  static constexpr std::size_t kEpochsMax = 4;
  // For this long after a merge, sessions check whether a command uses a key whose write the merge
  // has rejected. The time is limited because that check slows pipelines.
  static constexpr Duration kWatchFor = seconds(300);

  // Reports this node's latest merge. Repeated calls with the same `tail` do nothing.
  void on_merged(Instant now, const MergedTail& tail);
  // Takes a message that on_tick() has produced at another node. Ignores a malformed message.
  void on_message(Instant now, std::string_view message);
  // Call at least once a second. Returns a message for all other nodes, or an empty one.
  std::string on_tick(Instant now);

  // Returns the known merges, or null if there are none. Each change creates a new object.
  const std::shared_ptr<const MergedTails>& tails() const { return tails_; }

 private:
  void add(Instant now, const MergedTail& tail);

  std::shared_ptr<const MergedTails> tails_;
  Instant watch_until_ = kNever;
  MergedTail own_;
  int sends_left_ = 0;
  Instant send_at_{};
};

}  // namespace azimuth::merge
