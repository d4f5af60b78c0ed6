// I16 for blocking commands, watched at Redis, which alone sees that one is sent again.
//
// Invariants that it checks: a command that a demotion has ended comes back with no more than the
// rest of its timeout. An XREAD of a client that is to notice nothing comes back for the same
// entries, also if it began with `$`.
#pragma once

#include <map>
#include <optional>

#include "tests/sim/fake_redis.h"

namespace azimuth::sim {

class Simulation;

// Each command goes by its number (catalog.h).
class WaitJudge {
 public:
  explicit WaitJudge(Simulation& simulation) : simulation_(simulation) {}

  // --- at a client
  void expect_every_entry(WriteId id) { waits_[id].every_entry = true; }

  // --- at a Redis
  // `timeout`: 0 is for ever.
  void on_command(std::size_t machine, WriteId id, Time timeout);
  // An XREAD asks for what follows so many entries.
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
