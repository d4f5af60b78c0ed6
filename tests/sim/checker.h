// The invariants, watched from outside: the checker sees the true time, every node and every data
// set at once, and says so when something is that must not be.
//
//   I1  one leader an epoch; epochs grow; what was promised is on the disk before it is said
//   I2  no write reaches a Redis without the lease, and none is opened for writes without it;
//       no two leases of majorities live at one true instant in one era (health/leadership/era.h)
//   I3  what is acknowledged with `quorum` has reached enough voters, and is in every later primary
//       of a majority, in its era, while a member keeps it (holdings.h); so is what a
//       `strong` read has shown
//   I4  no read shows a session less than it must see (history.h)
//   I4  ... and tunnels of one epoch make no ring, in which all would be connected and stale
//   I5  no full sync from a lineage that is no leader's; none wipes a quorum write
//   I18 with `appendfsync always` each copy is on a disk, and only lost files lose a quorum write
//
// Owned by one simulation.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "health/leadership/group_state.h"
#include "health/leadership/leadership_messages.h"
#include "tests/sim/fake_redis.h"
#include "tests/sim/holdings.h"
#include "tests/sim/node.h"
#include "tests/sim/stale_judge.h"

namespace azimuth::sim {

class World;

class Checker {
 public:
  explicit Checker(World& world) : world_(world), holdings_(world), stale_(world) {}

  WriteId new_write();
  void on_save(std::size_t node, const GroupState* before, const GroupState& after);
  void on_message(std::size_t node, std::string_view to, const GroupMessage& message);
  void on_turn(std::size_t node);
  void on_start(std::size_t node);
  // A disk is lost. Where no majority of the voters remembers the group any more nothing is
  // promised: another one may be founded, and an operator decides what becomes of the rest.
  void on_disk_lost(std::size_t node);
  // If its electorate of that time was itself alone, it leads a cluster of its own, and is not
  // judged until it follows another node.
  void on_disk_put_back(std::size_t node);
  // The members that have no vote now have been there for so long that the voters must know them.
  void count_readers();
  bool majority_forgot() const { return majority_forgot_; }
  void on_fence_lifted(std::size_t machine);
  void on_executed(std::size_t node, WriteId id, std::uint64_t epoch, const Values& before);
  void on_acked(std::size_t node, WriteId id, bool quorum);
  void on_shown(std::size_t node, WriteId id);  // by a `strong` read
  void on_full_sync(std::size_t node, const DataSet& old, const Snapshot& incoming);
  // The first leader of a takeover must have all that the source has acknowledged through azimuth.
  void expect_all_of_source() { expects_source_ = true; }
  void on_acked_by_source(WriteId id);
  // A Redis is given this backup. A leader that begins with it owes no earlier write.
  void on_backup(const DataSet& data) { backup_ = data; }
  // The operator is told that the restore is done: the backup now counts as a `quorum` write.
  void on_restored();
  // An operator overrules the election: what others held may be gone. `advised`: by status, which
  // must not give up what a member that answers is known to keep.
  void on_forced(bool advised);
  // From here on every leader must have all that a machine other than this has: the single failure
  // under way. None: no claim is made of `async` writes.
  void expect_no_loss(std::optional<std::size_t> failed);
  // A leader that a cut parts from most voters is the machine that has failed.
  void on_cut_off_from_majority(std::size_t leader) { failed_ = leader; }
  // All are about to end, and no file loses its tail. If the leader appends to an AOF, every later
  // one must have each write that it has acknowledged.
  void expect_files_to_count();
  void stop_expecting() { expecting_ = files_count_ = false; }

  std::size_t copies_needed(const Electorate& electorate) const;  // of a `quorum` write
  std::uint64_t epoch_of(WriteId id) const { return writes_[id].epoch; }
  // Whether a leader has begun without this write, or may do so. I3 judges such a loss.
  bool is_lost(WriteId id) const { return writes_[id].forgiven || writes_[id].dropped; }
  const TrueHoldings& holdings() const { return holdings_; }
  // The machine that led the newest epoch that was ready.
  std::size_t last_leader() const { return last_leader_; }

  std::uint64_t elections() const { return elections_; }
  std::uint64_t acked() const { return acked_; }
  std::uint64_t quorum_acked() const { return quorum_acked_; }
  Time last_ack() const { return last_ack_; }
  // Quorum writes that are gone because all that held them lost their memory.
  std::uint64_t quorum_forgiven() const { return quorum_forgiven_; }
  // Whether a leader has begun without a `quorum` write, and the loss was forgiven:
  struct ForgivenLosses {
    bool of_kept_write = false;  // although some Redis or its files still had the write
    bool by_force = false;       // because an operator had forced an election
    bool with_era = false;       // because an operator had given up the write's voters
  };
  const ForgivenLosses& forgiven_losses() const { return forgiven_losses_; }
  const std::set<std::uint64_t>& ready_epochs() const { return ready_; }

 private:
  struct Write {
    std::uint64_t epoch = 0;
    std::size_t electorate = 0;  // when it ran: an index into its leader's `electorates_`
    Time ran_at = 0;
    std::vector<std::size_t> disks;  // the voters that had synced it when it was acknowledged
    std::size_t synced_copies = 0;   // that it needed; 0 unless all holders were among `disks`
    bool acked = false;
    bool safe = false;         // acknowledged with `quorum`, or shown by a `strong` read
    bool forgiven = false;     // nobody keeps it
    bool overruled = false;    // it is `forgiven` only because of a forced election
    bool dropped = false;      // a later leader began without it
    bool carried = false;      // a later leader began with it
    bool passed_over = false;  // a later leader began without it, though some Redis held it
    // Machine and generation of the voters' Redis processes that held it when it was acknowledged.
    std::vector<std::pair<std::size_t, std::uint64_t>> holders;
  };

  void check_electorate(std::size_t node, const Electorate& before);
  void check_copies(std::size_t leader, WriteId id);
  void check_ring(std::size_t node);
  void on_ready(std::size_t node, std::uint64_t epoch);
  void note_overruled_losses(std::uint64_t epoch, const DataSet& data);
  void mind_backup(std::size_t node, std::uint64_t epoch, const DataSet& data);
  void check_source(std::size_t node, WriteId id);
  void check_lead(std::size_t node);
  void make_safe(std::size_t node, WriteId id, const std::string& how);
  bool has_intact_holder(WriteId id, const Electorate& electorate) const;
  // Who keeps the write, so that `data` of a leader of `electorate` must have it; empty: nobody.
  std::string keeper_of(WriteId id, const Electorate& electorate, const DataSet& data) const;
  bool is_on_sound_disks(WriteId id, const Electorate& electorate) const;
  bool held_elsewhere(std::size_t node, WriteId id) const;
  bool held_anywhere(WriteId id) const;
  bool kept_anywhere(WriteId id) const;  // also in the files of a Redis that is down

  World& world_;
  TrueHoldings holdings_;
  StaleJudge stale_;
  std::vector<Write> writes_{1};
  std::map<std::uint64_t, std::string> leader_of_;
  std::map<std::pair<std::size_t, std::uint64_t>, std::string> promised_;  // by node and epoch
  // By node: each electorate that it has saved, in order, even if that disk is lost.
  std::map<std::size_t, std::vector<Electorate>> electorates_;
  // By the epoch and version of an electorate: the voters that have told a leader that they have
  // it.
  std::map<std::pair<std::uint64_t, std::uint64_t>, std::set<std::size_t>> confirmed_;
  std::set<std::size_t> readers_, strays_;
  std::map<std::size_t, std::uint64_t> last_epoch_;
  std::map<std::size_t, Time> last_lease_;  // when it was last seen to live
  std::set<std::uint64_t> ready_, ready_splits_;
  DataSet newest_;  // what the newest epoch began with
  DataSet backup_;
  std::optional<std::size_t> restorer_;  // once it leads with the backup
  std::vector<WriteId> of_source_;
  DataSet first_;  // what the first epoch began with
  bool expects_source_ = false;
  std::size_t last_leader_ = 0;
  // The replication ids that were opened for writes under a lease. Their leader may have crashed
  // before it was seen to be ready.
  std::set<std::string> opened_;
  bool expecting_ = false, files_count_ = false, majority_forgot_ = false;
  std::optional<std::size_t> failed_;
  std::uint64_t elections_ = 0, acked_ = 0, quorum_acked_ = 0, quorum_forgiven_ = 0;
  ForgivenLosses forgiven_losses_;
  Time last_ack_ = 0;
};

}  // namespace azimuth::sim
