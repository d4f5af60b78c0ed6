// What a worker knows about the voters of this node's own primary, and which of its connections are
// waiting for voters, near or far. Owned by one worker.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "conf/position.h"
#include "proxy/base/quorum_count.h"

namespace azimuth {

class Backend;
class Upstream;
class Worker;

class Voters {
 public:
  explicit Voters(Backend& backend);

  // How far enough voters hold the primary's history. Nothing without a cluster.
  std::optional<Position> safe();
  // How many replicas a quorum takes; nothing until the control thread has said. A change is passed
  // on to all connections and links.
  std::optional<unsigned> count();
  // Makes the voters report their progress without delay, for a while.
  void prompt();

  // Calls upstream.check_voters() when the voters may have reached `offset`.
  void await(Upstream& upstream, uint64_t offset);
  void forget(Upstream& upstream) { std::erase(waiting_, &upstream); }
  void on_progress();

  // Logs, once a minute, that the primary does not say how many replicas a quorum takes.
  void warn_uncounted();

 private:
  Worker& worker_;
  Backend& backend_;
  QuorumCount::Seen seen_;
  std::vector<Upstream*> waiting_;
  uint64_t warned_ms_ = 0;
};

}  // namespace azimuth
