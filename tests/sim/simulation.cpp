#include "tests/sim/simulation.h"

#include <cstdio>

#include "proxy/base/log.h"
#include "tests/sim/os/openssl_random.h"
#include "tests/sim/os/program.h"

namespace azimuth::sim {
// Replaces event_log() at link time, so that each simulated process has its own log.
// NOLINTNEXTLINE(bugprone-reserved-identifier,readability-identifier-naming): the linker's name
extern "C" EventLog* __wrap__ZN7azimuth9event_logEv() { return Program::current->log.get(); }

Simulation::Simulation(std::uint64_t seed, std::size_t machines, bool verbose)
    : random(seed * 2),
      network(scheduler, random, machines),
      shares_floors(seed % 4 != 3),
      verbose_(verbose) {
  under_way = this;
  seed_openssl(seed);
}

Simulation::~Simulation() = default;

void Simulation::trace(std::size_t machine, std::string_view what) {
  scheduler.note(what);
  say(machine, what);
}

void Simulation::say(std::size_t machine, std::string_view what) const {
  if (!verbose_) return;
  std::printf("%9.3f %-4s %.*s\n", static_cast<double>(scheduler.now()) / 1000.0,
              name_of(machine).c_str(), static_cast<int>(what.size()), what.data());
}

void Simulation::fail(std::size_t machine, std::string_view kind, std::string_view what) {
  trace(machine, std::string(kind) + ": " + std::string(what));
  if (failure_) return;
  failure_ = Failure{scheduler.now(), name_of(machine), std::string(kind), std::string(what)};
}

}  // namespace azimuth::sim
