// A forgiven outcome is a bad outcome that the simulator tolerates in a single run. Its ceiling is
// the number of runs of a batch in which it may occur. The ceiling is computed from the baseline, a
// recorded measurement of how often the outcome occurs.
#include "tests/sim/ceilings.h"

#include <array>
#include <cmath>
#include <cstdio>
#include <string>

namespace azimuth::sim {
namespace {

// The highest acceptable probability that a count exceeds its ceiling by bad luck alone.
constexpr double kFalseAlarmChance = 1e-4;

// A row of the baseline holds four counts of runs. The first two are for `--mode cluster`, and the
// last two for `--mode following`. Each pair has the count for `--sessions plain`, then the count
// for `--sessions stateful`. The simulator's other modes need no column, because no forgiven
// outcome occurs in them. README.md says how to measure the counts.
using BaselineRow = std::array<unsigned, 4>;
constexpr BaselineRow kBaselineRuns = {300, 100, 200, 200};

struct ForgivenOutcome {
  const char* name;
  BaselineRow baseline;
  bool (*is_in)(const RunResult& result);
};

// An outcome counts at most once per run, however often it occurs there. For example, one failover
// may tell many clients of lost data. A count of those notices would vary far more than Fisher's
// exact test (below) assumes.
constexpr auto kForgivenOutcomes = std::to_array<ForgivenOutcome>({
    {"lost all holders", {74, 24, 0, 0}, [](auto& run) { return run.lost_all; }},
    {"lost a kept write", {8, 4, 0, 0}, [](auto& run) { return run.losses.of_kept_write; }},
    {"lost by force", {2, 1, 0, 0}, [](auto& run) { return run.losses.by_force; }},
    {"lost with a region", {5, 0, 0, 0}, [](auto& run) { return run.losses.with_era; }},
    {"majority forgot", {5, 0, 0, 0}, [](auto& run) { return run.majority_forgot; }},
    {"needed force", {5, 3, 0, 0}, [](auto& run) { return run.forced; }},
    {"did not recover", {2, 0, 0, 0}, [](auto& run) { return run.unrecovered; }},
    {"I4 unchecked", {9, 3, 0, 0}, [](auto& run) { return run.i4_unchecked; }},
    {"I12 unchecked", {17, 0, 0, 0}, [](auto& run) { return run.i12_unchecked; }},
    {"went back", {4, 0, 0, 0}, [](auto& run) { return run.went_back; }},
    {"untold lost read", {1, 0, 0, 0}, [](auto& run) { return run.lost_reads > 0; }},
    {"needless notice", {62, 8, 75, 37}, [](auto& run) { return run.told_in_vain > 0; }},
    {"4 needless notices", {10, 0, 16, 0}, [](auto& run) { return run.told_in_vain >= 4; }},
});

struct ShareOfRuns {
  unsigned count = 0, runs = 0;
};

double log_binomial(unsigned n, unsigned k) {
  return std::lgamma(n + 1.0) - std::lgamma(k + 1.0) - std::lgamma(n - k + 1.0);
}

// Returns the p-value of Fisher's exact test, one-sided. This is the probability that at least
// `batch.count` runs with the outcome would land in the batch if the runs of both samples were
// shuffled. The test treats the baseline as a random sample too, so it stays valid for a batch that
// is far larger than the baseline.
double chance_of_at_least(ShareOfRuns batch, ShareOfRuns baseline) {
  const unsigned total = batch.count + baseline.count;
  const double all_ways = log_binomial(batch.runs + baseline.runs, total);
  double chance = 0;
  for (unsigned count = batch.count; count <= total && count <= batch.runs; ++count) {
    chance += std::exp(log_binomial(batch.runs, count) +
                       log_binomial(baseline.runs, total - count) - all_ways);
  }
  return chance;
}

// Returns how many of a batch's `runs` may have an outcome without failing the batch.
unsigned ceiling_for(unsigned runs, ShareOfRuns baseline) {
  unsigned count = 0;
  while (count < runs && chance_of_at_least({count + 1, runs}, baseline) > kFalseAlarmChance)
    ++count;
  return count;
}

ShareOfRuns baseline_of(const ForgivenOutcome& outcome, Mode mode, bool stateful) {
  const std::size_t column = (mode == Mode::kCluster ? 0 : 2) + (stateful ? 1 : 0);
  const bool has_column = mode == Mode::kCluster || mode == Mode::kFollowing;
  return {has_column ? outcome.baseline[column] : 0, kBaselineRuns[column]};
}

}  // namespace

void Ceilings::count(const RunOptions& options, const RunResult& result) {
  if (options.scenario != nullptr || options.nodes != 0) return;
  Tally& tally = tallies_[{options.mode, options.stateful}];
  ++tally.runs;
  tally.runs_with.resize(kForgivenOutcomes.size());
  for (std::size_t i = 0; i < kForgivenOutcomes.size(); ++i)
    tally.runs_with[i] += kForgivenOutcomes[i].is_in(result) ? 1 : 0;
}

bool Ceilings::report() const {
  bool all_hold = true;
  for (const auto& [kind, tally] : tallies_) {
    const auto [mode, stateful] = kind;
    for (std::size_t i = 0; i < kForgivenOutcomes.size(); ++i) {
      const unsigned runs_with = tally.runs_with[i];
      if (runs_with == 0) continue;
      const ShareOfRuns baseline = baseline_of(kForgivenOutcomes[i], mode, stateful);
      const unsigned ceiling = ceiling_for(tally.runs, baseline);
      const bool holds = runs_with <= ceiling;
      std::printf("%s, %s %s, %s: %u of %u runs (ceiling %u, baseline %u of %u)\n",
                  holds ? "forgiven" : "FAILED, forgiven too often",
                  std::string(name_of(kModeNames, mode)).c_str(), stateful ? "stateful" : "plain",
                  kForgivenOutcomes[i].name, runs_with, tally.runs, ceiling, baseline.count,
                  baseline.runs);
      all_hold = all_hold && holds;
    }
  }
  return all_hold;
}

}  // namespace azimuth::sim
