#include "tests/sim/modes/replica_set.h"

#include <algorithm>

namespace azimuth::sim {
namespace {

// A simulated replica identifies its primary only by port, which is this base plus the primary's
// machine number.
constexpr std::size_t kFirstPrimaryPort = 7000;

}  // namespace

struct ReplicaSet::End final : Wire {
  End(ReplicaSet& its_set, std::weak_ptr<Link> its_link, bool sends_up)
      : set(its_set), link(std::move(its_link)), up(sends_up) {}
  void send(StreamMessage message) override { set.carry(link.lock(), up, std::move(message)); }
  void close() override { set.carry(link.lock(), up, std::nullopt); }

  ReplicaSet& set;
  std::weak_ptr<Link> link;
  bool up;
};

struct ReplicaSet::Link {
  std::uint64_t number = 0;
  std::size_t replica = 0, primary = 0;
  std::shared_ptr<End> at_replica, at_primary;
  Time due_up = 0, due_down = 0;
  bool dead = false;  // true once the server at either end has died
};

ReplicaSet::ReplicaSet(Simulation& simulation, std::vector<std::size_t> machines)
    : simulation_(simulation), machines_(std::move(machines)), primary_(machines_[0]) {}

bool ReplicaSet::has(std::size_t machine) const {
  return std::ranges::count(machines_, machine) != 0;
}

std::size_t ReplicaSet::any_replica() {
  const std::size_t machine = simulation_.random.pick(machines_);
  return machine != primary_ ? machine : any_replica();
}

bool ReplicaSet::whole() const {
  const FakeRedis* const primary = simulation_.server(primary_).redis();
  return primary != nullptr && std::ranges::all_of(machines_, [&](std::size_t machine) {
           const FakeRedis* const redis = simulation_.server(machine).redis();
           if (redis == nullptr || redis->loading()) return false;
           return redis == primary || (redis->linked() && redis->replid() == primary->replid() &&
                                       redis->offset() == primary->offset());
         });
}

void ReplicaSet::promote(std::size_t machine) {
  simulation_.trace(machine, "is promoted");
  const std::size_t old = std::exchange(primary_, machine);
  simulation_.server(machine).redis()->execute({"REPLICAOF", "NO", "ONE"});
  for (const std::size_t each : machines_) {
    if (each != old) rejoin(each);
  }
}

void ReplicaSet::rejoin(std::size_t machine) {
  RedisServer& server = simulation_.server(machine);
  if (machine == primary_) return server.start();
  // Start without files, because Redis would refuse REPLICAOF while loading them.
  server.lose_disk();
  server.start();
  server.redis()->execute(
      {"REPLICAOF", ip_of_machine(primary_), std::to_string(kFirstPrimaryPort + primary_)});
}

// --- replication ---------------------------------------------------------------------------------

std::shared_ptr<Wire> ReplicaSet::dial_primary(std::size_t machine, std::uint16_t port) {
  const std::size_t primary = port - kFirstPrimaryPort;
  if (simulation_.server(primary).redis() == nullptr) return nullptr;
  const std::shared_ptr<Link>& link = links_.emplace_back(std::make_shared<Link>());
  link->number = links_.size();
  link->replica = machine;
  link->primary = primary;
  link->at_replica = std::make_shared<End>(*this, link, true);
  link->at_primary = std::make_shared<End>(*this, link, false);
  return link->at_replica;
}

// Delivers `message` to the primary if `up`, and otherwise to the replica. nullopt closes the
// connection.
void ReplicaSet::carry(const std::shared_ptr<Link>& link, bool up,
                       std::optional<StreamMessage> message) {
  if (link->dead) return;
  const Time now = simulation_.scheduler.now();
  Time& due = up ? link->due_up : link->due_down;
  due = std::max({due, now + simulation_.network.delay(), up ? 0 : delayed_until_[link->replica]});
  RedisServer& receiver = simulation_.server(up ? link->primary : link->replica);
  receiver.post(due - now, [link, up, message = std::move(message)](FakeRedis& redis) {
    if (up) {
      message ? redis.on_replica(link->number, link->at_primary, *message)
              : redis.on_replica_gone(link->number);
    } else {
      message ? redis.on_primary(link->at_replica.get(), *message)
              : redis.on_primary_gone(link->at_replica.get());
    }
  });
}

void ReplicaSet::on_redis_gone(std::size_t machine) {
  for (const std::shared_ptr<Link>& link : links_) {
    if (link->replica != machine && link->primary != machine) continue;
    carry(link, link->replica == machine, std::nullopt);
    link->dead = true;
  }
}

}  // namespace azimuth::sim
