#include "tests/sim/traffic/ledger.h"

#include "tests/sim/simulation.h"

namespace azimuth::sim {

Ledger::Entry& Ledger::entry(WriteId id) {
  if (entries_.size() <= id) entries_.resize(id + 1);
  return entries_[id];
}

void Ledger::fail(std::size_t machine, WriteId id, std::string_view what) {
  simulation_.fail(machine, "I6", "write " + std::to_string(id) + " " + std::string(what));
}

void Ledger::on_transaction(const std::vector<Step>& steps) {
  std::vector<WriteId>& writes = transactions_.emplace_back();
  for (const Step& step : steps) {
    if (step.write == 0) continue;
    writes.push_back(step.write);
    entry(step.write).transaction = transactions_.size() - 1;
  }
}

void Ledger::on_said_queued(const std::vector<Step>& steps) {
  for (const Step& step : steps) {
    if (step.write == 0) continue;
    entry(step.write).said_queued = true;
    check_atomic(step.write);
  }
}

void Ledger::check_atomic(WriteId id) {
  const Entry& write = entry(id);
  if (write.run == 0 || write.execution.in_transaction || write.execution.behind_refused_multi)
    return;
  // A transaction with an index below `first_atomic_` may have had its MULTI refused, so its writes
  // may run on their own. The test of `behind_refused_multi` above does not cover all of those
  // writes, because azimuth may send them on another connection than the MULTI.
  if (write.said_queued || write.transaction >= first_atomic_)
    fail(write.execution.machine, id, "runs outside of its transaction");
}

void Ledger::expect(WriteId id, Context context) {
  entry(id).expected = context;
  check_context(id);
}

void Ledger::check_context(WriteId id) {
  const Entry& write = entry(id);
  if (write.run == 0 || !write.expected || write.expected == write.execution.context) return;
  const auto text = [](Context context) {
    return std::string(kAclUsers[context.user].name) + " in database " +
           std::to_string(context.database);
  };
  simulation_.fail(write.execution.machine, "I9",
                   "write " + std::to_string(id) + " of " + text(*write.expected) + " runs as " +
                       text(write.execution.context));
}

bool Ledger::on_acked(std::size_t machine, WriteId id) {
  if (!has_run(id)) fail(machine, id, "is acknowledged, and has not run");
  entry(id).acked = true;
  ++acked_;
  return has_run(id);
}

void Ledger::on_refused(std::size_t machine, WriteId id) {
  if (has_run(id)) fail(machine, id, "has run, and its client is told that it has not");
  entry(id).refused = true;
}

void Ledger::on_queued(std::size_t machine, const std::vector<WriteId>& queue) {
  const std::size_t open = entry(queue.front()).transaction;
  if (entry(queue.back()).transaction == open) return;
  fail(machine, queue.back(), "is queued in the transaction of " + std::to_string(queue.front()));
}

void Ledger::on_exec(std::size_t machine, const std::vector<WriteId>& queue) {
  const std::size_t open = queue.empty() ? 0 : entry(queue.front()).transaction;
  if (open != 0 && queue != transactions_[open])
    fail(machine, queue.front(), "runs in a transaction that is not whole");
}

void Ledger::on_run(WriteId id, const Execution& execution) {
  Entry& write = entry(id);
  const std::size_t machine = execution.machine;
  if (write.run != 0) fail(machine, id, "runs twice");
  if (write.refused) fail(machine, id, "runs after its client was told that it did not");
  write.run = ++runs_;
  write.execution = execution;
  check_atomic(id);
  check_context(id);
}

void Ledger::on_empty_script(const std::vector<std::string>& words) {
  empty_scripts_[{words.begin() + 2, words.end()}] = simulation_.scheduler.now();
}

bool Ledger::accepted_empty(const Request& script) const {
  const auto found = empty_scripts_.find({script.words.begin() + 2, script.words.end()});
  return found != empty_scripts_.end() && found->second >= script.asked;
}

}  // namespace azimuth::sim
