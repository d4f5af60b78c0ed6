// The judges forgive some outcomes that no protocol can always avoid, such as the loss of a write
// whose holders have all died. A fault in the product could hide among those. So a batch of seeds
// fails if clearly more of its runs have such an outcome than in a recorded baseline.
#pragma once

#include <map>
#include <utility>
#include <vector>

#include "tests/sim/run.h"

namespace azimuth::sim {

class Ceilings {
 public:
  // Ignores scenarios and runs with --nodes, because the baseline has no such runs.
  void count(const RunOptions& options, const RunResult& result);
  // Prints each count with its ceiling. Returns false if a ceiling is exceeded.
  bool report() const;

 private:
  struct Tally {
    unsigned runs = 0;
    std::vector<unsigned> runs_with;  // for each forgiven outcome, how many runs had it
  };

  // The key is the mode and RunOptions::stateful. The tallies are kept apart because all runs of
  // one seed share a plan, and so are not statistically independent.
  std::map<std::pair<Mode, bool>, Tally> tallies_;
};

}  // namespace azimuth::sim
