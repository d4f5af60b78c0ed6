// A primary and its replicas, which replicate directly, and what Sentinel, a managed service or
// Redis Cluster does to them.
#pragma once

#include <map>
#include <memory>
#include <vector>

#include "tests/sim/simulation.h"

namespace azimuth::sim {

class ReplicaSet {
 public:
  // The first is the primary. Each server starts at its first rejoin().
  ReplicaSet(Simulation& simulation, std::vector<std::size_t> machines);

  const std::vector<std::size_t>& machines() const { return machines_; }
  bool has(std::size_t machine) const;
  std::size_t primary() const { return primary_; }
  // There must be one.
  std::size_t any_replica();
  // All run, and the replicas are connected and have all that the primary has.
  bool whole() const;

  // The other replicas follow it. The old primary does so only after rejoin().
  void promote(std::size_t machine);
  // Starts that server if it is down, and makes it a replica unless it is the primary.
  void rejoin(std::size_t machine);
  // What is on its way to that replica waits until then.
  void delay_stream(std::size_t machine, Time until) { delayed_until_[machine] = until; }

  // For the Simulation's hooks of these names.
  std::shared_ptr<Wire> dial_primary(std::size_t machine, std::uint16_t port);
  void on_redis_gone(std::size_t machine);

 private:
  struct Link;
  struct End;

  void carry(const std::shared_ptr<Link>& link, bool up, std::optional<StreamMessage> message);

  Simulation& simulation_;
  const std::vector<std::size_t> machines_;
  std::size_t primary_;
  std::map<std::size_t, Time> delayed_until_;
  std::vector<std::shared_ptr<Link>> links_;
};

}  // namespace azimuth::sim
