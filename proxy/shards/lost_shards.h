// Records when each primary of a Redis Cluster was lost (failed or unreachable). Commands wait for
// a lost primary for at most hold_timeout_ms, which counts from the loss instead of restarting for
// each command (invariant I14). A lost primary is pinged until it serves again, even without client
// traffic. Owned by one worker.
#pragma once

#include <cstdint>
#include <vector>

namespace azimuth::shards {

class Shards;
struct Server;

class LostShards {
 public:
  explicit LostShards(Shards& shards) : shards_(shards) {}

  // Whether the server has been lost for at least hold_timeout_ms.
  bool past_hold(const Server& server) const;
  // Whether past_hold() is true of any primary. With cluster-require-full-coverage, all other
  // primaries then refuse commands.
  bool any_past_hold() const;
  // Whether a primary is lost, or was replaced so recently that other servers may still answer
  // CLUSTERDOWN.
  bool any_lately() const;
  // Returns one slot for each primary that is not lost. If all primaries are lost, returns one slot
  // for each of them.
  std::vector<uint16_t> living_slots() const;
  void on_tick();

 private:
  void ping(Server& server);

  Shards& shards_;
  uint64_t pinged_ms_ = 0;
};

}  // namespace azimuth::shards
