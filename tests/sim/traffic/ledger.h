// I6, watched from outside: what Redis has run, held against what clients were told.
//
// Invariants that it checks: a write that was acknowledged has run. One that was said not to have
// run never does. One that was sent inside MULTI runs in a transaction or not at all.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "tests/sim/fake_redis.h"

namespace azimuth::sim {

class Simulation;

class Ledger {
 public:
  explicit Ledger(Simulation& simulation) : simulation_(simulation) {}

  // --- at a client; `machine` is its azimuth's
  void on_queued(WriteId id) { entry(id).queued = true; }
  void on_acked(std::size_t machine, WriteId id, bool quorum);
  void on_refused(std::size_t machine, WriteId id);
  // Both have run.
  bool ran_before(WriteId first, WriteId second) { return entry(first).run < entry(second).run; }

  // --- at a Redis
  void on_run(std::size_t machine, WriteId id, bool in_transaction);

  std::uint64_t acked() const { return acked_; }

 private:
  struct Entry {
    std::uint64_t run = 0;    // counts all runs; 0: it has not run
    std::size_t machine = 0;  // where it has
    bool queued = false, refused = false;
  };

  Entry& entry(WriteId id);
  void fail(std::size_t machine, WriteId id, std::string_view what);

  Simulation& simulation_;
  std::vector<Entry> entries_;
  std::uint64_t runs_ = 0, acked_ = 0;
};

}  // namespace azimuth::sim
