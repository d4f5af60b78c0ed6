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

void Ledger::on_acked(std::size_t machine, WriteId id, bool quorum) {
  if (entry(id).run == 0) return fail(machine, id, "is acknowledged, and has not run");
  ++acked_;
  simulation_.on_acked(entry(id).machine, id, quorum);
}

void Ledger::on_refused(std::size_t machine, WriteId id) {
  if (entry(id).run != 0) fail(machine, id, "has run, and its client is told that it has not");
  entry(id).refused = true;
}

void Ledger::on_run(std::size_t machine, WriteId id, bool in_transaction) {
  Entry& write = entry(id);
  if (write.refused) fail(machine, id, "runs after its client was told that it did not");
  if (write.queued && !in_transaction) fail(machine, id, "runs outside of its transaction");
  write.run = ++runs_;
  write.machine = machine;
}

}  // namespace azimuth::sim
