// What one seed is about: the machines, their persistence, the weather, and which kind of trouble.
//
// Invariant: a plan is a function of its seed. Pure.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "tests/sim/network.h"
#include "tests/sim/node.h"
#include "tests/sim/redis_server.h"

namespace azimuth::sim {

struct Scenario;

enum class Trouble : std::uint8_t {
  kCalm,    // nothing happens: no election may happen either
  kMild,    // packet loss, jitter and short pauses: the same
  kSingle,  // one fault at a time, each mended before the next
  kChaos,   // everything, at once
  kStaged,  // a scenario
};
std::string_view to_string(Trouble trouble);

enum class Procedure : std::uint8_t {
  kSwitchover, kRestore, kLeave, kTakeover, kScaling, kRegionMove, kKeyChange, kPrefer, kUsers,
};
constexpr std::array<std::string_view, 9> kProcedureNames = {
    "switchover", "restore", "leave", "takeover", "scaling", "region move", "key change", "prefer", "users"};

constexpr Time kWrittenSilence = seconds_of(5);

struct MachinePlan {
  NodeSetup node;
  RedisSetup redis;
  NodeClock clock;
  bool joins_late = false;  // after the group exists
  bool gains_aof = false;   // at its first restart
};

struct Plan {
  std::uint64_t seed = 0;
  Trouble trouble = Trouble::kCalm;
  std::vector<MachinePlan> machines;
  NetworkWeather weather;
  std::uint64_t write_bytes_most = 200;
  Time write_every = ms(25);
  Time copies_take = 0;      // at least; full ones, on their way
  std::size_t sessions = 4;  // that read as well
  Time trouble_for = seconds_of(30);
  bool changes_members = false;  // operators take nodes out and let them in again
  bool changes_users = false;    // operators change users and settings
  double disk_loss = 0;          // of the crashes of a machine
  bool splits = false;           // partition = "merge"
  bool merges_all = false;       // merge.keys = ["*"]
  bool limits_silence = false;   // cluster.redis_silence_ms is written, as kWrittenSilence
  bool loses_region = false;     // an operator gives up voters, which may be alive
  bool has_far_regions = false;  // which are cut off, and to which operators move the primary
  bool tries_disks = false;  // orderly stops, the end of all machines, files that go back in time
  bool restarts_often = false;  // in order, because azimuth or the chart runs some Redis
  bool empties = false;      // at times all keys are deleted
  bool has_gray_faults = false;  // sick zones and slow disks
  bool audits_merges = false;    // I10 is checked even without `splits`
  std::vector<SickLine> lines;   // from the start
  bool refuses_checkpoints = false;  // at times, in one form or in all
  bool leases_differ = false;
  bool has_quorum_writers = true;  // if false, they begin only when the trouble has ended
  bool prefers_quorum = false;     // see prefer_quorum()
  bool turns_async = false;        // with `prefers_quorum`: a few writes are `async` all the same
  bool changes_values = false;     // operators change the cluster's values, and clients inherit them
  bool changes_partition = false;  // with `splits`: no node has its own `partition`
  bool has_strong_reads = false;
  bool has_stateful_sessions = false;
  bool has_single_workers = false;
  bool has_source = false;  // the members copy from a plain Redis until a takeover
  bool has_pods = false;    // the members are the pods of a StatefulSet
  std::vector<Procedure> procedures;
  const Scenario* scenario = nullptr;

  bool merges() const { return splits || merges_all; }
  bool checks_merges() const { return splits || audits_merges; }
  bool has_sides() const { return splits || loses_region; }
};

Duration draw_lease(Random& random);

// Adds one or two regions of readers and sidecars, 80 to 600 ms away, with up to 5 % loss.
void add_far_regions(Plan& plan);

// Makes all listeners and all steady writers use `quorum` durability.
void prefer_quorum(Plan& plan);
// Does that for four seeds in ten, and lets half of those have some `async` writes.
void draw_durability(Plan& plan);
// Lets operators change the cluster's values in half of the other seeds. Some nodes then
// override the durability, and some clusters begin with `quorum`.
void draw_values(Plan& plan);

// `nodes`: how many machines; 0: as the seed will have it. A seed that ends in 8 has far regions.
Plan draw_plan(std::uint64_t seed, unsigned nodes);
Plan draw_plan(std::uint64_t seed, const Scenario& scenario);
std::string describe(const Plan& plan);

// Whether the nodes of this seed's cluster use TLS between them.
constexpr bool encrypts_links(std::uint64_t seed) { return seed % 7 == 0; }

}  // namespace azimuth::sim
