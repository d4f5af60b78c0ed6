// The queue of replicas that need a full copy of this node's Redis: one is copied at a time, so
// that the copies share neither the fork nor the line; the others wait and are told so. What the
// backlog still has never waits.
//
// Invariants: at most one copy goes on that was let through, those apart that have hardly moved for
// a minute: one that trickles holds up nobody for longer, and is told of; a copy that Redis
// began although a partial sync was expected counts, and the next one waits for it, too. Whoever
// waits is let through in the order in which they asked, voters first, and hears from the queue
// with each tick, so that no Redis gives up. Who is to have its copy of another one is let through
// only when that has come to nothing; whose Redis is too old to load a copy of this one, only when
// it is upgraded. A reader's copy is ended once a voter has waited a few seconds for it (I14).
// A replica that keeps falling out of the backlog waits longer and longer for its next copy.
// Pure; owned by the control thread.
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

// A tunnel's far end.
struct CopyId {
  unsigned worker = 0;
  std::uint64_t relay = 0;
  friend auto operator<=>(const CopyId&, const CopyId&) = default;
};

enum class CopyState : std::uint8_t { kWaits, kPrepared, kCopies };
std::string_view to_string(CopyState state);

// One replica, for /status.
struct CopyReport {
  std::string node;
  CopyState state = CopyState::kWaits;
  std::string reason;  // of the choice; of one that waits, also why it waits
  CopyProgress progress;
  double seconds = 0;  // since it asked, or began
};

class CopyQueue {
 public:
  struct Outbox {
    struct Send {
      CopyId to;
      SyncNote note;
      bool go = false;   // let it through
      bool end = false;  // close its connection instead; `note` says nothing
    };
    std::vector<Send> sends;
    std::vector<SyncEvent> events;
  };
  struct Counts : SyncCounts {
    std::uint64_t waited = 0;
  };

  // The members that have no vote and want none. All others count as voters.
  void set_readers(std::set<std::string> nodes) { readers_ = std::move(nodes); }
  // Whether too few replicas are in sync for a `quorum` write. No copy is put off then.
  void set_short_of_replicas(bool is_short) { short_of_replicas_ = is_short; }
  // A replica needs a full copy.
  void on_want(Instant now, CopyId id, const std::string& node, const SyncChoice& choice);
  // A partial sync has begun.
  void on_partial(Instant now, CopyId id, const std::string& node, const SyncChoice& choice);
  // Redis has answered that it will copy.
  void on_full(Instant now, CopyId id, const std::string& node, const SyncChoice& choice);
  void on_bytes(Instant now, CopyId id, std::uint64_t bytes, std::uint64_t total_bytes);
  // How much of the data set Redis has written out, 0 to 1: of the copy that goes on. Where it does
  // not say (0), that is estimated by what the data set takes in memory.
  void on_share(double share, std::uint64_t dataset_bytes = 0);
  // These replicas have a nearer source, or may have one in a moment (tunnel_tree.h).
  void on_elsewhere(Instant now, std::set<std::string> nodes);
  // The Redises of these are too old for a copy of this one.
  void on_too_old(Instant now, std::set<std::string> nodes);
  // The connection has ended, or (`whole`) the copy is out.
  void on_over(Instant now, CopyId id, bool whole);
  void on_tick(Instant now);
  Outbox take_outbox();

  // There is one whose share is asked for.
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
    Instant looked{};  // at how far it is, whether it moves
    std::uint64_t looked_bytes = 0;
    bool ended = false;      // for a voter's sake
    bool slow = false;       // and not waited for
    double share = 0;        // that Redis told of last
    double whole_bytes = 0;  // by that, when it last moved; 0: it has not
  };
  Copy* find(CopyId id) { return find_by(copies_, &Copy::id, id); }
  Copy& add(Instant now, CopyId id, const std::string& node, const SyncChoice& choice);
  const Copy* awaited() const;
  void note_fall(Instant now, const Copy& copy);
  bool is_put_off(Instant now, const Copy& copy) const;
  std::string why_waits(Instant now, const Copy& copy) const;
  Copy* next_in_turn(Instant now);
  void serve(Instant now);
  void make_way(Instant now, const Copy& next);
  void look_at(Instant now, Copy& copy);
  void tell_waiting(Instant now, Copy& copy);
  void emit(Instant now, SyncEvent::Kind kind, const Copy& copy, std::string reason);

  std::vector<Copy> copies_;  // in the order in which they came
  std::set<std::string> elsewhere_, too_old_, readers_;
  std::map<std::string, unsigned> failures_;  // by node: copies in a row that broke by themselves
  struct Fall {
    Instant copied;
    Duration pause;  // before the next copy for the same reason
  };
  std::map<std::string, Fall> falls_;  // by node: its last copy after falling out of the backlog
  bool short_of_replicas_ = false;
  std::uint64_t dataset_bytes_ = 0;
  double copied_per_byte_ = 1;  // of the data set in memory, by the last copy
  Outbox out_;
  Counts counts_;
};

}  // namespace azimuth
