// What the runs of all four modes have: time, chance, a network, Redis servers, clients, and the
// judges of what those clients see. World adds azimuth's own cluster, FrontWorld the other modes.
//
// Invariant: nothing here draws from anywhere but `random`, so that a seed replays.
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

// The forms of checkpoint that azimuth lacks the right to write.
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
  Time copies_take = 0;  // at least; full ones, on their way
  // The listeners have the default session scope. Else each connection is a session of its own.
  const bool shares_floors;
  // Set by a scenario: no failover will lose what was written before this time.
  Time kept_until = 0;
  // The share of SELECTs that get -LOADING. If there is one, all do while a server loads.
  double refused_selects = 0;
  Obstacles obstacles;                    // null: there are none
  std::set<std::string> obstacle_errors;  // that servers have given so far
  RefusedCheckpoints refused_checkpoints = RefusedCheckpoints::kNone;
  bool deleting = false;  // each write deletes its key, so that the data set becomes empty

  RedisServer& server(std::size_t machine) { return *servers_[machine]; }
  const RedisServer& server(std::size_t machine) const { return *servers_[machine]; }

  // --- the course of a run
  bool going() const { return !failure_; }
  void pass(Time how_long) {
    scheduler.run_until(scheduler.now() + how_long, [this] { return !going(); });
  }
  template <class Condition>
  bool wait_for(Time how_long, Condition condition, Time step = ms(20)) {
    const Time end = scheduler.now() + how_long;
    while (going() && scheduler.now() < end) {
      if (condition()) return true;
      pass(step);
    }
    return going() && condition();
  }

  bool verbose() const { return verbose_; }
  // Adds to the fingerprint, and to what a verbose run prints.
  void trace(std::size_t machine, std::string_view what);
  // Only prints.
  void say(std::size_t machine, std::string_view what) const;
  // The first failure ends the run.
  virtual void fail(std::size_t machine, std::string_view kind, std::string_view what);
  const std::optional<Failure>& failure() const { return failure_; }
  virtual std::string name_of(std::size_t machine) const = 0;

  // --- what clients and their judges ask
  virtual WriteId new_write() = 0;
  // The newest epoch that azimuth on this machine may know of.
  virtual std::uint64_t epoch_at(std::size_t machine) const = 0;
  // The epoch in which this machine's Redis may be sent writes at this moment; 0: none.
  virtual std::uint64_t writable_epoch(std::size_t machine) const = 0;
  // The server that is open for clients' writes; over shards, one of them.
  virtual std::optional<std::size_t> open_primary() const = 0;
  // The servers' users may differ, and azimuth changes them.
  virtual bool shares_users() const { return false; }
  // Azimuth on this machine has restarted without the key that has signed this sync token.
  virtual bool lacks_key_of(std::size_t /*machine*/, std::string_view) const { return false; }
  // Several primaries may take writes at once, each for its side of a split.
  virtual bool has_sides() const { return false; }
  // Several sides have a primary at this moment.
  virtual bool has_rival_primaries() const { return false; }
  // How old a write must be for a `causal` read at this machine, sent at `asked`, to show it
  // wherever it was made. Nothing: that is not promised.
  virtual std::optional<Time> follows_within(std::size_t /*machine*/, Time /*asked*/) const {
    return std::nullopt;
  }
  // `before`: what the write found.
  virtual void on_executed(std::size_t machine, WriteId id, std::uint64_t epoch,
                           const Values& before) = 0;
  virtual void on_acked(std::size_t /*machine*/, WriteId, bool /*quorum*/) {}
  // A `strong` read has shown this write.
  virtual void on_shown(std::size_t /*machine*/, WriteId) {}

  // --- what Redis servers ask and tell
  // A replica connects to its primary. Null: refused.
  virtual std::shared_ptr<Wire> dial_primary(std::size_t machine, Address primary) = 0;
  virtual void on_redis_gone(std::size_t machine) = 0;
  virtual void on_full_sync(std::size_t /*machine*/, const Snapshot& /*incoming*/) {}
  virtual void on_fence_lifted(std::size_t /*machine*/) {}
  // A command over a connection has turned `before` into the users that this Redis has now.
  virtual void on_users_changed(std::size_t /*machine*/, const UserTable& /*before*/) {}
  // A line of azimuth's log.
  virtual void on_log(std::size_t machine, std::string_view line) {
    say(machine, line.substr(line.find("event=")));
  }

 protected:
  std::vector<std::unique_ptr<RedisServer>> servers_;  // by machine, whether it runs one or not

 private:
  bool verbose_;
  std::optional<Failure> failure_;
};

}  // namespace azimuth::sim
