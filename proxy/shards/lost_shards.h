// Knows since when each primary has been lost, so that its commands are held for hold_timeout_ms
// from then and not each anew (I14). A lost primary is pinged until it serves again, whether or not
// clients ask for it. Owned by one worker.
#pragma once

#include <cstdint>
#include <vector>

namespace azimuth::shards {

class Shards;
struct Server;

class LostShards {
 public:
  explicit LostShards(Shards& shards) : shards_(shards) {}

  // It has been lost for longer than the hold.
  bool past_hold(const Server& server) const;
  // Some primary has. With cluster-require-full-coverage, all others refuse because of it.
  bool any_past_hold() const;
  // Some primary is lost, or was so lately that the others may still say that the cluster is down.
  bool any_lately() const;
  // Servers::first_slots() without those of lost primaries, unless all are lost.
  std::vector<uint16_t> living_slots() const;
  void on_tick();

 private:
  void ping(Server& server);

  Shards& shards_;
  uint64_t pinged_ms_ = 0;
};

}  // namespace azimuth::shards
