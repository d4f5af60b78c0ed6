// Tracks finished merges, so that this node can tell its client sessions whether their writes
// survived a network split (session/floor.h). After a former primary has merged its tail (its
// unreplicated writes), it sends a message to all other nodes, since their clients may have made
// those writes. A node that misses the message tells its sessions that their writes were lost,
// which errs on the safe side. Pure.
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
  // A message lists at most this many of the former primary's epochs, in order to fit into a
  // datagram.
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
