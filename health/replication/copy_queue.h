// Queues the replicas that need a full copy of this node's Redis. One copy runs at a time, but near
// voters may share a large one (README.md). Partial syncs never wait. A *reader* is a member
// without a vote.
//
// Invariants: a copy is admitted only while no other runs, including a copy that Redis began
// unexpectedly. A copy that has hardly moved for a minute is logged, and no longer blocks the
// queue. Replicas are admitted in order of arrival, voters first. Waiting replicas get regular
// status messages (SyncNote), so that their Redis does not time out. A replica is skipped while it
// may get its copy from another source, or while its Redis is too old to load the copy. A reader's
// copy is aborted once a voter has waited a few seconds (I14). A replica that keeps falling out of
// the backlog waits longer for each copy. Pure; owned by the control thread.
#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "conf/instant.h"
#include "health/base/lookup.h"
#include "health/replication/catch_up.h"
#include "health/replication/sync_choice.h"

namespace azimuth {

// Identifies a replica's replication connection to this node.
struct CopyId {
  unsigned worker = 0;
  std::uint64_t relay = 0;
  friend auto operator<=>(const CopyId&, const CopyId&) = default;
};

enum class CopyState : std::uint8_t { kWaits, kPrepared, kCopies };
std::string_view to_string(CopyState state);

// Describes one replica's queued or running full copy, for /status.
struct CopyReport {
  std::string node;
  CopyState state = CopyState::kWaits;
  std::string reason;  // why a full copy is needed, and any reason for waiting
  CopyProgress progress;
  double seconds = 0;  // how long the copy has run, or has waited if it has not begun
};

// The members that may share one fork of this node's Redis.
struct CopyPartners {
  std::set<std::string> voters;     // the healthy voters in this node's region
  std::set<std::string> behind;     // those of `voters` that may soon ask this node for a copy
  std::uint64_t dataset_bytes = 0;  // the data's size in memory
};

class CopyQueue {
 public:
  struct Outbox {
    struct Send {
      CopyId to;
      SyncNote note;
      bool go = false;   // forward the replica's PSYNC to Redis
      bool end = false;  // close the replica's connection, and ignore `note`
    };
    std::vector<Send> sends;
    std::vector<SyncEvent> events;
  };
  struct Counts : SyncCounts {
    std::uint64_t waited = 0;
  };

  // Sets the readers: the members that have no vote and want none. All others count as voters.
  void set_readers(std::set<std::string> nodes) { readers_ = std::move(nodes); }
  // Sets whether too few replicas are in sync for a `quorum` write. While that is so, even a
  // replica that keeps falling out of the backlog gets its copy without the usual pause.
  void set_short_of_replicas(bool is_short) { short_of_replicas_ = is_short; }
  void set_partners(CopyPartners partners);
  // Whether Redis should delay its fork, so that several PSYNCs arrive before it.
  bool wants_fork_delay() const;
  // Reports whether Redis does delay its fork.
  void on_fork_delay(Instant now, bool delays);
  // Call when the replica `node` needs a full copy. The replica is admitted or queued.
  void on_want(Instant now, CopyId id, const std::string& node, const SyncChoice& choice);
  // Call when a partial sync to the replica `node` has begun.
  void on_partial(Instant now, CopyId id, const std::string& node, const SyncChoice& choice);
  // Call when this node's Redis has answered the replica `node` with +FULLRESYNC.
  void on_full(Instant now, CopyId id, const std::string& node, const SyncChoice& choice);
  // `blocked` is how long the replica or its line has taken no bytes, summed over the copy.
  void on_bytes(Instant now, CopyId id, std::uint64_t bytes, std::uint64_t total_bytes,
                Duration blocked = {});
  // `share` is the fraction (0 to 1) of the running copy that Redis has written. If Redis reports
  // none, pass 0. Progress is then estimated from `dataset_bytes`, the data's size in memory.
  void on_share(double share, std::uint64_t dataset_bytes = 0);
  // Sets the replicas that get their copy from a nearer source, or may soon do so (tunnel_tree.h).
  // The queue skips these replicas.
  void on_elsewhere(Instant now, std::set<std::string> nodes);
  // Sets the nodes whose Redis is too old to load a copy of this node's Redis.
  void on_too_old(Instant now, std::set<std::string> nodes);
  // Call when the copy has been sent completely (`whole`), or the connection has ended.
  void on_over(Instant now, CopyId id, bool whole);
  void on_tick(Instant now);
  Outbox take_outbox();

  // Whether a copy is running, so that on_share() should be called.
  bool copying() const;
  std::vector<CopyReport> report(Instant now) const;
  const Counts& counts() const { return counts_; }

 private:
  struct Copy {
    CopyId id;
    std::string node;
    SyncChoice choice;
    CopyState state = CopyState::kWaits;
    CopyProgress progress = {};
    Instant told{};
    Instant looked{};  // when the copy's speed was last checked
    std::uint64_t looked_bytes = 0;
    bool ended = false;      // the copy was aborted to make way for a voter
    bool slow = false;       // the copy is so slow that others do not wait for it
    double share = 0;        // the completed fraction that Redis last reported
    double whole_bytes = 0;  // the total size, extrapolated when `share` last rose; 0 before that
    bool shares_fork = false;
    Duration blocked{};
    // The copy's figures at the last drop_laggard().
    Duration paced_blocked{};
    std::uint64_t paced_bytes = 0;
  };
  Copy* find(CopyId id) { return find_by(copies_, &Copy::id, id); }
  Copy& add(Instant now, CopyId id, const std::string& node, const SyncChoice& choice);
  const Copy* awaited() const;
  void note_fall(Instant now, const Copy& copy);
  bool is_put_off(Instant now, const Copy& copy) const;
  std::string why_waits(Instant now, const Copy& copy) const;
  bool is_due(Instant now, const Copy& copy) const;
  Copy* next_in_turn(Instant now);
  bool may_share(const std::string& node) const;
  bool expects_partner(Instant now, const Copy& next) const;
  void admit(Instant now, Copy& copy, bool shares_fork);
  void drop_laggard(Instant now);
  void serve(Instant now);
  void make_way(Instant now, const Copy& next);
  void look_at(Instant now, Copy& copy);
  void tell_waiting(Instant now, Copy& copy);
  void emit(Instant now, SyncEvent::Kind kind, const Copy& copy, std::string reason);

  std::vector<Copy> copies_;  // the waiting and running copies, in order of arrival
  std::set<std::string> elsewhere_, too_old_, readers_;
  CopyPartners partners_;
  std::set<std::string> asked_;  // those of `partners_.behind` that have sent their PSYNC
  Instant delay_wanted_since_ = kNever;
  bool delays_fork_ = false;
  Instant paced_{};  // the start of the time that drop_laggard() judges next
  // Counts each node's failed copies in a row, except the readers' that made way for a voter.
  std::map<std::string, unsigned> failures_;
  struct Fall {
    Instant copied;
    // If the replica falls out of the backlog again, its next copy waits until `copied` plus
    // `pause`.
    Duration pause;
  };
  // For each node, the last full copy that it needed because it had fallen out of the backlog.
  std::map<std::string, Fall> falls_;
  bool short_of_replicas_ = false;
  std::uint64_t dataset_bytes_ = 0;
  double copied_per_byte_ = 1;  // the last copy's size divided by the data's size in memory
  Outbox out_;
  Counts counts_;
};

}  // namespace azimuth
