// The simulator's checkers tolerate ("forgive") some bad outcomes that no protocol can always
// avoid, such as the loss of a write after every server that held it has died. A bug in the product
// could hide among these outcomes. So each outcome has a ceiling: a batch of seeds fails if the
// outcome occurs in clearly more of its runs than in a recorded baseline.
#pragma once

#include <map>
#include <utility>
#include <vector>

#include "tests/sim/run.h"

namespace azimuth::sim {

class Ceilings {
 public:
  // Adds the forgiven outcomes of one run to the tallies. Scripted scenarios and runs with a fixed
  // cluster size (--nodes) are ignored, because the baseline was measured without them.
  void count(const RunOptions& options, const RunResult& result);
  // Prints each count with its ceiling. Returns false if a ceiling is exceeded.
  bool report() const;

 private:
  struct Tally {
    unsigned runs = 0;
    std::vector<unsigned> runs_with;  // for each forgiven outcome, how many runs had it
  };

  // There is one tally for each combination of mode and RunOptions::stateful. The tallies must not
  // be added up, because the statistical test needs independent runs. Runs of the same seed in
  // different tallies are not independent: they share their random setup.
  std::map<std::pair<Mode, bool>, Tally> tallies_;
};

}  // namespace azimuth::sim
