// Compares the writes that Redis has run with the replies that clients got, to check the following
// rules (invariants I6 and I9 in session/invariants.md).
//
// No write may run twice. An acknowledged write must have run, and a refused write must never run.
// A write sent inside MULTI runs in a transaction or not at all. A transaction runs with all of its
// writes, and no other write is queued among them. Each write runs as its client's user, in its
// client's database.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "tests/sim/traffic/catalog.h"
#include "tests/sim/traffic/request.h"

namespace azimuth::sim {

class Simulation;

// Where and how a write was executed.
struct Execution {
  std::size_t machine = 0;
  Context context;
  bool in_transaction = false;
  // Whether the write ran between a refused MULTI and its EXEC, on the same connection.
  bool behind_refused_multi = false;
};

class Ledger {
 public:
  explicit Ledger(Simulation& simulation) : simulation_(simulation) {}

  // --- called by clients; `machine` is where the client's azimuth runs
  // Registers a transaction. Call before its MULTI is sent.
  void on_transaction(const std::vector<Step>& steps);
  // Records that the client got +QUEUED for `steps`, which may or may not have run yet.
  void on_said_queued(const std::vector<Step>& steps);
  // Sets the user and database with which the write must run. The write may already have run.
  void expect(WriteId id, Context context);
  // Records an acknowledgement. If the write has not run, fails the run and returns false.
  bool on_acked(std::size_t machine, WriteId id);
  void on_refused(std::size_t machine, WriteId id);
  bool has_run(WriteId id) { return entry(id).run != 0; }
  bool is_acked(WriteId id) { return entry(id).acked; }
  // The next three functions are valid only for writes that have run.
  bool ran_before(WriteId first, WriteId second) { return entry(first).run < entry(second).run; }
  std::size_t machine_of(WriteId id) { return entry(id).execution.machine; }
  // Whether the write `id` ran at the replica that has refused the write of `script`.
  bool ran_where_refused(WriteId id, WriteId script) {
    const std::size_t machine = machine_of(id);
    return entry(script).refusing_replica == machine;
  }
  // Whether a server has accepted an empty script with the keys and arguments of `script`, since
  // that request was sent.
  bool accepted_empty(const Request& script) const;

  // --- called by Redis servers
  // Call when Redis refuses a MULTI, after which the transaction's commands run one by one. The
  // ledger cannot tell which client sent that MULTI, so it allows the writes of every transaction
  // registered so far to run on their own. A write whose client gets +QUEUED must still run in a
  // transaction.
  void on_multi_refused() { first_atomic_ = transactions_.size(); }
  // Checks that a newly queued write belongs to the open transaction. `queue` holds the writes that
  // the Redis connection has received since MULTI, with the new one last.
  void on_queued(std::size_t machine, const std::vector<WriteId>& queue);
  void on_exec(std::size_t machine, const std::vector<WriteId>& queue);
  void on_run(WriteId id, const Execution& execution);
  // Call when a replica answers a script's write with -READONLY.
  void on_script_refused(std::size_t machine, WriteId id) { entry(id).refusing_replica = machine; }
  // Call when a server accepts an empty script, with which azimuth checks where an error came from.
  void on_empty_script(const std::vector<std::string>& words);

  std::uint64_t acked() const { return acked_; }

 private:
  struct Entry {
    std::uint64_t run = 0;  // the write's position in execution order, or 0 if it has not run
    Execution execution;
    std::optional<Context> expected;
    std::size_t transaction = 0;                  // an index into `transactions_`, or 0 for none
    std::optional<std::size_t> refusing_replica;  // see on_script_refused()
    bool acked = false;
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
  // The index of the first transaction that was registered after the last refused MULTI.
  std::size_t first_atomic_ = 1;
  // When an empty script was last accepted, by the words that follow the script.
  std::map<std::vector<std::string>, Time> empty_scripts_;
  std::uint64_t runs_ = 0, acked_ = 0;
};

}  // namespace azimuth::sim
