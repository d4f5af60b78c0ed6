// Checks that a cluster survives a restart of any azimuth node or Redis at any step of a procedure,
// such as a failover or a switchover. A step is a point at which a node saves its state, or sends
// or receives a message. See README.md.
#include <cstddef>
#include <iostream>
#include <string>
#include <vector>

#include "tests/catch.h"
#include "tests/restarts/trial.h"

namespace azimuth::restarts {
namespace {

using enum Finds;

// The scope of a search: the kinds of restart to try, and the most restarts (`depth`) to inject
// into one run.
struct Search {
  std::vector<Restart> restarts;
  std::size_t depth;
  bool only_decisive_steps;
};

Search singles() {
  return {{{kItsData, kNoRestart},
           {kOlderData, kNoRestart},
           {kNothing, kNoRestart},
           {kNoRestart, kItsData},
           {kNoRestart, kOlderData},
           {kNoRestart, kNothing},
           {kItsData, kItsData},
           {kItsData, kOlderData},
           {kItsData, kNothing},
           {kOlderData, kOlderData},
           {kNothing, kNothing}},
          1,
          false};
}

Search pairs() {
  return {{{kItsData, kNoRestart}, {kNoRestart, kOlderData}, {kItsData, kNothing}}, 2, true};
}

// Plays `scene` with `injections`, then recurses with each restart that could follow them, up to
// `search.depth` restarts. Returns the number of runs.
std::size_t explore(const Scene& scene, const Search& search, std::vector<Injection> injections) {
  const std::vector<Opening> openings = play(scene, injections);
  std::size_t runs = 1;
  if (injections.size() == search.depth) return runs;
  injections.emplace_back();
  for (const Opening& opening : openings) {
    if (search.only_decisive_steps && !opening.is_decisive) continue;
    for (const Restart& restart : search.restarts) {
      if (restart.redis != kNoRestart && !opening.has_redis) continue;
      injections.back() = {opening, restart};
      runs += explore(scene, search, injections);
    }
  }
  return runs;
}

void explore_all(const Cluster& cluster, const Search& search) {
  Words slow_ones = cluster.voters;
  // Each entry of `slow_ones` names the voter whose messages are delayed in one series of runs.
  // Replace the first entry (the primary) by "", which means that no voter is slow. A slow primary
  // is not worth testing, because it would delay all messages alike.
  slow_ones.front().clear();
  for (const NamedProcedure& procedure : procedures()) {
    DYNAMIC_SECTION(procedure.name) {
      std::size_t runs = 0;
      for (const std::string& slow : slow_ones) {
        INFO("slow voter: " << (slow.empty() ? "none" : slow));
        runs += explore({cluster, &procedure, slow}, search, {});
      }
      std::cout << procedure.name << " among " << listed(cluster.voters) << ": " << runs << " runs"
                << std::endl;
      CHECK(runs > slow_ones.size());
    }
  }
}

}  // namespace

TEST_CASE("three members", "[checks]") { explore_all({{kPrimary, kReplica, "c3"}}, singles()); }

TEST_CASE("two members and a witness", "[checks]") {
  explore_all({{kPrimary, kReplica, kWitness}}, singles());
}

// The coordinator is the node that runs an election. In release 0.4.0, its result message names the
// elected node, but not that node's process. If the elected node has restarted since the vote, the
// message does not reveal the restart, and the node must rely on the state in its data_dir.
TEST_CASE("a coordinator of release 0.4.0", "[checks][mixed]") {
  explore_all({{kPrimary, kReplica, "c3"}, true}, {{{kItsData, kNothing}}, 1, false});
}

TEST_CASE("five members", "[full]") {
  explore_all({{kPrimary, kReplica, "c3", "d4", "e5"}}, singles());
}

TEST_CASE("pairs of restarts", "[full]") { explore_all({{kPrimary, kReplica, "c3"}}, pairs()); }

}  // namespace azimuth::restarts
