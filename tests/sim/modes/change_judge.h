// Holds the history of an azimuth in follow or Redis Cluster mode against the truth. Each record
// that a node ever shows must name a real change of primary, and its claims must be true: "nothing
// lost", the bytes that the new primary lacked, a start without keys, and the pause. Owned by one
// simulation.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "health/history/record.h"
#include "tests/sim/fake_redis.h"
#include "tests/sim/node_clock.h"
#include "tests/sim/outcome_judge.h"

namespace azimuth::sim {

class Simulation;

class ChangeJudge {
 public:
  explicit ChangeJudge(Simulation& world) : world_(world) {}

  // The Redis on `machine` has just become the primary of `shard`, by a start or a promotion.
  void on_primary(std::size_t shard, std::size_t machine);
  void on_executed(std::size_t machine, WriteId id);
  // Call just before the Redis on `machine` is killed or demoted.
  void on_end(std::size_t machine);
  // The node on `proxy`, whose clock is `clock`, shows these records now.
  void on_shown(std::size_t proxy, NodeClock clock, const std::vector<history::Record>& records);
  // Call at the end of a run, because a replaced primary may take writes long after a record.
  void audit();
  const OutcomeJudge::Claims& claims() const { return claims_; }

  // How a record names the server on `machine`.
  static std::string name_of(std::size_t machine);

 private:
  struct Term {
    std::size_t shard = 0, machine = 0;
    std::string run_id, replid, former_replid;
    Time began = 0;
    std::uint64_t first_offset = 0;
    DataSet began_with;
    std::vector<WriteId> executed = {};
    std::optional<Time> ended = {};
    std::uint64_t last_offset = UINT64_MAX;  // once it has ended
  };
  struct Shown {
    std::size_t proxy = 0;
    Time at = 0;  // the record's time, by the true clock
    history::Record record;

    friend bool operator==(const Shown&, const Shown&) = default;
  };

  Term* latest_term_at(std::size_t machine);
  // How many restarts of that server that node has shown, and how many of its processes have led.
  std::size_t restarts_shown(const Shown& last) const;
  std::size_t processes_until(const Term& last) const;
  // Returns why the record is false, or "".
  std::string flaw_of(const Shown& shown) const;
  std::string flaw_of(const history::Record& record, const Term& from, const Term& to) const;

  Simulation& world_;
  std::vector<Term> terms_;  // in the order in which they began
  std::vector<Shown> shown_;
  OutcomeJudge::Claims claims_;
};

}  // namespace azimuth::sim
