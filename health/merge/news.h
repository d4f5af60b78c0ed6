// The merges that a node knows of, for its sessions (session/floor.h). The node that has
// merged a tail tells all others, since any of them may have been on its side. A node that misses
// the news tells its sessions that their writes were lost, which is safe. Pure.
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
  static constexpr std::size_t kEpochsMax = 4;  // of a tail's history, so that it fits a datagram
  // Sessions look out for superseded keys this long, which slows their pipelines.
  static constexpr Duration kWatchFor = seconds(300);

  // This node's last merge. It may be given again and again.
  void on_merged(Instant now, const MergedTail& tail);
  // Another node's message. A malformed one is ignored.
  void on_message(Instant now, std::string_view message);
  // Call at least once a second. Returns a message for all other nodes, or an empty one.
  std::string on_tick(Instant now);

  // Null if there is none. Each change makes a new object.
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
