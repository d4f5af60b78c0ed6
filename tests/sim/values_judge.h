// Checks invariant I21, and what becomes of changes of the cluster's values
// (conf/cluster_values.h). The judge knows when each change was asked for and how it was answered.
// The rules are:
// - After the OK of `quorum`, the write of a client that has chosen no durability counts as a
//   `quorum` write for the other checkers, until a change to a weaker value may follow that one.
// - No node ever has a value that only a refused change has asked for.
// - In the end all nodes use the same values, and none that an answered change has replaced.
// - In a calm run, no request fails.
// Owned by one simulation.
#pragma once

#include <cstddef>
#include <cstdint>
#include <limits>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/settings.h"
#include "health/config/record.h"
#include "tests/sim/scheduler.h"

namespace azimuth::sim {

class World;

enum class ChangeFate : std::uint8_t { kOpen, kDone, kRefused, kUncertain };

// Returns the change that sets the cluster's durability.
ClusterValues durability_of(Durability durability);

class ValuesJudge {
 public:
  explicit ValuesJudge(World& world) : world_(world) {}

  // Call before a change is submitted. Returns its number, which counts from 0.
  std::size_t on_asked(ClusterValues values);
  void on_answered(std::size_t change, ChangeFate fate);
  ChangeFate fate_of(std::size_t change) const { return changes_[change].fate; }
  std::size_t asked() const { return changes_.size(); }
  // Call after each turn of that node's control thread.
  void on_turn(std::size_t machine);
  // Call once that machine's disk has been put back in time.
  void on_disk_put_back(std::size_t machine);

  // A client of `machine` that has chosen no durability has got the acknowledgement of a write that
  // it sent at `asked`. Returns whether that must have been a `quorum` write.
  bool on_ack(std::size_t machine, Time asked);
  // Whether I19 holds for such a client's read that was sent at `asked`, and is answered now.
  bool owes_fresh_read(std::size_t machine, Time asked) const;
  // A request that was sent at `asked` has got an error, or its client was disconnected.
  void on_failed(std::size_t machine, Time asked, std::string_view how);

  // Returns what keeps the running nodes from using the answered changes, or "" if nothing does.
  std::string why_not_in_force() const;

  // These count the writes that only the cluster's value has made `quorum` writes.
  std::uint64_t judged() const;
  std::uint64_t judged_at(std::size_t machine) const;
  std::uint64_t done() const;  // the changes that were answered with OK

 private:
  struct Change {
    ClusterValues values;
    ChangeFate fate = ChangeFate::kOpen;
    // The change takes effect between these times, if it ever does.
    Time asked = 0, ended = std::numeric_limits<Time>::max();
  };
  struct Sight {
    std::uint64_t boot = 0;
    config::RecordVersion version;
    Time quorum_since = std::numeric_limits<Time>::max();  // in all threads of that process
  };

  bool has_given_up() const;
  std::set<std::string> possible(const std::string& key, Time since) const;
  bool is_quorum_since(Time since) const;
  void note_late_changes(const ClusterValues& values);
  void check_shown();

  World& world_;
  std::vector<Change> changes_;
  std::map<std::size_t, Sight> sights_;  // by machine
  // Each key and value that any node has had, with the first such machine.
  std::map<std::pair<std::string, std::string>, std::size_t> shown_;
  config::RecordVersion newest_version_;
  ClusterValues newest_;
  bool has_lost_region_ = false, has_lost_only_copy_ = false;
  std::map<std::size_t, std::uint64_t> judged_;  // by the client's machine
};

}  // namespace azimuth::sim
