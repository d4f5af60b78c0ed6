// A scope is a consistency session that several connections share: all connections of a user, of a
// client name, or of this node. The scope's floor is the replication position that a replica must
// have reached to serve these connections (session/floor.h). Their writes and reads raise the
// floor, on any worker. A "loss report" tells a client that a failover has lost data which the
// scope had seen.
//
// Workers share scopes on the data path, so each scope has a lock. It is held for a few
// instructions, once per read and once per batch. Consistency rests on this order: a reply is
// recorded in the scope before it is sent, and a read checks the scope after the read has arrived.
//
// Invariants: a session of scope `connection` has no Scope and takes no lock. There are at most
// kScopesMax named scopes; an unused one is evicted to make room. While all are in use, new names
// share one overflow scope ("crowd" in the log). They keep doing so until its last connection has
// left, so that one name's connections are never split between two scopes. Thread-safe.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "conf/consistency.h"
#include "conf/limits.h"
#include "conf/position.h"
#include "session/floor.h"

namespace azimuth {

// One shared session: a ScopeFloor behind a lock.
class Scope {
 public:
  explicit Scope(std::string name) : name_(std::move(name)) {}
  // Returns the name for the log, such as "user app", "client-name web", "node" or "crowd".
  const std::string& name() const { return name_; }

  // A snapshot of the scope, for routing a read that has just arrived.
  struct Sight {
    bool whole = true;  // `floor` covers every reply that the scope's clients have seen
    Position floor;     // the position that the read must reach
    // The replica that was read last (Replica::Place::key) and the offset that it reported. This is
    // only a routing hint, not a proof of freshness.
    std::uint64_t replica = 0;
    std::uint64_t applied = 0;
  };
  Sight sight() const;

  // These methods take the lock and call ScopeFloor's methods of the same name (session/floor.h).
  std::uint64_t show(std::uint64_t before);
  void lose(std::uint64_t number);
  // Records that a client was sent a reply whose replication position will never be known. The
  // floor does not cover that reply, so Sight::whole becomes false.
  void show_unplaced();
  std::uint64_t last() const;
  void place(Position position, std::uint64_t number, std::uint64_t asked);
  // Like place(), for a position reported by `replica`. Also updates the routing hint.
  void place_read(Position position, std::uint64_t number, std::uint64_t replica);
  void raise(Position position);

  // Converts the floor to a position in the current epoch after a failover. Returns true if the
  // failover lost data that the scope had seen, and there is a user to report that to (see
  // enter()).
  bool carry(const std::vector<EpochStart>& starts);
  // Withdraws the pending loss reports if the lost writes have since been merged from the former
  // primary into the new one. A merge skips a lost write if the new primary has a newer value. In
  // that case, maybe_superseded() becomes true for the users whose reports were withdrawn.
  void recover(const MergedTails& tails, const std::vector<EpochStart>& starts);

  // Registers `user` for loss reports. A loss is reported to one connection of each user who
  // entered before the loss. Reports are kept per user, because anybody can join a scope by taking
  // its client name. Such a user must not consume the report that is meant for the writer
  // (invariant I9).
  void enter(std::string_view user);
  // Makes a loss report pending for every user of the scope.
  void owe_word();
  bool owes_word(std::string_view user) { return pending_ && read(user, &Report::owed, false); }
  // Claims the user's pending loss report. Returns true only for the first connection that does so.
  bool take_word(std::string_view user) { return pending_ && read(user, &Report::owed, true); }
  bool maybe_superseded(std::string_view user) {
    return pending_ && read(user, &Report::superseded, false);
  }
  void forget_superseded(std::string_view user) { read(user, &Report::superseded, true); }
  // Call when a failover has lost a connection's own `floor`. Returns true if no earlier report to
  // `user` covers that position.
  bool loses(std::string_view user, Position floor);

 private:
  struct Report {
    bool owed = false;
    bool superseded = false;
    // The floor that the latest failover lost. It is zero if an earlier loss was still unreported
    // at that time.
    Position lost;
    Position told;  // the highest lost floor that a report covers
  };
  Report& report_of(std::string_view user);
  bool read(std::string_view user, bool Report::*flag, bool clears);

  const std::string name_;
  mutable std::mutex mutex_;
  ScopeFloor floor_;
  Position lost_;  // the last floor that was lost
  std::uint64_t last_replica_ = 0;
  std::uint64_t last_replica_offset_ = 0;
  // Reports by user name. Users beyond kScopesMax share the entry with the empty name.
  std::map<std::string, Report, std::less<>> reports_;
  // True if some entry of `reports_` has `owed` or `superseded` set.
  std::atomic<bool> pending_{false};
};

// A batch of requests keeps one ScopePart for each scope that its clients belong to. It holds the
// arguments for Scope::place() until the batch's replication position is known.
struct ScopePart {
  std::shared_ptr<Scope> scope;
  std::uint64_t asked = 0;  // Scope::last() from before the primary was asked for its position

  // The sequence number that Scope::show() gave to the batch's latest reply. Only replies that were
  // sent before their replication position was known get a number. It is 0 if there was none.
  std::uint64_t number = 0;
};

// All shared scopes of this node, by name.
class Scopes {
 public:
  explicit Scopes(std::size_t capacity = kScopesMax) : capacity_(capacity) {}

  // Finds or creates the scope of a connection. Returns null if the connection shares its session
  // with no other, as when `kind` is `client-name` and the client has no name. The kind
  // `node-reads` gets the same scope as `node`, but its user is not registered for loss reports.
  std::shared_ptr<Scope> of(SessionScope kind, std::string_view user, std::string_view client_name);
  // Moves every scope into the current epoch, and calls `lost` for each one with a new loss.
  void carry(const std::vector<EpochStart>& starts, const std::function<void(Scope&)>& lost);
  void recover(const MergedTails& tails, const std::vector<EpochStart>& starts);
  std::size_t size() const;

 private:
  std::shared_ptr<Scope> find(SessionScope kind, std::string_view user,
                              std::string_view client_name);
  std::shared_ptr<Scope> join_overflow();

  const std::size_t capacity_;
  mutable std::mutex mutex_;
  std::unordered_map<std::string, std::shared_ptr<Scope>> scopes_;
  std::shared_ptr<Scope> node_ = std::make_shared<Scope>("node");
  std::shared_ptr<Scope> overflow_ = std::make_shared<Scope>("crowd");
};

}  // namespace azimuth
