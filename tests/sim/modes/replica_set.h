// A primary and its replicas, which replicate without azimuth. The methods simulate the failovers
// of Sentinel, a managed service or Redis Cluster.
#pragma once

#include <map>
#include <memory>
#include <vector>

#include "tests/sim/simulation.h"

namespace azimuth::sim {

class ReplicaSet {
 public:
  // The first of `machines` is the primary. The constructor starts no server, so call rejoin() for
  // each machine.
  ReplicaSet(Simulation& simulation, std::vector<std::size_t> machines);

  const std::vector<std::size_t>& machines() const { return machines_; }
  bool has(std::size_t machine) const;
  std::size_t primary() const { return primary_; }
  // Returns a random replica. The set must have at least one.
  std::size_t any_replica();
  // Whether all servers are running, and each replica is connected and has caught up.
  bool whole() const;

  // Makes `machine` the primary. The other replicas follow it at once, and the old primary only
  // after rejoin().
  void promote(std::size_t machine);
  // Starts the Redis on `machine` if it is down. Unless that Redis is the primary, it then becomes
  // a replica of the primary.
  void rejoin(std::size_t machine);
  // Holds back the replication stream to the replica `machine` until the given time.
  void delay_stream(std::size_t machine, Time until) { delayed_until_[machine] = until; }

  // These implement the Simulation callbacks of the same names.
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
