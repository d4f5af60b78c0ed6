// Holds the cluster's history (health/history) against the truth. If any node ever shows "nothing
// lost" for a change of primary, the new primary must have begun with every acknowledged write that
// its true predecessor held. If a node shows that the data went back, that primary must have begun
// with a restarted Redis that lacked writes. And a former primary whose node has kept running must
// show such a loss. The claims about `quorum` writes, the former primary's AOF, the doubtful time
// and orderly stops are judged too. Owned by one simulation.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "health/history/record.h"
#include "tests/sim/fake_redis.h"
#include "tests/sim/node_clock.h"

namespace azimuth::sim {

class World;

class OutcomeJudge {
 public:
  struct Claims {
    // Changes of primary of which some node has said "nothing lost".
    std::uint64_t all = 0, failovers = 0;
    // The failovers in the history at the end of a run. README.md defines the next three counts.
    std::uint64_t shown = 0, exact = 0, exact_without_quorum = 0, exact_but_for_span = 0;
    std::uint64_t quorum_kept = 0;

    Claims& operator+=(const Claims& other);
  };

  explicit OutcomeJudge(World& world) : world_(world) {}

  void on_turn(std::size_t machine);
  void on_executed(std::size_t machine, WriteId id);
  void on_acked(WriteId id, bool quorum) { acked_.push_back({id, quorum}); }
  // That node begins or ends an orderly stop. It may have become the primary in between.
  void on_stop(std::size_t machine);
  // Call at the end of a run, because a client may read its acknowledgement long after a change.
  void audit();
  const Claims& claims() const { return claims_; }
  // The records that the primary shows now; none while there is no primary.
  std::vector<history::Record> shown() const;
  // The data with which that epoch's primary began, or null if it was never ready.
  const DataSet* began_with(std::uint32_t founding, std::uint64_t epoch) const;

 private:
  struct Acked {
    WriteId id = 0;
    bool quorum = false;
  };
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
    NodeClock clock = {};
    bool stopped = false;                  // its node has begun an orderly stop
    std::optional<DataSet> reloaded = {};  // from the AOF, before Redis followed another primary
    bool has_followed = false;
    std::vector<history::Record> records = {};  // each form in which a node has shown its beginning
  };

  TrueTerm* latest_term_at(std::size_t machine);
  TrueTerm* term_of(const history::Record& record, std::uint32_t founding);
  // The last term of a majority before `term`. If `primary` is not empty, that member's last.
  const TrueTerm* term_before(const TrueTerm& term, const std::string& primary = {}) const;
  void note_term(std::size_t machine);
  void note_restart(std::size_t machine);
  void note_claims(std::size_t machine);
  void count_exact();
  void expect_unacknowledged(std::size_t machine, const std::string& merge_id);
  // The acknowledged writes that `from` held, and that `to` began without.
  std::vector<Acked> lost_between(const TrueTerm& from, const TrueTerm& to) const;
  void expect_true(const TrueTerm& term, const history::Record& record);
  // Returns why the claims of `record` about these writes are false, or "".
  std::string flaw_of(const history::Record& record, const TrueTerm& term,
                      const std::vector<Acked>& lost) const;
  void expect_went_back(const TrueTerm& term, const history::Record& record);
  void expect_shown(const TrueTerm& before, const TrueTerm& term);
  void expect_carried(const TrueTerm& from, const TrueTerm& to, const TrueTerm& claimed);

  World& world_;
  std::vector<TrueTerm> terms_;                     // in the order in which they began
  std::map<std::size_t, std::uint64_t> revisions_;  // the history that each machine last showed
  std::set<std::string> followers_;  // the run ids of the processes that have followed a primary
  std::map<std::size_t, std::string> run_ids_;  // the Redis that each machine last had
  std::map<WriteId, Time> executed_at_;
  std::map<std::string, std::size_t> unacknowledged_;  // merges, each with a machine that said so
  std::vector<Acked> acked_;
  Claims claims_;
};

}  // namespace azimuth::sim
