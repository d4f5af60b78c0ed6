// Checks that a blocking command survives a change of the primary (invariant I16). Azimuth resends
// the command to the new primary. Clients cannot see the resent command, so the check runs at
// Redis.
//
// A command that was interrupted by the primary's demotion must be resent with at most its
// remaining timeout. After expect_every_entry(), a resent XREAD must skip no entry, even if the
// client asked for `$`.
#pragma once

#include <map>
#include <optional>

#include "tests/sim/fake_redis.h"

namespace azimuth::sim {

class Simulation;

// Commands are identified by the id that number_in() of catalog.h returns.
class WaitJudge {
 public:
  explicit WaitJudge(Simulation& simulation) : simulation_(simulation) {}

  // --- at a client
  void expect_every_entry(WriteId id) { waits_[id].every_entry = true; }

  // --- at a Redis
  // Call when a blocking command arrives. A `timeout` of 0 means no timeout.
  void on_command(std::size_t machine, WriteId id, Time timeout);
  // Call when an XREAD asks for the entries that follow the stream's first `after` entries.
  void on_read(std::size_t machine, WriteId id, std::size_t after);
  void on_unblocked(WriteId id, Time left) { waits_[id].left = left; }

 private:
  struct Wait {
    std::optional<Time> left;
    std::optional<std::size_t> after;
    bool every_entry = false;
  };

  Simulation& simulation_;
  std::map<WriteId, Wait> waits_;
};

}  // namespace azimuth::sim
