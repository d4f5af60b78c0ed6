// Holds the cluster's history (health/history) against the truth. If any node ever shows "nothing
// lost" for a change of primary, the new primary must have begun with every acknowledged write that
// its true predecessor held. If a node shows that the data went back, that primary must have begun
// with a restarted Redis that lacked writes. And a former primary whose node has kept running must
// show such a loss. Owned by one simulation.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "health/history/record.h"
#include "tests/sim/fake_redis.h"

namespace azimuth::sim {

class World;

class OutcomeJudge {
 public:
  // Changes of primary of which some node has said "nothing lost".
  struct Claims {
    std::uint64_t all = 0, failovers = 0;
  };

  explicit OutcomeJudge(World& world) : world_(world) {}

  void on_turn(std::size_t machine);
  void on_executed(std::size_t machine, WriteId id);
  void on_acked(WriteId id) { acked_.push_back(id); }
  // Call at the end of a run, because a client may read its acknowledgement long after a change.
  void audit();
  const Claims& claims() const { return claims_; }

 private:
  struct TrueTerm {
    std::size_t machine = 0;
    std::uint32_t founding = 0;
    std::uint64_t epoch = 0;
    std::string replid;
    DataSet began_with;
    std::uint64_t boot = 0;  // of the node
    std::string run_id = {};
    bool restarted = false;                     // Redis had neither synced nor led since its start
    bool from_offset = false;                   // it had loaded a snapshot of an earlier term
    std::map<WriteId, Position> executed = {};  // each with the last checkpoint before it
    bool had_keys = false;                      // at any time
    Time keyless_at = 0, led_at = 0;            // when each was last seen
    std::string claim = {};   // the words of "nothing lost", if a node has shown them
    history::Back back = {};  // as a node has last shown it
  };

  TrueTerm* latest_term_at(std::size_t machine);
  TrueTerm* term_of(const history::Record& record, std::uint32_t founding);
  // The last term of a majority before `term`. If `primary` is not empty, that member's last.
  const TrueTerm* term_before(const TrueTerm& term, const std::string& primary = {}) const;
  void note_term(std::size_t machine);
  void note_claims(std::size_t machine);
  void expect_went_back(const TrueTerm& term, const history::Record& record);
  void expect_shown(const TrueTerm& before, const TrueTerm& term);
  void expect_carried(const TrueTerm& from, const TrueTerm& to, const TrueTerm& claimed);

  World& world_;
  std::vector<TrueTerm> terms_;                     // in the order in which they began
  std::map<std::size_t, std::uint64_t> revisions_;  // the history that each machine last showed
  std::set<std::string> followers_;  // the run ids of the processes that have followed a primary
  std::vector<WriteId> acked_;
  Claims claims_;
};

}  // namespace azimuth::sim
