// A simulation of one or two azimuths in front of servers that they do not manage. The servers are
// a single Redis, a primary with two replicas, or a Redis Cluster of three shards with one replica
// each. The azimuths run on machines 0 and 1, and are in the same zone as the initial replicas.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <vector>

#include "tests/sim/azimuth_process.h"
#include "tests/sim/modes/change_judge.h"
#include "tests/sim/modes/mode.h"
#include "tests/sim/modes/replica_set.h"
#include "tests/sim/modes/sharding.h"
#include "tests/sim/traffic/session.h"
#include "tests/sim/traffic/stateful_session.h"

namespace azimuth::sim {

class FrontWorld final : public Simulation {
 public:
  // Starts only the Redis servers. Call start_proxy() to start an azimuth.
  FrontWorld(Mode its_mode, std::uint64_t seed, bool verbose);

  const Mode mode;
  std::deque<ReplicaSet> shards;  // has a single element unless the mode is kShards
  std::optional<Sharding> sharding;
  ChangeJudge changes{*this};
  Traffic traffic;
  std::deque<Session> sessions;
  std::deque<StatefulSession> stateful_sessions;

  void start_proxy(std::size_t machine);
  void kill_proxy(std::size_t machine) { proxies_[machine].process.reset(); }
  void pause_proxy(std::size_t machine, Time until) { proxies_[machine].standstill.stop(until); }
  // In the mode kSingle, tells each running azimuth the current run_id of Redis.
  void watch_redis();
  // Promotes the replica `to`, and tells the checkers. The old primary's unreplicated writes are
  // lost. `to` may also be the primary itself, which has restarted without some of its writes.
  void fail_over(std::size_t shard, std::size_t to);
  void kill_redis(std::size_t machine);
  // Does ReplicaSet::rejoin(), and tells the checkers.
  void rejoin(std::size_t machine);
  bool whole() const;
  // Returns the history that this azimuth shows now, after handing it to the judge.
  std::vector<history::Record> history_at(std::size_t proxy);

  std::string name_of(std::size_t machine) const override;
  WriteId new_write() override { return ++writes_; }
  std::uint64_t epoch_at(std::size_t) const override { return epoch_; }
  std::uint64_t writable_epoch(std::size_t) const override { return epoch_; }
  std::optional<std::size_t> open_primary() const override { return shards[0].primary(); }
  bool has_rival_primaries() const override;
  bool is_followed_replica(std::size_t machine) const override;
  void on_executed(std::size_t machine, WriteId id, std::uint64_t, const Values& before) override;
  void on_acked(std::size_t machine, WriteId id, bool quorum) override;
  std::shared_ptr<Wire> dial_primary(std::size_t machine, Address primary) override;
  void on_redis_gone(std::size_t machine) override { shard_with(machine).on_redis_gone(machine); }

 private:
  struct Proxy {
    explicit Proxy(Scheduler& scheduler) : standstill(scheduler) {}
    Standstill standstill;
    NodeClock clock;
    std::unique_ptr<AzimuthProcess> process;
  };

  ReplicaSet& shard_with(std::size_t machine);

  std::deque<Proxy> proxies_;
  WriteId writes_ = 0;
  std::uint64_t epoch_ = 1;                 // counts the failovers
  std::vector<std::uint64_t> promoted_in_;  // for each machine, the epoch of its last promotion
};

}  // namespace azimuth::sim
