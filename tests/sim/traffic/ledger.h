// I6 and I9, watched from outside: what Redis has run, held against what clients were told.
//
// Invariants that it checks: no write runs twice. One that was acknowledged has run. One that was
// said not to have run never does. One that was sent inside MULTI runs in a transaction or not at
// all. A transaction runs with all of its writes, and no other write is queued among them. Each
// write runs as its client's user, in its client's database.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "tests/sim/traffic/catalog.h"
#include "tests/sim/traffic/request.h"

namespace azimuth::sim {

class Simulation;

// How a write has come to run.
struct Execution {
  std::size_t machine = 0;
  Context context;
  bool in_transaction = false;
  bool behind_refused_multi = false;  // on the same connection, and in front of its EXEC
};

class Ledger {
 public:
  explicit Ledger(Simulation& simulation) : simulation_(simulation) {}

  // --- at a client; `machine` is its azimuth's
  // Before its MULTI is sent.
  void on_transaction(const std::vector<Step>& steps);
  // The reply to these is +QUEUED. Before or after they have run.
  void on_said_queued(const std::vector<Step>& steps);
  // Before or after the write has run.
  void expect(WriteId id, Context context);
  // False: it has not run.
  bool on_acked(std::size_t machine, WriteId id);
  void on_refused(std::size_t machine, WriteId id);
  bool has_run(WriteId id) { return entry(id).run != 0; }
  // These are of writes that have run.
  bool ran_before(WriteId first, WriteId second) { return entry(first).run < entry(second).run; }
  std::size_t machine_of(WriteId id) { return entry(id).execution.machine; }

  // --- at a Redis
  // It may belong to any transaction made so far, until that one's client gets +QUEUED.
  void on_multi_refused() { first_atomic_ = transactions_.size(); }
  // `queue`: the writes that a connection has been sent since MULTI.
  void on_queued(std::size_t machine, const std::vector<WriteId>& queue);
  void on_exec(std::size_t machine, const std::vector<WriteId>& queue);
  void on_run(WriteId id, const Execution& execution);

  std::uint64_t acked() const { return acked_; }

 private:
  struct Entry {
    std::uint64_t run = 0;  // counts all runs; 0: it has not run
    Execution execution;
    std::optional<Context> expected;
    std::size_t transaction = 0;  // in `transactions_`; 0: none
    bool refused = false;
    bool said_queued = false;
  };

  Entry& entry(WriteId id);
  void check_context(WriteId id);
  void check_atomic(WriteId id);
  void fail(std::size_t machine, WriteId id, std::string_view what);

  Simulation& simulation_;
  std::vector<Entry> entries_;
  std::vector<std::vector<WriteId>> transactions_{1};
  std::size_t first_atomic_ = 1;  // of those
  std::uint64_t runs_ = 0, acked_ = 0;
};

}  // namespace azimuth::sim
