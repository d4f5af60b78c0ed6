// The base of every simulation: virtual time, randomness, a network, Redis servers, clients, and
// the checkers of the clients' replies. The subclass World adds azimuth's own cluster. The subclass
// FrontWorld puts azimuth in front of Redis servers that it does not manage.
//
// Invariant: all randomness comes from `random`, so that a seed always gives the same run.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "tests/sim/history.h"
#include "tests/sim/network.h"
#include "tests/sim/os/tcp.h"
#include "tests/sim/redis_server.h"
#include "tests/sim/stream_bytes.h"
#include "tests/sim/traffic/item_store.h"
#include "tests/sim/traffic/ledger.h"
#include "tests/sim/traffic/obstacles.h"
#include "tests/sim/traffic/wait_judge.h"

namespace azimuth::sim {

constexpr std::uint16_t kRedisPort = 6379, kClientPort = 6380, kPeerPort = 7380;

inline std::string ip_of_machine(std::size_t machine) {
  return "10.0.0." + std::to_string(machine);
}

struct Failure {
  Time at = 0;
  std::string machine, kind, what;
};

// Says which checkpoint writes the servers refuse with -NOPERM.
enum class RefusedCheckpoints : std::uint8_t { kNone, kLibrary, kAll };

class Simulation {
 public:
  Simulation(std::uint64_t seed, std::size_t machines, bool verbose);
  virtual ~Simulation();

  static inline Simulation* under_way = nullptr;

  Scheduler scheduler;
  Random random;
  Network network;
  Tcp tcp{scheduler, random, network};
  History history{*this};
  Ledger ledger{*this};
  WaitJudge waits{*this};
  ItemStore items{*this};
  StreamBytes stream_bytes;
  Time copies_take = 0;  // the minimum time that a full resync takes to transfer
  // If true, a read must show every write that the same azimuth node has acknowledged to any client
  // (the default `session_scope`). If false, that guarantee covers only the connection's own
  // writes.
  const bool shares_floors;
  // A scenario sets this time to declare that no failover will lose a write made before it. A
  // client whose last activity was before this time must not be told of lost data.
  Time kept_until = 0;
  // The fraction of SELECT commands that Redis refuses at random with -LOADING. If the fraction is
  // above 0, a server that is really loading its data refuses every SELECT.
  double refused_selects = 0;
  Obstacles obstacles;  // decides which commands Redis refuses; may be null
  // The error texts with which Redis has refused commands because of `obstacles`.
  std::set<std::string> obstacle_errors;
  RefusedCheckpoints refused_checkpoints = RefusedCheckpoints::kNone;
  // While true, each write deletes its key, so that the data set becomes empty.
  bool deleting = false;

  RedisServer& server(std::size_t machine) { return *servers_[machine]; }
  const RedisServer& server(std::size_t machine) const { return *servers_[machine]; }

  // --- the course of a run
  bool going() const { return !failure_; }
  void pass(Time how_long) {
    scheduler.run_until(scheduler.now() + how_long, [this] { return !going(); });
  }
  template <class Condition>
  bool wait_for(Time how_long, const Condition& condition, Time step = ms(20)) {
    const Time end = scheduler.now() + how_long;
    while (going() && scheduler.now() < end) {
      if (condition()) return true;
      pass(step);
    }
    return going() && condition();
  }

  bool verbose() const { return verbose_; }
  // Adds an event to the run's fingerprint (a hash of all its events), and prints the event in a
  // verbose run.
  void trace(std::size_t machine, std::string_view what);
  // Prints an event in a verbose run, without changing the fingerprint.
  void say(std::size_t machine, std::string_view what) const;
  // The first failure ends the run.
  virtual void fail(std::size_t machine, std::string_view kind, std::string_view what);
  const std::optional<Failure>& failure() const { return failure_; }
  virtual std::string name_of(std::size_t machine) const = 0;

  // --- called by clients and by the checkers of their replies
  virtual WriteId new_write() = 0;
  // The newest epoch that azimuth on this machine may know of.
  virtual std::uint64_t epoch_at(std::size_t machine) const = 0;
  // Returns the epoch in which azimuth may send writes to this machine's Redis at this moment, or 0
  // if it may send none.
  virtual std::uint64_t writable_epoch(std::size_t machine) const = 0;
  // Returns the machine of the primary that accepts clients' writes, or nullopt if there is none.
  // In a Redis Cluster, returns the first shard's primary.
  virtual std::optional<std::size_t> open_primary() const = 0;
  // Whether azimuth replicates users in this run. If false, all servers have the same fixed users.
  virtual bool shares_users() const { return false; }
  // Returns whether azimuth on this machine has restarted without the secret key that signed the
  // given token. The token is a reply to AZIMUTH TOKEN.
  virtual bool lacks_key_of(std::size_t /*machine*/, std::string_view) const { return false; }
  // Whether each side of a network partition is allowed to have its own primary.
  virtual bool has_sides() const { return false; }
  // Whether several sides of a partition have a primary at this moment.
  virtual bool has_rival_primaries() const { return false; }
  // In follow mode, whether the Redis on this machine is a replica at this moment.
  virtual bool is_followed_replica(std::size_t /*machine*/) const { return false; }
  // Returns the maximum staleness of a read with `causal` consistency that is sent to this machine
  // at the time `asked`. The read must show every write that is older than this bound, whichever
  // node the write went through. Returns nullopt if no bound is promised.
  virtual std::optional<Time> follows_within(std::size_t /*machine*/, Time /*asked*/) const {
    return std::nullopt;
  }
  // Called when a Redis has run a write. `before` holds the keys' values before that write.
  virtual void on_executed(std::size_t machine, WriteId id, std::uint64_t epoch,
                           const Values& before) = 0;
  // Also called if a client's command has made that write. `before` is the data's former digest.
  virtual void on_client_write(std::size_t /*machine*/, WriteId, std::uint64_t /*before*/) {}
  virtual void on_acked(std::size_t /*machine*/, WriteId, bool /*quorum*/) {}
  // Called when a `strong` read has returned the value of this write.
  virtual void on_shown(std::size_t /*machine*/, WriteId) {}
  // Called when a read on a `quorum` connection, at the default level, has returned this write.
  virtual void on_quorum_read(std::size_t /*machine*/, const Request&, std::size_t /*key*/,
                              WriteId) {}
  // These two replace on_acked() and on_quorum_read() for a client of `machine` that has chosen no
  // durability. It has sent the write at `asked`.
  virtual void on_inherited_ack(std::size_t /*machine*/, WriteId id, Time /*asked*/) {
    on_acked(ledger.machine_of(id), id, false);
  }
  virtual void on_inherited_read(std::size_t /*machine*/, const Request&, std::size_t /*key*/,
                                 WriteId) {}
  // Called when a request that was sent at `asked` gets an error, or a client is disconnected.
  virtual void on_failed(std::size_t /*machine*/, Time /*asked*/, std::string_view /*how*/) {}

  // --- callbacks from the Redis servers
  // Connects a replica to its primary. Returns null if the connection is refused.
  virtual std::shared_ptr<Wire> dial_primary(std::size_t machine, Address primary) = 0;
  virtual void on_redis_gone(std::size_t machine) = 0;
  virtual void on_full_sync(std::size_t /*machine*/, const Snapshot& /*incoming*/) {}
  virtual void on_fence_lifted(std::size_t /*machine*/) {}
  // Called when a command from a connection has changed this Redis's users. `before` is the
  // previous table.
  virtual void on_users_changed(std::size_t /*machine*/, const UserTable& /*before*/) {}
  // Called for each line that the azimuth on `machine` logs.
  virtual void on_log(std::size_t machine, std::string_view line) {
    say(machine, line.substr(line.find("event=")));
  }

 protected:
  // Indexed by machine. Machines that run no Redis have an entry too.
  std::vector<std::unique_ptr<RedisServer>> servers_;

 private:
  bool verbose_;
  std::optional<Failure> failure_;
};

}  // namespace azimuth::sim
