// The simulator's command line.
//
//   sim --seed S [--nodes N] [--verbose]   one run, told in full
//   sim --seeds FROM COUNT [--nodes N]     many; the line that replays a failure is printed
//   sim --mode MODE ...                    those two in one mode, and not in all four
//   sim --sessions plain|stateful ...      those two with one kind of sessions, and not with each
//   sim --scenario NAME FROM COUNT         of the troubles made for a purpose; NAME may be "all"
//   sim --fingerprints ...                 prints each run's fingerprint, for compare.py
//   sim --defects                          each deliberate defect must be caught
//   sim --defect NAME --scenario ...       runs with that defect switched on
//   sim --converse MODE                    for conversations_test.py
//   sim --scale N                          gossip alone, with N nodes: rows of a table
//
// The exit status is 1 if a run has failed, and 3 if only a ceiling (ceilings.h) was exceeded.
#include <charconv>
#include <cstdio>
#include <cstring>
#include <map>
#include <string>
#include <tuple>
#include <vector>

#include "tests/sim/ceilings.h"
#include "tests/sim/defects.h"
#include "tests/sim/modes/conversation.h"
#include "tests/sim/run.h"
#include "tests/sim/scale.h"
#include "tests/sim/scenarios.h"

namespace azimuth::sim {
namespace {

std::uint64_t number(const char* text) {
  std::uint64_t value = 0;
  std::from_chars(text, text + std::strlen(text), value);
  return value;
}

constexpr unsigned kRepeatedRuns = 3;

struct Totals {
  std::uint64_t runs = 0, failures = 0, events = 0, elections = 0, acked = 0, quorum = 0,
                full_syncs = 0, reads = 0, replica_reads = 0, told = 0, told_in_vain = 0,
                lost_reads = 0, lost_region = 0, cuts = 0, fresh_reads = 0, ordered = 0,
                changed_values = 0, inherited_quorum = 0;
  OutcomeJudge::Claims claims;
  AofJudge::Returns aof_returns;
  StartCounts starts;
  Ceilings ceilings;
};

// Returns the command line's arguments that make this one run.
std::string arguments_of(const RunOptions& options) {
  const std::string seed = std::to_string(options.seed);
  if (options.scenario != nullptr)
    return "--scenario " + std::string(options.scenario->name) + " " + seed + " 1";
  std::string text = "--seed " + seed + " --mode " + std::string(name_of(kModeNames, options.mode));
  text += options.stateful ? " --sessions stateful" : " --sessions plain";
  if (options.nodes > 0) text += " --nodes " + std::to_string(options.nodes);
  return text;
}

void print_failure(const RunOptions& options, const RunResult& result) {
  const Failure& failure = *result.failure;
  std::printf("FAILED at %.3f s, %s, %s: %s\n  (%s)\n", static_cast<double>(failure.at) / 1e6,
              failure.machine.c_str(), failure.kind.c_str(), failure.what.c_str(),
              result.plan.c_str());
  std::printf("again: sim %s --verbose\n", arguments_of(options).c_str());
  std::fflush(stdout);
}

// A failure is a part of the trace here, and does not change the exit status.
int print_fingerprints(const std::vector<RunOptions>& runs) {
  for (const RunOptions& options : runs) {
    const RunResult result = run(options);
    std::printf("%016llx %s %s\n", static_cast<unsigned long long>(result.fingerprint),
                result.failure ? "fails" : "passes", arguments_of(options).c_str());
    std::fflush(stdout);
  }
  return 0;
}

// Returns the run's fingerprint.
std::uint64_t run_one(const RunOptions& options, Totals& totals) {
  const RunResult result = run(options);
  ++totals.runs;
  totals.events += result.events;
  totals.elections += result.elections;
  totals.acked += result.acked;
  totals.quorum += result.quorum_acked;
  totals.full_syncs += result.full_syncs;
  totals.reads += result.reads;
  totals.replica_reads += result.replica_reads;
  totals.fresh_reads += result.fresh_reads;
  totals.ordered += result.judged_order ? 1 : 0;
  totals.changed_values += result.changed_values;
  totals.inherited_quorum += result.inherited_quorum;
  totals.cuts += result.cuts;
  totals.told += result.told;
  totals.lost_reads += result.lost_reads;
  totals.told_in_vain += result.told_in_vain;
  totals.lost_region += result.lost_region ? 1 : 0;
  totals.claims += result.claims;
  totals.aof_returns.all += result.aof_returns.all;
  totals.aof_returns.recorded += result.aof_returns.recorded;
  totals.starts.parked += result.starts.parked;
  totals.starts.before_aof += result.starts.before_aof;
  totals.starts.snapshot_as_aof += result.starts.snapshot_as_aof;
  totals.ceilings.count(options, result);
  if (options.verbose) {
    std::printf("seed %llu: %s; %llu events, fingerprint %016llx\n",
                static_cast<unsigned long long>(options.seed), result.plan.c_str(),
                static_cast<unsigned long long>(result.events),
                static_cast<unsigned long long>(result.fingerprint));
  }
  if (result.failure) {
    ++totals.failures;
    print_failure(options, result);
  }
  return result.fingerprint;
}

int run_all(const std::vector<RunOptions>& runs) {
  Totals totals;
  std::map<std::tuple<Mode, bool, bool>, unsigned> repeated;
  for (const RunOptions& options : runs) {
    const std::uint64_t fingerprint = run_one(options, totals);
    // The first runs of each mode once more: what differs is drawn from outside of the seed.
    RunOptions again = options;
    again.verbose = false;
    const bool encrypted = options.mode == Mode::kCluster && encrypts_links(options.seed);
    const unsigned repeats = options.stateful || encrypted ? 1 : kRepeatedRuns;
    if (++repeated[{options.mode, options.stateful, encrypted}] > repeats ||
        run(again).fingerprint == fingerprint)
      continue;
    RunResult differs;
    differs.failure = {0, "sim", "chance", "two runs of this seed differ"};
    print_failure(options, differs);
    ++totals.failures;
  }
  const auto count = [](std::uint64_t value) { return static_cast<unsigned long long>(value); };
  std::printf(
      "%llu runs, %llu failed; %llu events, %llu connections cut, %llu elections, %llu writes "
      "acknowledged "
      "(%llu by quorum), %llu reads of sessions, %llu reads at replicas, %llu told of a loss (%llu "
      "where nothing of theirs was lost), %llu not told that what they had read was, %llu full "
      "syncs over data, %llu runs gave up a region, %llu changes with \"nothing lost\" in the "
      "history (%llu failovers), %llu reads judged by I19, %llu runs judged by I20, %llu parked "
      "starts, %llu starts before the AOF, %llu snapshots made the AOF\n",
      count(totals.runs), count(totals.failures), count(totals.events), count(totals.cuts),
      count(totals.elections), count(totals.acked), count(totals.quorum), count(totals.reads),
      count(totals.replica_reads), count(totals.told), count(totals.told_in_vain),
      count(totals.lost_reads), count(totals.full_syncs), count(totals.lost_region),
      count(totals.claims.all), count(totals.claims.failovers), count(totals.fresh_reads),
      count(totals.ordered), count(totals.starts.parked), count(totals.starts.before_aof),
      count(totals.starts.snapshot_as_aof));
  const OutcomeJudge::Claims& claims = totals.claims;
  std::printf(
      "%llu failovers: %llu ended exact (%llu without the proof from quorum writes), %llu more "
      "exact but for a stated time, %llu with all quorum writes kept; %llu of %llu returning AOFs "
      "had the record of their fork\n",
      count(claims.shown), count(claims.exact), count(claims.exact_without_quorum),
      count(claims.exact_but_for_span), count(claims.quorum_kept),
      count(totals.aof_returns.recorded), count(totals.aof_returns.all));
  std::printf("%llu changes of the cluster's values, %llu writes judged by I21\n",
              count(totals.changed_values), count(totals.inherited_quorum));
  const bool ceilings_hold = totals.ceilings.report();
  if (totals.failures > 0) return 1;
  return ceilings_hold ? 0 : 3;
}

int usage() {
  std::fprintf(stderr,
               "usage: sim --seed S [--nodes N] [--verbose] | --seeds FROM COUNT [--nodes N] | "
               "--mode single|following|shards|cluster ... | --sessions plain|stateful ... | "
               "--scenario NAME|all "
               "FROM COUNT | --fingerprints ... | --defects | --defect NAME ... | "
               "--scale N\n");
  return 2;
}

// False: there is no such scenario.
bool add_scenarios(const std::string& name, std::uint64_t from, std::uint64_t count,
                   std::vector<RunOptions>& runs) {
  for (const Scenario& scenario : scenarios()) {
    if (name != "all" && name != scenario.name) continue;
    for (std::uint64_t seed = from; seed < from + count; ++seed)
      runs.push_back({.seed = seed, .scenario = &scenario});
  }
  return name == "all" || scenario_named(name) != nullptr;
}

int main_of(int argc, char** argv) {
  RunOptions common;
  std::vector<std::uint64_t> seeds;
  std::vector<Mode> modes = {Mode::kSingle, Mode::kFollowing, Mode::kShards, Mode::kCluster};
  std::vector<bool> stateful = {false, true};
  std::vector<RunOptions> runs;
  bool fingerprints = false;
  for (int i = 1; i < argc; ++i) {
    const std::string argument = argv[i];
    if (argument == "--seed" && i + 1 < argc) {
      seeds.push_back(number(argv[++i]));
    } else if (argument == "--seeds" && i + 2 < argc) {
      const std::uint64_t from = number(argv[i + 1]);
      for (std::uint64_t seed = 0; seed < number(argv[i + 2]); ++seed) seeds.push_back(from + seed);
      i += 2;
    } else if (argument == "--nodes" && i + 1 < argc) {
      common.nodes = static_cast<unsigned>(number(argv[++i]));
    } else if (argument == "--mode" && i + 1 < argc) {
      const std::string_view name = argv[++i];
      std::erase_if(modes, [name](Mode each) { return name_of(kModeNames, each) != name; });
    } else if (argument == "--sessions" && i + 1 < argc) {
      stateful = {argv[++i] == std::string_view("stateful")};
    } else if (argument == "--fingerprints") {
      fingerprints = true;
    } else if (argument == "--verbose") {
      common.verbose = true;
    } else if (argument == "--scenario" && i + 3 < argc) {
      if (!add_scenarios(argv[i + 1], number(argv[i + 2]), number(argv[i + 3]), runs))
        return usage();
      i += 3;
    } else if (argument == "--converse" && i + 1 < argc) {
      return converse(argv[++i] == std::string_view("shards") ? Mode::kShards : Mode::kFollowing);
    } else if (argument == "--defects") {
      return catch_all_defects() ? 0 : 1;
    } else if (argument == "--defect" && i + 1 < argc) {
      if (!switch_on_by_name(argv[++i])) return usage();
    } else if (argument == "--scale" && i + 1 < argc) {
      print_scale_head();
      return measure_scale(static_cast<unsigned>(number(argv[++i])), 1) ? 0 : 1;
    } else {
      return usage();
    }
  }
  for (const std::uint64_t seed : seeds) {
    for (const Mode mode : modes) {
      for (const bool each : stateful)
        runs.push_back({.seed = seed, .mode = mode, .stateful = each});
    }
  }
  if (runs.empty()) return usage();
  for (RunOptions& options : runs) {
    options.nodes = common.nodes;
    options.verbose = common.verbose;
  }
  return fingerprints ? print_fingerprints(runs) : run_all(runs);
}

}  // namespace
}  // namespace azimuth::sim

int main(int argc, char** argv) { return azimuth::sim::main_of(argc, argv); }
